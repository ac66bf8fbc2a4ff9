package dashboard_test

import (
	"crypto/tls"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/testbed/inproc"
	"github.com/dfs-go/dfs-go/namenode"
)

func TestOnlyATrustedProxyIsBelieved(t *testing.T) {
	s := start(t, inproc.Config{NameNodes: 2, DataNodes: 1, Change: func(c *namenode.Config) {
		if c.ID == "nn1" {
			c.TrustedProxies = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}
		}
	}})
	headers := []string{
		"X-Forwarded-For: 192.0.2.1", "X-Forwarded-Proto: https", "X-Forwarded-Host: files.test",
		"Origin: https://files.test", s.key("alice", "read:/"),
	}
	for s.send("GET list?path=/", nil, headers[4]).StatusCode == 503 { // a follower learns of the key later
		time.Sleep(10 * time.Millisecond)
	}
	for i, trusted := range []bool{true, false} {
		address := strings.TrimPrefix(s.cluster.URLs()[i], "https://")
		conn, err := tls.Dial("tcp", address, &tls.Config{InsecureSkipVerify: true, MaxVersion: tls.VersionTLS12})
		if err == nil {
			must(t, conn.Close())
		}
		if (err == nil) != trusted {
			t.Errorf("TLS 1.2 from a proxy, trusted %t: %v", trusted, err)
		}
		s.url = "http://" + address
		if trusted {
			s.expect(200, "<html", "GET /", nil, headers...)
			s.expect(200, "", "GET list?path=/", nil, headers...)
		} else {
			s.expect(403, "--trusted-proxy", "GET /", nil, headers...)
			s.expect(403, "another origin", "GET list?path=/", nil, headers...)
		}
	}
}
