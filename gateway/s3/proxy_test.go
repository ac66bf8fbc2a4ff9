package s3

import (
	"bufio"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestForwardedHeadersCountOnlyFromATrustedProxy(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		trusting := b.gateway(func(c *gateway.Config) { c.TrustedProxies = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")} })
		b.want("200", "PUT", "/box/k", []byte("x"))
		b.want("204", "PUT", "/box?policy", statements(`"Effect":"Allow","Principal":{"AWS":"bob"},"Action":"s3:GetObject","Resource":"arn:aws:s3:::box/*",`+
			`"Condition":{"IpAddress":{"aws:SourceIp":"192.0.2.0/24"},"Bool":{"aws:SecureTransport":"true"}}`))
		key := b.Bed.Key("bob", "read:/elsewhere")
		for _, test := range []struct{ gateway, signedFor, address, scheme, want string }{
			{trusting, "https://files.test", "192.0.2.1", "https", "200"},
			{trusting, "https://files.test", "192.0.2.1", "http", "403"},
			{trusting, "https://files.test", "192.0.2.1, 198.51.100.1", "https", "403"},
			{trusting, "https://files.test", "unknown", "https", "400"},
			{b.URL, "https://files.test", "192.0.2.1", "https", "403"},
			{b.URL, b.URL, "192.0.2.1", "https", "403"},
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

// Each row changes a request after it was signed, as proxies do.
func TestWhatProxiesChange(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		url := b.gateway(func(c *gateway.Config) { c.TrustedProxies = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")} })
		host := strings.TrimPrefix(url, "http://")
		hostname, _, _ := strings.Cut(host, ":")
		for _, test := range []struct{ name, signed, sent, hash, want string }{
			{"Expect is consumed", "expect:100-continue", "Content-Length: 0", emptyHash, "200"},
			{"the body is buffered", "transfer-encoding:chunked", "Content-Length: 0", emptyHash, "200"},
			{"a length of 0 is dropped", "content-length:0", "Via: proxy", emptyHash, "200"},
			{"a body may have been dropped", "", "Via: proxy", "UNSIGNED-PAYLOAD", "411 MissingContentLength"},
			{"a length is changed", "content-length:5", "Content-Length: 0", emptyHash, "403 SignatureDoesNotMatch"},
			{"a CDN names the request", "", "X-Amz-Cf-Id: 1", emptyHash, "200"},
			{"an ACL is added", "", "X-Amz-Acl: public-read", emptyHash, "403 AccessDenied"},
			{"the forwarded host has no port", "", "X-Forwarded-Host: " + hostname, emptyHash, "200"},
			{"the forwarded host is another", "", "X-Forwarded-Host: files.test", emptyHash, "403 SignatureDoesNotMatch"},
		} {
			stamp := time.Now().UTC().Format(stampLayout)
			headers := []string{"host:" + host, "x-amz-content-sha256:" + test.hash, "x-amz-date:" + stamp}
			sent := strings.Join(headers, "\r\n")
			if test.signed != "" {
				headers = append(headers, test.signed)
			}
			slices.Sort(headers)
			var names []string
			for _, header := range headers {
				name, _, _ := strings.Cut(header, ":")
				names = append(names, name)
			}
			scope, list := stamp[:8]+"/us-east-1/s3/aws4_request", strings.Join(names, ";")
			canonical := "PUT\n/box/k\n\n" + strings.Join(headers, "\n") + "\n\n" + list + "\n" + test.hash
			key := []byte("AWS4" + b.caller.Key)
			for _, part := range append(strings.Split(scope, "/"), fmt.Sprintf("AWS4-HMAC-SHA256\n%s\n%s\n%x", stamp, scope, sha256.Sum256([]byte(canonical)))) {
				mac := hmac.New(sha256.New, key)
				mac.Write([]byte(part))
				key = mac.Sum(nil)
			}
			conn := port.Dial(t, host)
			fmt.Fprintf(conn, "PUT /box/k HTTP/1.1\r\n%s\r\n%s\r\nAuthorization: AWS4-HMAC-SHA256 Credential=alice/%s,SignedHeaders=%s,Signature=%x\r\n\r\n", sent, test.sent, scope, list, key)
			response, err := http.ReadResponse(bufio.NewReader(conn), nil)
			check(t, err)
			body, err := io.ReadAll(response.Body)
			check(t, errors.Join(err, conn.Close()))
			if a := (gateways.Answer{Status: response.StatusCode, Body: body}); a.Result() != test.want {
				t.Errorf("%s: %s", test.name, a)
			}
		}
		newCaller(t, b.URL, "", "").want("200", "GET", b.presign("GET", "/box/k", time.Now()), nil, "Authorization", "Basic cHJveHk6bG9naW4=")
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
