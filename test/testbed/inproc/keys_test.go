package inproc_test

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func decoded[T any](t *testing.T, text string) (v T) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		t.Fatal(err)
	}
	return v
}

// SeaweedFS #9439: a grant is for components of a path, however the path is spelt.
func TestKeyStaysInItsGrant(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		cluster, c := inproc.Run(t, 1, 2)
		nn, data := cluster.URLs()[0], inproc.Content(100, 1)
		inproc.Put(t, c, "/t12/f", data)
		alice := visitor{bearer: inproc.NewKey(t, c, "alice", "write:/t1")}
		inproc.Put(t, inproc.ClientWith(t, cluster, alice.bearer), "/t1/f", data)
		for _, path := range []string{"/t12", "/t12/", "t12/f", "%2Ft12%2Ff", "/t1/../t12/f", "/t1%2F..%2Ft12", "//t12"} {
			for _, call := range []string{"GET /stat", "GET /list", "GET /files", "DELETE /files"} {
				method, route, _ := strings.Cut(call, " ")
				if code, response := alice.call(t, method, nn+route+"?path="+path, ""); code != dfs.NotFound && code != dfs.Invalid {
					t.Errorf("%s %s: %s", call, path, response)
				}
			}
		}
		alice.expect(t, dfs.NotFound, "POST", nn+"/rename", `{"from":"/t1/f","to":"/t12/g"}`)
		alice.expect(t, dfs.NotFound, "POST", nn+"/files", `{"path":"/t12/f","num_chunks":1,"single":true}`)

		made, err := admin.New(c).AddKey(t.Context(), admin.Key{ID: "rooted", Root: "/t1", Grants: []string{"write:/t1"}})
		if err != nil {
			t.Fatal(err)
		}
		inproc.Put(t, inproc.ClientWith(t, cluster, made.Key), "/g", data)
		inproc.Expect(t, c, "/t1/g", data)
		if listing := (visitor{bearer: made.Key}).expect(t, "", "GET", nn+"/list?path=/", ""); !strings.Contains(listing, `"path":"/g"`) {
			t.Errorf("a key with a root sees %s", listing)
		}

		_, err = admin.New(c).Grant(t.Context(), admin.Anonymous, "read:/t12")
		if err != nil {
			t.Fatal(err)
		}
		inproc.Expect(t, inproc.ClientWith(t, cluster, string(inproc.SecretOf(t, cluster).Fingerprint())), "/t12/f", data)
		visitor{}.expect(t, dfs.Unauthenticated, "GET", nn+"/files?path=/t1/f", "")
		visitor{}.expect(t, dfs.Unauthenticated, "DELETE", nn+"/files?path=/t12/f", "")
	})
}

// SeaweedFS #10309: the upload, the chunk from a pool and the request ID of another key are
// refused, though both keys may write there.
func TestWhatBelongsToAnotherKey(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		log := filepath.Join(t.TempDir(), "audit")
		cluster, c := inproc.Run(t, 1, 2, inproc.OnNameNodes(func(n *namenode.Config) { inproc.AuditTo(n, log) }))
		nn := cluster.URLs()[0]
		alice, bob := visitor{bearer: inproc.NewKey(t, c, "alice", "own:/")}, visitor{bearer: inproc.NewKey(t, c, "bob", "own:/")}
		upload := nn + "/uploads/" + decoded[protocol.Allocation](t, alice.expect(t, "", "POST", nn+"/files", `{"path":"/a","num_chunks":1}`)).UploadID.String()
		bob.expect(t, dfs.NotFound, "POST", upload+"/chunks", `{"num_chunks":1}`)
		bob.expect(t, dfs.NotFound, "POST", upload+"/holders", `{"chunks":[]}`)
		bob.expect(t, dfs.NotFound, "POST", upload+"/commit", `{"chunks":[]}`)
		bob.expect(t, dfs.NotFound, "DELETE", upload, "")
		alice.expect(t, "", "POST", upload+"/commit", `{"chunks":[]}`)

		var handed protocol.Allocation
		virtual.Eventually(t, "a chunk comes from a pool", func() bool {
			handed = decoded[protocol.Allocation](t, alice.expect(t, "", "POST", nn+"/files", `{"path":"/b","num_chunks":1,"single":true}`))
			return handed.Pool != 0
		})
		small := fmt.Sprintf(`{"path":"/b","pool":"%s","claim":"%s","chunk":{"id":"%s","size":1,"crc32c":"00000000","nodes":[]}}`, handed.Pool, handed.Claim, handed.Chunks[0].ID)
		bob.header = http.Header{protocol.HeaderRequestID: {string(dfs.NewRequestID())}}
		bob.expect(t, dfs.Forbidden, "PUT", nn+"/files", small)
		bob.expect(t, dfs.Forbidden, "PUT", nn+"/files", small)
		bob.expect(t, dfs.Invalid, "PUT", nn+"/files", `{"path":"/b"}`) // the rejection is remembered, so no other try can succeed

		// Alice gives no request ID, and Bob finds the one that was made up in the audit log.
		alice.expect(t, "", "POST", nn+"/keys", `{"id":"made"}`)
		var lines []byte
		virtual.Eventually(t, "the audit log has it", func() bool {
			lines, _ = os.ReadFile(log)
			return bytes.Contains(lines, []byte(`"subject":"made"`)) && bytes.HasSuffix(lines, []byte("\n"))
		})
		if !regexp.MustCompile(`"key":"bob","address":"127[^"]*","route":"PUT /files","paths":\["/b"\],"code":"forbidden"`).Match(lines) {
			t.Errorf("the audit log lacks the refusal:\n%s", lines)
		}
		bob.header = http.Header{protocol.HeaderRequestID: {string(regexp.MustCompile(`"made".*"request_id":"(\w+)"`).FindSubmatch(lines)[1])}}
		bob.expect(t, dfs.Invalid, "POST", nn+"/keys", `{"id":"made"}`)
		alice.header = bob.header
		again := decoded[protocol.AccessReply](t, alice.expect(t, "", "POST", nn+"/keys", `{"id":"made"}`))
		visitor{bearer: again.Key}.expect(t, "", "GET", nn+"/whoami", "")
	})
}

