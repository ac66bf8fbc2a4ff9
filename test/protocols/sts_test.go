//go:build linux

package protocols

import (
	"bufio"
	"bytes"
	"cmp"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/idp"
)

// operate runs a command of the operator.
func (s *site) operate(t testing.TB, args ...string) {
	t.Helper()
	if out, err := s.Command(args...).CombinedOutput(); err != nil {
		t.Fatalf("dfs %q: %v: %s", args, err, out)
	}
}

// TestTemporaryCredentials has other people's clients use the STS of two servers.
func TestTemporaryCredentials(t *testing.T) {
	t.Parallel()
	s := newSite(t, faults.Options{Servers: make([]faults.Server, 2)})
	provider := idp.Start(t)
	s.operate(t, "mkdir", "-p", "/s3/box")
	s.operate(t, "admin", "oidc", "set", "ci", "--issuer", provider.URL, "--audience", idp.Audience)
	s.operate(t, "admin", "oidc", "grant", "ci", "--subject", "job-*", "write:/s3/box")
	endpoint, ca, token := s.S3URL("s1"), filepath.Join(s.Dir("s1"), "ca.pem"), s.Path("token")
	check(t, os.WriteFile(token, []byte(provider.Token(idp.Claims{"sub": "job-1"})+"\n"), 0o600))
	testdata, err := filepath.Abs("testdata")
	check(t, err)
	home := t.TempDir()
	environment := s.environment(home)

	t.Run("aws", func(t *testing.T) {
		need(t, "aws")
		run(t, home, environment, "bash", testdata+"/sts.sh", endpoint, ca, token)
	})
	t.Run("boto3", func(t *testing.T) {
		need(t, "aws")
		run(t, home, environment, "/usr/bin/python3", testdata+"/sts.py", endpoint, ca, token)
	})
	t.Run("minio-go", func(t *testing.T) {
		const want = `put: "", get: hello` + "\n" + `put: "", get: hello` + "\n" + `put: "AccessDenied", get: hello` + "\nSignatureDoesNotMatch\n"
		if got := run(t, home, append(environment, "SSL_CERT_FILE="+ca), build(t, "./sts"), endpoint, token); got != want {
			t.Errorf("it prints\n%swant\n%s", got, want)
		}
	})
	t.Run("1,000 at once", func(t *testing.T) { useManyCredentials(t, s, 1000) })
	t.Run("Kubernetes", func(t *testing.T) { renewDuringUpload(t, s) })
}

// useManyCredentials uses them at the server that has not issued them, which must look up each.
func useManyCredentials(t *testing.T, s *site, count int) {
	connections := s.GatewayClient()
	transport := connections.Transport.(*http.Transport)
	transport.MaxConnsPerHost, transport.MaxIdleConnsPerHost = 256, 256
	alice, elsewhere := gateways.NewS3(s.S3URL("s1"), "alice", s.key).Over(connections), gateways.NewS3(s.S3URL("s2"), "", "").Over(connections)
	check(t, alice.Do(t.Context(), "PUT", "/box/shared", []byte("shared")).OK())
	issued := make([]gateways.Answer, count)
	var issuing, using errgroup.Group
	issuing.SetLimit(32)
	for i := range issued {
		issuing.Go(func() error {
			issued[i] = alice.STS(t.Context(), "AssumeRole", "RoleSessionName", fmt.Sprint("job-", i))
			return issued[i].OK()
		})
	}
	check(t, issuing.Wait())
	for _, credential := range issued {
		using.Go(func() error { return elsewhere.Using(credential).Do(t.Context(), "GET", "/box/shared", nil).OK() })
	}
	check(t, using.Wait())
}

// BenchmarkTemporaryCredential has a key and its temporary credential take turns at small GETs, and
// reports the ratio of their rates.
func BenchmarkTemporaryCredential(b *testing.B) {
	const clients, each = 16, 50
	s := newSite(b, faults.Options{Servers: make([]faults.Server, 3)})
	alice := gateways.NewS3(s.S3URL("s1"), "alice", s.key).Over(s.GatewayClient())
	check(b, alice.Do(b.Context(), "PUT", "/box", nil).OK())
	for i := range clients {
		check(b, alice.Do(b.Context(), "PUT", fmt.Sprint("/box/", i), noise(4<<10)).OK())
	}
	// The requests are signed once and sent without net/http or TLS, so that the server's work is what counts.
	turn := func(b *testing.B, c *gateways.S3) time.Duration {
		var group errgroup.Group
		began := time.Now()
		for i := range clients {
			group.Go(func() error { return repeatGet(b, c, fmt.Sprint("/box/", i), each) })
		}
		check(b, group.Wait())
		return time.Since(began)
	}
	compare := func(name string, parameters ...string) {
		issued := alice.STS(b.Context(), "AssumeRole", parameters...)
		check(b, issued.OK())
		b.Run(name, func(b *testing.B) {
			var byKey, byCredential time.Duration
			for b.Loop() {
				byKey += turn(b, alice)
				byCredential += turn(b, alice.Using(issued))
			}
			b.ReportMetric(float64(b.N*clients*each)/byKey.Seconds(), "key-GET/s")
			b.ReportMetric(float64(b.N*clients*each)/byCredential.Seconds(), "temporary-GET/s")
			b.ReportMetric(byKey.Seconds()/byCredential.Seconds(), "ratio")
		})
	}
	compare("plain")
	compare("policy", "Policy", `{"Statement":[{"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::box/*"}]}`)
}

func repeatGet(b *testing.B, c *gateways.S3, target string, count int) error {
	r, err := c.Request(b.Context(), "GET", target, nil)
	if err != nil {
		return err
	}
	var request bytes.Buffer
	if err := r.Write(&request); err != nil {
		return err
	}
	conn, err := net.Dial("tcp", strings.TrimPrefix(c.URL, "https://"))
	if err != nil {
		return err
	}
	defer conn.Close()
	responses := bufio.NewReaderSize(conn, 8<<10)
	for range count {
		if _, err := conn.Write(request.Bytes()); err != nil {
			return err
		}
		response, err := http.ReadResponse(responses, nil)
		if err != nil {
			return err
		}
		_, err = io.Copy(io.Discard, response.Body)
		if err := cmp.Or(err, gateways.Answer{Status: response.StatusCode}.OK()); err != nil {
			return err
		}
	}
	return nil
}
