//go:build linux

package browser

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// proxy is an nginx with the configuration of the runbook. Only addresses and file names differ.
type proxy struct {
	origin    string   // of the dashboard
	upstreams string   // a file with the server of each request
	flags     []string // of each start of a server
}

// open returns a Tab that may ask only the proxy, also when a server fails.
func (p proxy) open(t *testing.T, bed *faults.Bed) *Tab {
	tab := Open(t, bed)
	tab.mu.Lock()
	defer tab.mu.Unlock()
	tab.proxy, tab.mayAsk = p.origin, []string{p.origin + "/"}
	return tab
}

// lastUpstream returns the server that nginx has used last.
func (p proxy) lastUpstream(t *testing.T, bed *faults.Bed) string {
	log, err := os.ReadFile(p.upstreams)
	must(t, err)
	for _, id := range bed.Servers() {
		if strings.HasSuffix(string(log), hostPort(bed.URL(id))+"\n") {
			return id
		}
	}
	t.Fatalf("nginx has used no server:\n%s", log)
	return ""
}

func hostPort(url string) string {
	_, rest, _ := strings.Cut(url, "://")
	return rest
}

// startNginx first restarts the servers with a certificate, and has them trust the proxy, as the runbook says.
func startNginx(t *testing.T, bed *faults.Bed) proxy {
	nginx, err := exec.LookPath("nginx")
	if err != nil {
		t.Skip("nginx is not in PATH; install Debian's package nginx to test the dashboard behind it")
	}
	runbook, err := os.ReadFile("../../docs/runbooks/certificates.md")
	must(t, err)
	block := regexp.MustCompile("(?s)```nginx\n(.*?)```").FindSubmatch(runbook)
	if block == nil {
		t.Fatal("the runbook has no configuration of nginx")
	}
	dir, host := t.TempDir(), bed.Address("s1")
	address := net.JoinHostPort(host, "8443")
	started := proxy{origin: "https://" + address, upstreams: filepath.Join(dir, "upstreams.log")}
	started.flags = []string{"--tls-cert", dir + "/cert.pem", "--tls-key", dir + "/key.pem", "--trusted-proxy", "127.0.0.1", "--dashboard-url", started.origin}
	writeCertificate(t, dir)
	bed.Stop(bed.Servers()...)
	changes := []string{
		"/etc/dfs/", dir + "/", "/etc/ssl/certs/ca-certificates.crt", dir + "/cert.pem",
		"listen 443", "listen " + host + ":7443", "dfs-443", "dfs-7443", "listen ", "listen " + host + ":",
	}
	servers := bed.Servers()
	for _, id := range servers {
		bed.StartServer(id, started.flags...)
	}
	for i := range 3 {
		id := servers[i%len(servers)]
		for port, url := range map[int]string{8000: bed.URL(id), 9100: bed.S3URL(id), 9101: bed.WebDAVURL(id)} {
			changes = append(changes, fmt.Sprintf("host%d:%d", i+1, port), hostPort(url))
		}
	}
	bed.WaitReady()
	site := strings.NewReplacer(changes...).Replace(string(block[1]))
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		site += fmt.Sprintf("%s_temp_path %s/%[1]s;\n", kind, dir)
	}
	config := filepath.Join(dir, "nginx.conf")
	must(t, os.WriteFile(config, fmt.Appendf(nil, "daemon off; master_process off; pid %s/pid; events {}\n"+
		"http { log_format upstream $upstream_addr; access_log %s upstream;\n%s}\n", dir, started.upstreams, site), 0o600))

	startProgram(t, address, exec.Command(nginx, "-c", config, "-e", "stderr"))
	return started
}

// writeCertificate makes a self-signed cert.pem and its key.pem. The browser accepts any.
func writeCertificate(t *testing.T, dir string) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "files.example.com"}, DNSNames: []string{"files.example.com"},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(0, 3, 0),
	}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	must(t, err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	must(t, err)
	must(t, os.WriteFile(filepath.Join(dir, "cert.pem"), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}), 0o600))
	must(t, os.WriteFile(filepath.Join(dir, "key.pem"), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}), 0o600))
}