// A key that is removed with "now" loses the files that it has open. Others read on.
func TestRevocationInFlight(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		cluster, c := inproc.Run(t, 3, 2)
		inproc.Put(t, c, "/f", inproc.Content(100, 1))
		key := inproc.NewKey(t, c, "alice", "read:/")
		hers, err := inproc.ClientWith(t, cluster, key).Open(t.Context(), "/f")
		if err != nil {
			t.Fatal(err)
		}
		defer hers.Close()
		ours, err := c.Open(t.Context(), "/f")
		if err != nil {
			t.Fatal(err)
		}
		defer ours.Close()
		if change, err := admin.New(c).RemoveKey(t.Context(), "alice", true); err != nil || len(change.Unreached) > 0 {
			t.Fatal(change, err)
		}
		for _, nn := range cluster.URLs() {
			visitor{bearer: key}.expect(t, dfs.Unauthenticated, "GET", nn+"/stat?path=/&consistency=stale", "")
		}
		if _, err := io.ReadAll(hers); !errors.Is(err, client.ErrUnauthenticated) {
			t.Errorf("the removed key reads on: %v", err)
		}
		if _, err := io.ReadAll(ours); err != nil {
			t.Error(err)
		}
	})
}

func TestTakingARightEndsItsDownloads(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		cluster, c := inproc.Run(t, 1, 2)
		ctx := t.Context()
		inproc.Put(t, c, "/d/f", inproc.Content(100, 1))
		maker := inproc.ClientWith(t, cluster, inproc.NewKey(t, c, "maker", "own:/d"))
		for name, take := range map[string]func() (admin.Change, error){
			"removed":  func() (admin.Change, error) { return admin.New(c).RemoveKey(ctx, "removed", false) },
			"renewed":  func() (admin.Change, error) { return admin.New(c).RenewKey(ctx, "renewed", false) },
			"disabled": func() (admin.Change, error) { return admin.New(c).DisableKey(ctx, "disabled", false) },
			"revoked":  func() (admin.Change, error) { return admin.New(c).Revoke(ctx, "revoked", false, "read:/d") },
			"made":     func() (admin.Change, error) { return admin.New(maker).RemoveKey(ctx, "made", false) },
		} {
			hers, errHers := inproc.ClientWith(t, cluster, inproc.NewKey(t, maker, name, "read:/d")).Open(ctx, "/d/f")
			ours, errOurs := c.Open(ctx, "/d/f")
			_, err := take()
			must(t, errHers, errOurs, err)
			time.Sleep(10 * time.Second)
			if _, err := io.ReadAll(hers); err == nil {
				t.Errorf("the key %s reads on", name)
			}
			_, err = io.ReadAll(ours)
			must(t, err, hers.Close(), ours.Close())
		}
	})
}

