package simulation

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// fetch is curl with ca.pem: it asks one port of a server under a name, and follows no redirect.
// It returns the status and the body, or the error.
func (w *voteWatch) fetch(ca []byte, id string, port Port, url, key string) string {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	transport := &http.Transport{
		DialContext:     func(ctx context.Context, _, _ string) (net.Conn, error) { return w.Dial(ctx, w.Address(id, port)) },
		TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true,
	}
	request, err := http.NewRequestWithContext(w.t.Context(), http.MethodGet, url, nil)
	w.must(err)
	if key != "" {
		request.Header.Set("Authorization", "Bearer "+key)
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	w.must(err)
	return response.Status + " " + string(body)
}

func (w *voteWatch) ca() []byte {
	ca, err := os.ReadFile(filepath.Join(w.Dir("s1"), "ca.pem"))
	w.must(err)
	return ca
}

func TestAServerWithoutAVoteIsTheCluster(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		w := watchVotes(t, Server{}, Server{}, Server{}, Server{})
		ca, monitor, writer := w.ca(), w.Key("monitor", "metrics"), w.Key("writer", "write:/")
		spare := "https://" + w.Address("s4", NameNodePort)
		w.WhileSecretChanges(func(*client.Client) { w.run("admin", "secret", "rotate") }) // the keys and the CA are older than the secret
		w.operator = admin.New(w.Client())
		useOnlyTheSpare := func(key string, args ...string) (string, error) {
			stdout, stderr, err := w.Command(key, append(args, "--namenodes", spare, "--timeout", "20s")...)(t.Context(), "content")
			if err != nil {
				err = fmt.Errorf("%w: %s", err, stderr)
			}
			return stdout, err
		}
		for _, test := range []struct{ key, command, want string }{
			{writer, "put -q - /file", ""}, {writer, "cat /file", "content"}, {"", "cat /file", "content"},
			{monitor, "status", "3 of 3 up"}, {"", "status", "3 of 3 up"}, {"", "admin members", "3 of 3 respond"},
		} {
			if got, err := useOnlyTheSpare(test.key, strings.Fields(test.command)...); !strings.Contains(got, test.want) || err != nil && test.command != "status" {
				t.Errorf("dfs %s: %q, %v", test.command, got, err)
			}
		}
		for _, test := range []struct{ path, key, status, want string }{
			{"/", "", "200", "<html"},
			{"/health", "", "200", "ok"},
			{"/ready", "", "200", "ok"},
			{"/metrics", monitor, "200", "\ndfs_namenode_leads 1"},
			{"/nodes/s2/metrics", monitor, "200", "dfs_datanode_"},
			{"/files?path=/file", writer, "307", "not_leader"},
			// A caller has its own rights, and not those of the relay.
			{"/status", "", "401", "log in"},
			{"/status", writer, "403", "needs the permission"},
			{"/metrics", writer, "403", "needs the permission"},
			{"/ui/api/list?path=/", "", "401", "log in"},
		} {
			if got := w.fetch(ca, "s4", NameNodePort, spare+test.path, test.key); !strings.HasPrefix(got, test.status) || !strings.Contains(got, test.want) {
				t.Errorf("%s: %.300s", test.path, got)
			}
		}
		if got := w.fetch(ca, "s4", NameNodePort, spare+"/metrics", monitor); strings.Contains(got, "dfs_namenode_call_seconds") {
			t.Error("the leader's requests are counted for the spare, too")
		}

		status := w.await("there is a leader", time.Minute, func(*health.Status) bool { return true })
		w.PowerCut(status.Leader)
		if got, err := useOnlyTheSpare(writer, "cat", "/file"); got != "content" {
			t.Errorf("after the leader has died: %q, %v", got, err)
		}

		// It also says what is wrong when it has started without a quorum.
		w.Kill()
		w.Start("s2", "s4")
		time.Sleep(5 * time.Second)
		if got, _ := useOnlyTheSpare("", "status"); !strings.HasPrefix(got, "NO QUORUM") {
			t.Errorf("without a quorum: %q", got)
		}
		if got := w.fetch(ca, "s4", NameNodePort, spare+"/ready", ""); !strings.HasPrefix(got, "503") {
			t.Errorf("without a quorum it is ready: %s", got)
		}
	})
}

func TestEveryServerIsValidUnderTheAddressOfTheCluster(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		w := watchVotes(t, Server{Flags: []string{"--tls-name", "first.test"}}, Server{Flags: []string{"--voters", "0"}})
		if _, err := w.Dfs("admin", "config", "set", "address", "files.test,127.0.1.2"); err == nil || !strings.Contains(err.Error(), "the address of server s2") {
			t.Errorf("the address of a server was not refused: %v", err)
		}
		w.run("admin", "config", "set", "address", "Files.test,127.0.1.100")
		w.AddServer(Server{})
		ca := w.ca()
		expectValid := func(id, name string) {
			for port, path := range map[Port]string{NameNodePort: "/", S3Port: "/minio/health/live", WebDAVPort: "/"} {
				virtual.Eventually(t, id+" is valid under "+name, func() bool {
					got := w.fetch(ca, id, port, "https://"+name+path, "")
					return strings.HasPrefix(got, "200") || strings.HasPrefix(got, "401") || strings.HasPrefix(got, "503")
				})
			}
		}
		for _, id := range w.Servers() {
			expectValid(id, "files.test")
			expectValid(id, "127.0.1.100")
		}
		expectValid("s1", "first.test")

		if env := w.run("admin", "key", "show", "admin", "--env"); !strings.Contains(env, "AWS_ENDPOINT_URL=https://files.test:") {
			t.Error("the variables of a key lack the address")
		}
		own, err := os.ReadFile(filepath.Join(w.Dir("s3"), "env"))
		if err != nil || !strings.Contains(string(own), "AWS_ENDPOINT_URL=https://"+w.Address("s3", S3Port)) {
			t.Errorf("the env file of a server lacks its own address: %v", err)
		}

		late := w.NewServer(Server{})
		w.StartServer(late, "--join", strings.TrimSpace(w.run("admin", "token", "-q")), "--advertise", "127.0.1.100", "--port-base", "20000")
		virtual.Eventually(t, "a join under the address is refused", func() bool { return !w.Running(late) })
		if !strings.Contains(w.Log(late), "is the address of the whole cluster") {
			t.Errorf("it has said: %s", w.Log(late))
		}

		w.Kill()
		w.Start("s1")
		expectValid("s1", "files.test") // without a quorum
	})
}
