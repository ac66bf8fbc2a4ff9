package edge_test

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/internal/serve/edge"
)

func TestParse(t *testing.T) {
	for text, want := range map[string]string{
		"10.0.0.0/24": "[10.0.0.0/24]", "10.0.0.5": "[10.0.0.5/32]", "::1": "[::1/128]", "::ffff:10.0.0.5": "[10.0.0.5/32]",
		"10.0.0.5/24": "write 10.0.0.5 for one machine, or 10.0.0.0/24", "proxy.example": "neither", "10.0.0.0/33": "neither", "10.0.0.1:80": "neither",
	} {
		if got := fmt.Sprint(edge.ParseProxies([]string{text})); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}

func TestResolve(t *testing.T) {
	trusted, err := edge.ParseProxies([]string{"10.0.0.0/24", "fd00::1"})
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		remote  string
		tls     bool
		headers string
		want    string // address, TLS, client certificates and host; or the error
	}{
		{"192.0.2.9:5", false, "For=192.0.2.1 Proto=https Host=files", "192.0.2.9:5 false 0 own"},
		{"192.0.2.9:5", true, "For=junk Proto=http", "192.0.2.9:5 true 1 own"},
		{"10.0.0.1:5", true, "", "10.0.0.1:5 true 1 own"},
		{"10.0.0.1:5", false, "For=192.0.2.1 Proto=HTTPS Host=files:8443", "192.0.2.1:0 true 0 files:8443"},
		{"10.0.0.1:5", true, "For=192.0.2.1 Proto=http", "192.0.2.1:0 false 0 own"},
		{"10.0.0.1:5", true, "For=192.0.2.1", "192.0.2.1:0 true 0 own"},
		{"10.0.0.1:5", false, "For=junk,127.0.0.1,192.0.2.1,10.0.0.2", "192.0.2.1:0 false 0 own"},
		{"10.0.0.1:5", false, "For=127.0.0.1 For=192.0.2.1:99 Proto=https Proto=http", "192.0.2.1:0 false 0 own"},
		{"10.0.0.1:5", false, "For=10.0.0.7", "10.0.0.7:0 false 0 own"},
		{"[fd00::1]:5", false, "For=2001:db8::1", "[2001:db8::1]:0 false 0 own"},
		{"[::ffff:10.0.0.1]:5", false, "For=::ffff:192.0.2.1", "192.0.2.1:0 false 0 own"},
		{"10.0.0.1:5", false, "For=unknown", "no IP address"},
		{"10.0.0.1:5", false, "Proto=ftp", "http or https"},
		{"10.0.0.1:5", false, "Host=a/b", "no host"},
	} {
		r := httptest.NewRequest("GET", "http://own/", nil)
		r.RemoteAddr = test.remote
		if test.tls {
			r.TLS = &tls.ConnectionState{PeerCertificates: make([]*x509.Certificate, 1)}
		}
		for header := range strings.FieldsSeq(test.headers) {
			name, value, _ := strings.Cut(header, "=")
			r.Header.Add("X-Forwarded-"+name, value)
		}
		resolved, err := trusted.Resolve(httptest.NewRecorder(), r)
		certificates := 0
		if resolved.TLS != nil {
			certificates = len(resolved.TLS.PeerCertificates)
		}
		got := fmt.Sprintf("%s %t %d %s", resolved.RemoteAddr, resolved.TLS != nil, certificates, resolved.Host)
		if err != nil {
			got = err.Error()
		}
		if !strings.HasSuffix(got, test.want) {
			t.Errorf("%+v: %s", test, got)
		}
	}
}
