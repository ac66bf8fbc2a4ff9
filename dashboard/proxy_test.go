package dashboard_test

import (
	"crypto/tls"
	"net/netip"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestOnlyATrustedProxyIsBelieved(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		s := start(t, inproc.Config{NameNodes: 2, DataNodes: 1, Change: func(c *namenode.Config) {
			if c.ID == "nn1" {
				c.TrustedProxies = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}
			}
		}})
		headers := []string{
			"X-Forwarded-For: 192.0.2.1", "X-Forwarded-Proto: https", "X-Forwarded-Host: files.test",
			"Origin: https://files.test", s.key("alice", "read:/"),
		}
		virtual.Eventually(t, "a follower knows the key", func() bool { return s.send("GET list?path=/", nil, headers[4]).StatusCode != 503 })
		for i, trusted := range []bool{true, false} {
			address := strings.TrimPrefix(s.cluster.URLs()[i], "https://")
			err := tls.Client(port.Dial(t, address), &tls.Config{InsecureSkipVerify: true, MaxVersion: tls.VersionTLS12}).Handshake()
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
	})
}
