package bundle

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/test/testbed/memnet"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// echo answers with what it sees of a request.
func echo(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	for _, name := range []string{"Accept-Encoding", "Content-Length", "User-Agent"} {
		r.Header.Del(name) // may differ
	}
	w.Header().Set("Content-Type", "text/plain")
	fmt.Fprintf(w, "%s %s %q %q %s %q %d %q %v %d %t", r.Method, r.RequestURI, r.URL.Path, r.URL.RawQuery, r.Proto, r.Header,
		r.ContentLength, body, err, len(r.Host), r.RemoteAddr != "")
}

var conformance = []struct {
	name, method, target, body string
	header                     http.Header
	serve                      http.HandlerFunc // nil echoes
	cutOff                     bool
}{
	{name: "GET", method: "GET", target: "/x"},
	{name: "a query and escapes", method: "GET", target: "/a%2Fb%20c/%C3%BC?q=a+b&r=%26;x"},
	{name: "no path", method: "GET", target: "?x"},
	{name: "fields", method: "GET", target: "/x", header: http.Header{"X-Twice": {"a", "b"}, "X-Empty": {""}, "x-low": {" padded\t"}, "X-High": {"ü"}}},
	{name: "DELETE", method: "DELETE", target: "/x"},
	{name: "POST", method: "POST", target: "/x", body: "hello"},
	{name: "POST without body", method: "POST", target: "/x"},
	{name: "PUT", method: "PUT", target: "/x", body: strings.Repeat("0123456789abcdef", 1<<10)},

	{name: "nothing", method: "GET", target: "/x", serve: func(http.ResponseWriter, *http.Request) {}},
	{name: "204", method: "DELETE", target: "/x", serve: func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusNoContent)
		if _, err := io.WriteString(w, "x"); err == nil {
			panic("a body was taken")
		}
	}},
	{name: "a refusal", method: "POST", target: "/x", serve: func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Retry-After", "1")
		http.Error(w, "no", http.StatusServiceUnavailable)
	}},
	{name: "fields of the answer", method: "GET", target: "/x", serve: func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "x/y")
		w.Header()["X-Twice"] = []string{"a", "b"}
		w.Header()["X-Empty"] = []string{""}
		w.Header()["X-Lines"] = []string{" a\r\nb\n"}
		w.Header()["Not a name"] = []string{"x"}
		io.WriteString(w, "x")
	}},
	{name: "of the connection of the answer", method: "GET", target: "/x", serve: func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "x/y")
		w.Header().Set("Content-Length", "1")
		io.WriteString(w, "x")
	}},
	{name: "said twice", method: "GET", target: "/x", serve: func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "x/y")
		w.WriteHeader(http.StatusEarlyHints)
		w.WriteHeader(http.StatusAccepted)
		w.(http.Flusher).Flush()
		io.WriteString(w, "x")
		w.WriteHeader(http.StatusTeapot)
		io.WriteString(w, "y")
	}},
	{name: "deadlines", method: "PUT", target: "/x", body: "hello", serve: func(w http.ResponseWriter, r *http.Request) {
		control := http.NewResponseController(w)
		if control.SetReadDeadline(time.Now().Add(time.Hour)) != nil || control.SetWriteDeadline(time.Now().Add(time.Hour)) != nil {
			panic("no deadlines")
		}
		echo(w, r)
	}},
	{name: "a body that is left", method: "PUT", target: "/x", body: "hello", serve: func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusConflict)
	}},
	{name: "cut off before", method: "POST", target: "/x", cutOff: true, serve: func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }},
	{name: "cut off within", method: "GET", target: "/x", cutOff: true, serve: func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Length", "2")
		io.WriteString(w, "x")
		w.(http.Flusher).Flush()
		panic(http.ErrAbortHandler)
	}},
}

// TestConformance: a handler sees a request in a bundle as it sees it alone, and its response
// is the same.
func TestConformance(t *testing.T) {
	for _, c := range conformance {
		t.Run(c.name, func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) {
				serve := c.serve
				if serve == nil {
					serve = echo
				}
				server := serveBundles(t, serve)
				r, err := http.NewRequestWithContext(t.Context(), c.method, server.URL+c.target, strings.NewReader(c.body))
				if err != nil {
					t.Fatal(err)
				}
				maps.Copy(r.Header, c.header)
				got, err := readAnswer(post(t, server, encoded(t, r, c.body)))
				if err != nil || (got.status == statusCutOff) != c.cutOff {
					t.Fatalf("%+v, %v", got, err)
				}
				if c.cutOff {
					return
				}
				want, err := server.Client().Do(r)
				if err != nil {
					t.Fatal(err)
				}
				defer want.Body.Close()
				body, err := io.ReadAll(want.Body)
				want.Header.Del("Date")
				want.Header.Del("Content-Length")
				if err != nil || got.status != want.StatusCode || !bytes.Equal(got.body, body) || fmt.Sprint(got.header) != fmt.Sprint(want.Header) {
					t.Errorf("in a bundle: %d %q %.200q\nalone: %d %q %.200q, %v", got.status, got.header, got.body, want.StatusCode, want.Header, body, err)
				}
			})
		})
	}
}

func serveBundles(t *testing.T, next http.HandlerFunc) *httptest.Server {
	h := NewHandler(leisure, next)
	return memnet.For(t).Host("test").Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/bundle" {
			next(w, r)
		} else if err := h.Serve(w, r); err != nil {
			t.Error(err)
		}
	}))
}

func post(t *testing.T, server *httptest.Server, requests []byte) io.Reader {
	t.Helper()
	response, err := server.Client().Post(server.URL+"/bundle", ContentType, bytes.NewReader(requests))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { response.Body.Close() })
	return response.Body
}