// Access tokens expire by themselves, and an upload that is slower than that goes on.
func TestUploadOutlivesItsTickets(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		_, c := inproc.Run(t, 1, 2, inproc.OnNameNodes(func(n *namenode.Config) { n.Epoch = 2 * time.Second }))
		data := inproc.Content(300<<10, 1)
		inproc.Put(t, c, "/clock", data[:1])
		w, err := c.Create(t.Context(), "/slow", client.UploadOptions{ChunkSize: 128 << 10})
		if err != nil {
			t.Fatal(err)
		}
		_, err = w.Write(data[:200<<10])
		if err != nil {
			t.Fatal(err)
		}
		layout, err := c.Layout(t.Context(), "/clock")
		if err != nil {
			t.Fatal(err)
		}
		at := layout.Chunks[0].Locations[0]
		curl, url := visitor{header: http.Header{protocol.HeaderGrant: {at.Ticket}}}, at.URL+"/chunks/"+layout.Chunks[0].ID
		virtual.Eventually(t, "the ticket expires", func() bool {
			_, response := curl.call(t, "GET", url, "")
			return strings.Contains(response, "has expired")
		})
		_, err = w.Write(data[200<<10:])
		if err := errors.Join(err, w.Close()); err != nil {
			t.Fatal(err)
		}
		inproc.Expect(t, c, "/slow", data)
	})
}

// Wrong keys are slowed down and counted, and lock nobody out. One connection of HTTP/2
// carries both, and a client of net/http believes the certificate by the CA alone.
func TestFailuresAreLimited(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		cluster, c := inproc.Run(t, 1, 0)
		key, secret, roots := inproc.NewKey(t, c, "alice"), inproc.SecretOf(t, cluster), x509.NewCertPool()
		der, err := secret.Endorse(secret)
		if err != nil {
			t.Fatal(err)
		}
		roots.AppendCertsFromPEM(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
		transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, ForceAttemptHTTP2: true, DialContext: port.Transport(t).DialContext}
		defer transport.CloseIdleConnections()
		status := func(key string) int {
			r, err := http.NewRequestWithContext(t.Context(), "GET", cluster.URLs()[0]+"/whoami", nil)
			if err != nil {
				t.Fatal(err)
			}
			r.Header.Set("Authorization", "Bearer "+key)
			response, err := transport.RoundTrip(r)
			if err != nil || response.ProtoMajor != 2 {
				t.Fatal(response, err)
			}
			defer response.Body.Close()
			return response.StatusCode
		}
		if right, wrong := status(key), status("wrong"); right != http.StatusOK || wrong != http.StatusUnauthorized {
			t.Fatalf("the right key gets %d, and a wrong one after it %d", right, wrong)
		}
		virtual.Eventually(t, "it is told to wait", func() bool {
			for range 20 {
				status("wrong")
			}
			return status("wrong") == http.StatusTooManyRequests
		})
		metrics, err := admin.New(c).Metrics(t.Context(), cluster.URLs()[0])
		if got := status(key); got != http.StatusOK || !strings.Contains(metrics, `authentication_failures_total{reason="too_often"}`) {
			t.Error(got, err)
		}

		// A client does not wait: a mount must hear at once that its commit is refused.
		disabled := inproc.ClientWith(t, cluster, key)
		if _, err := admin.New(c).DisableKey(t.Context(), "alice", true); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		for range 200 {
			if _, err := disabled.Stat(t.Context(), "/"); !errors.Is(err, client.ErrUnauthenticated) {
				t.Fatalf("a disabled key is told %v", err)
			}
		}
		if waited := time.Since(began); waited > time.Second {
			t.Errorf("the client has waited for %v", waited)
		}
	})
}

func TestGrantThatCannotApplyIsReported(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		_, c := inproc.Run(t, 1, 1)
		made, err := admin.New(c).AddKey(t.Context(), admin.Key{ID: "alice", Root: "/home/alice", Grants: []string{"write:/home/alice", "read:/pub"}})
		if err != nil || len(made.Warnings) != 1 || !strings.Contains(made.Warnings[0], "read:/pub") {
			t.Errorf("a new key: %q, %v", made.Warnings, err)
		}
		given, err := admin.New(c).Grant(t.Context(), "alice", "add:/inbox")
		if err != nil || len(given.Warnings) != 1 || !strings.Contains(given.Warnings[0], "add:/inbox") {
			t.Errorf("a later grant: %q, %v", given.Warnings, err)
		}
	})
}
