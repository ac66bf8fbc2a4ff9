package s3

import (
	"io"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/internal/testbed/inproc"
	"github.com/dfs-go/dfs-go/internal/testbed/virtual"
)

func TestForwardedHeadersCountOnlyFromATrustedProxy(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		trusting := b.gateway(func(c *gateway.Config) { c.TrustedProxies = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")} })
		b.want("200", "PUT", "/box/k", []byte("x"))
		b.want("204", "PUT", "/box?policy", statements(`"Effect":"Allow","Principal":{"AWS":"bob"},"Action":"s3:GetObject","Resource":"arn:aws:s3:::box/*",`+
			`"Condition":{"IpAddress":{"aws:SourceIp":"192.0.2.0/24"},"Bool":{"aws:SecureTransport":"true"}}`))
		key := b.Bed.Key("bob", "read:/elsewhere") // what he may not read is not found
		for _, test := range []struct{ gateway, signedFor, address, scheme, want string }{
			{trusting, "https://files.test", "192.0.2.1", "https", "200"},
			{trusting, "https://files.test", "192.0.2.1", "http", "404"},
			{trusting, "https://files.test", "192.0.2.1, 198.51.100.1", "https", "404"},
			{trusting, "https://files.test", "unknown", "https", "400"},
			{b.URL, "https://files.test", "192.0.2.1", "https", "403"},
			{b.URL, b.URL, "192.0.2.1", "https", "404"},
		} {
			bob := newCaller(t, test.signedFor, "bob", key)
			signed, err := bob.Request(t.Context(), "GET", "/box/k", nil)
			check(t, err)
			link := bob.presign("GET", "/box/k", time.Now())
			presigned, err := newCaller(t, test.signedFor, "", "").Request(t.Context(), "GET", link, nil)
			check(t, err)
			for _, r := range []*http.Request{signed, presigned} {
				r.URL.Scheme, r.URL.Host, r.Host = "http", strings.TrimPrefix(test.gateway, "http://"), ""
				r.Header.Set("X-Forwarded-For", test.address)
				r.Header.Set("X-Forwarded-Proto", test.scheme)
				r.Header.Set("X-Forwarded-Host", "files.test")
				if a := bob.Send(r, io.Discard); strconv.Itoa(a.Status) != test.want {
					t.Errorf("%+v, %s: %s", test, r.URL.RawQuery, a)
				}
			}
		}
	})
}

func TestRequestsStopWaitingInALongOutage(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		check(t, b.Stop("nn1"))
		late := newCaller(t, b.gateway(func(c *gateway.Config) { c.Secured = true }), b.Name, b.caller.Key)
		newCaller(t, late.URL, "", "").want("503", "GET", "/minio/health/ready", nil)
		virtual.Eventually(t, "the outage is known", func() bool {
			a := late.want("503 SlowDown", "GET", "/box", nil)
			return strings.Contains(string(a.Body), "has no quorum")
		})
		check(t, b.StartNameNode(t.Context(), "nn1"))
		virtual.Eventually(t, "requests are served", func() bool { return late.Do(t.Context(), "GET", "/box", nil).Status == 200 })
	})
}
