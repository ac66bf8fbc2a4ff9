package webdav

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/port"
)

// site is a gateway as one user sees it.
type site struct {
	*gateways.Bed
	t              *testing.T
	http           *http.Transport
	url, user, key string
}

// newSite starts a secured cluster, in which alice may write everywhere.
func newSite(t *testing.T) site {
	s := site{Bed: gateways.New(t, inproc.Config{}), t: t, http: port.Transport(t)}
	return s.as("alice", "write:/").another(Config{})
}

// another starts one more gateway.
func (s site) another(config Config, change ...func(*gateway.Config)) site {
	s.t.Helper()
	gateway := s.Gateway(change...)
	protocol, err := New(gateway, config)
	s.must(err)
	s.url = s.Serve(gateway, "webdav", protocol)
	return s
}

func (s site) as(user string, grants ...string) site {
	s.user, s.key = user, s.Key(user, grants...)
	return s
}

func (s site) must(err error) {
	if s.t.Helper(); err != nil {
		s.t.Fatal(err)
	}
}

type reply struct {
	http.Header
	status int
	body   string
}

// send takes headers as names and values in turn.
func (s site) send(method, path string, body io.Reader, headers ...string) reply {
	s.t.Helper()
	request, err := http.NewRequestWithContext(s.t.Context(), method, s.url+path, body)
	s.must(err)
	if s.user != "" {
		request.SetBasicAuth(s.user, s.key)
	}
	for i := 0; i < len(headers); i += 2 {
		request.Header.Set(headers[i], headers[i+1])
	}
	response, err := s.http.RoundTrip(request)
	s.must(err)
	defer response.Body.Close()
	all, err := io.ReadAll(response.Body)
	s.must(err)
	return reply{response.Header, response.StatusCode, string(all)}
}

func (s site) want(status int, method, path, body string, headers ...string) reply {
	s.t.Helper()
	r := s.send(method, path, strings.NewReader(body), headers...)
	if r.status != status {
		s.t.Fatalf("%s %s %q: %d %.500s; want %d", method, path, headers, r.status, r.body, status)
	}
	return r
}

// holds asks the cluster itself.
func (s site) holds(path, content string) {
	s.t.Helper()
	inproc.Expect(s.t, s.Operator, path, []byte(content))
}

func (s site) contains(text string, parts ...string) {
	s.t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			s.t.Fatalf("%q is missing in %.3000s", part, text)
		}
	}
}

const lockInfo = `<lockinfo xmlns="DAV:"><lockscope><exclusive/></lockscope><locktype><write/></locktype><owner><href>me</href></owner></lockinfo>`

// lock returns the token, in angle brackets.
func (s site) lock(status int, path string, headers ...string) string {
	s.t.Helper()
	return s.want(status, "LOCK", path, lockInfo, headers...).Get("Lock-Token")
}

func propfind(properties string) string {
	return `<propfind xmlns="DAV:"><prop>` + properties + `</prop></propfind>`
}

func setting(properties string) string {
	return `<D:propertyupdate xmlns:D="DAV:"><D:set><D:prop>` + properties + `</D:prop></D:set></D:propertyupdate>`
}
