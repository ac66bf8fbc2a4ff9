//go:build linux

package faults

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// The ports of a server, counted from that of S3.
const (
	toDashboard = -3
	toDataNode  = -1
	toS3        = 0
	toWebDAV    = 1
	toSFTP      = 2
)

// visitor knows the servers by one name, and trusts only the CA of the operator's certificate.
type visitor struct {
	t     *testing.T
	b     *faults.Bed
	roots *x509.CertPool
}

func (v *visitor) must(err error) {
	v.t.Helper()
	if err != nil {
		v.t.Fatal(err)
	}
}

// issue writes a certificate and its key into one file, and trusts no earlier one.
func (v *visitor) issue(file string) {
	issued, err := credential.Issuer{Secrets: []credential.Secret{credential.NewSecret()}, Now: time.Now()}.Issue(credential.Identity{}, "files.test")
	v.must(err)
	key, err := x509.MarshalPKCS8PrivateKey(issued.PrivateKey)
	v.must(err)
	leaf := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: issued.Certificate[0]})
	v.must(os.WriteFile(file, append(leaf, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...), 0o600))
	v.roots = x509.NewCertPool()
	v.roots.AppendCertsFromPEM(leaf)
}

func (v *visitor) address(id string, offset int) string {
	s3, err := url.Parse(v.b.S3URL(id))
	v.must(err)
	port, err := strconv.Atoi(s3.Port())
	v.must(err)
	return net.JoinHostPort(s3.Hostname(), strconv.Itoa(port+offset))
}

// ask returns the status and the body, or else the error. It offers TLS 1.2 at most, like Debian's nginx.
func (v *visitor) ask(method, target, body string, headers ...string) string {
	r, err := http.NewRequestWithContext(v.t.Context(), method, target, strings.NewReader(body))
	v.must(err)
	for i := 1; i < len(headers); i += 2 {
		r.Header.Set(headers[i-1], headers[i])
	}
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: v.roots, ServerName: "files.test", MaxVersion: tls.VersionTLS12}, DisableKeepAlives: true}
	response, err := transport.RoundTrip(r)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return err.Error()
	}
	return strconv.Itoa(response.StatusCode) + " " + string(text)
}

func (v *visitor) await(status, says, target string, headers ...string) {
	v.t.Helper()
	v.b.WaitUntil(target+" responds with "+status+" and "+says, func() bool {
		got := v.ask("GET", target, "", headers...)
		return strings.HasPrefix(got, status) && strings.Contains(got, says)
	})
}

func (v *visitor) awaitAllPorts(ids []string) {
	v.t.Helper()
	for _, id := range ids {
		v.await("200", "", "https://"+v.address(id, toS3)+"/minio/health/ready")
		v.await("401", "", "https://"+v.address(id, toWebDAV)+"/")
		v.await("200", "<html", "https://"+v.address(id, toDashboard)+"/")
	}
}

func (v *visitor) hostKey(id string) (fingerprint string) {
	v.b.WaitUntil(id+" shows a host key", func() bool {
		_, _ = ssh.Dial("tcp", v.address(id, toSFTP), &ssh.ClientConfig{HostKeyCallback: func(_ string, _ net.Addr, key ssh.PublicKey) error {
			fingerprint = ssh.FingerprintSHA256(key)
			return errors.New("that is all")
		}})
		return fingerprint != ""
	})
	return fingerprint
}

func TestServersShareOneName(t *testing.T) {
	b, ids := newMachines(t, 3)
	first, second, spare := ids[0], ids[1], ids[2]
	v, file := &visitor{t: t, b: b}, b.Path("files.pem")
	v.issue(file)
	flags := []string{"--quiet", "--voters", "2", "--tls-cert", file, "--tls-key", file}
	b.StartServer(first, append(flags, "--init")...)
	shell := shellOf(t, b, first)
	for _, id := range ids[1:] {
		b.StartServer(id, append(flags, "--join", b.ServerFile(first, "join-token"))...)
		b.ServerFile(id, "env")
	}
	v.awaitAllPorts(ids)
	v.issue(file)
	v.awaitAllPorts(ids)

	t.Log("chunks travel over TLS")
	shell.expect(0, "hello", "echo hello | dfs put -q - /s3/data/file && dfs cat /s3/data/file")
	for _, id := range ids {
		shell.expect(0, "https://"+v.address(id, toDataNode), "dfs nodes --json")
		v.await("401", "use https://", "http://"+v.address(id, toDataNode)+"/chunks/0000000000000001")
	}
	shell.expect(0, "https://"+v.address(spare, toDataNode), "dfs admin readdress "+spare+" http://"+v.address(spare, toDataNode)+" && dfs nodes --json")

	t.Log("a server without a NameNode relays the dashboard, and sends clients on")
	relay, key := "https://"+v.address(spare, toDashboard), "Bearer "+strings.TrimSpace(shell.expect(0, "dfs-key", "echo $DFS_KEY"))
	if got := v.ask("PUT", relay+"/ui/api/content?path=/relayed", "through", "Authorization", key, "Origin", relay); !strings.HasPrefix(got, "200") {
		t.Error(got)
	}
	shell.expect(0, "through", "dfs cat /relayed")
	v.await("401", "log in", relay+"/ui/api/list?path=/")
	v.await("307", "has no vote", relay+"/files?path=/relayed")
	v.await("307", "", "http://"+v.address(spare, toDashboard)+"/", "X-Forwarded-Proto", "https")
	shell.expect(0, "through", "DFS_MEMBERS_FILE=/dev/null dfs --namenodes "+relay+" cat /relayed")

	t.Log("the port changes hands with the vote")
	shell.expect(0, "", "dfs admin remove "+second)
	shell.awaitStatus("the spare server votes", func(s *health.Status) bool {
		return len(liveVoters(s)) == 2 && strings.Contains(strings.Join(liveVoters(s), " "), spare)
	})
	v.await("307", "has no vote", "https://"+v.address(second, toDashboard)+"/files?path=/relayed")
	v.awaitAllPorts(ids)

	t.Log("all have one host key, and a server that starts without a quorum says 503")
	hostKey := v.hostKey(first)
	if v.hostKey(second) != hostKey || v.hostKey(spare) != hostKey {
		t.Error("the host keys differ")
	}
	b.Kill(first)
	b.Kill(spare)
	own := filepath.Join(b.Dir(first), "gateway", "sftp_host_key")
	block, err := ssh.MarshalPrivateKey(credential.NewPrivateKey(), "")
	v.must(err)
	v.must(os.WriteFile(own, pem.EncodeToMemory(block), 0o600))
	b.StartServer(first)
	v.await("503", "", "https://"+v.address(first, toS3)+"/minio/health/ready")
	v.await("200", "", "https://"+v.address(first, toS3)+"/minio/health/live")
	b.StartServer(spare)
	v.awaitAllPorts(ids)
	if v.hostKey(first) == hostKey || v.hostKey(spare) != hostKey {
		t.Error("a restart has changed a host key")
	}

	t.Log("a server forgets the certificate")
	b.Kill(second)
	b.StartServer(second, "--tls-cert", "none")
	v.roots = x509.NewCertPool()
	v.roots.AppendCertsFromPEM([]byte(b.ServerFile(second, "ca.pem")))
	b.WaitUntil("it shows the cluster's certificate", func() bool {
		conn, err := tls.Dial("tcp", v.address(second, toS3), &tls.Config{RootCAs: v.roots})
		return err == nil && conn.Close() == nil
	})
}
