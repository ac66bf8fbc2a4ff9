package transport_test

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"go.uber.org/goleak"

	"github.com/dfs-go/dfs-go/internal/rpc/transport"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const timeout = virtual.Timeout

type roundTripper interface {
	http.RoundTripper
	CloseIdleConnections()
}

// kinds are the transports that the cases are run with: what ours is to do is what
// that of net/http does, but for the cases that say otherwise.
var kinds = []struct {
	name string
	make func() roundTripper
}{
	{"net/http", func() roundTripper {
		return &http.Transport{MaxIdleConnsPerHost: 64, MaxResponseHeaderBytes: 64 << 10, DisableCompression: true}
	}},
	{"carrier", func() roundTripper { return transport.New(transport.Config{}) }},
}

// eachKind runs a test with every transport.
func eachKind(t *testing.T, test func(t *testing.T, ours bool, rt roundTripper)) {
	for _, kind := range kinds {
		t.Run(kind.name, func(t *testing.T) {
			rt := kind.make()
			defer rt.CloseIdleConnections()
			test(t, kind.name == "carrier", rt)
		})
	}
}

// eachKindKeeping is eachKind for a test that counts on a kept connection. net/http drops one
// whose writer is 50 ms late to report, so it runs in a bubble: its clock stands still
// while the server waits for its socket.
func eachKindKeeping(t *testing.T, test func(t *testing.T, rt roundTripper)) {
	eachKind(t, func(t *testing.T, ours bool, rt roundTripper) {
		if ours {
			test(t, rt)
			return
		}
		synctest.Test(t, func(t *testing.T) {
			defer rt.CloseIdleConnections() // their channels belong to the bubble
			test(t, rt)
		})
	})
}

// rawServer answers with whatever bytes a test likes. serve is called for each
// connection, which is closed when it returns.
type rawServer struct {
	listener    net.Listener
	connections atomic.Int64
}

func newRawServer(t *testing.T, serve func(conn *net.TCPConn, r *bufio.Reader)) *rawServer {
	t.Helper()
	listener := port.Listen(t)
	s := &rawServer{listener: listener}
	var all sync.WaitGroup
	var mu sync.Mutex
	var open []net.Conn
	all.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			s.connections.Add(1)
			mu.Lock()
			open = append(open, conn)
			mu.Unlock()
			all.Go(func() {
				defer conn.Close()
				serve(conn.(*net.TCPConn), bufio.NewReader(conn))
			})
		}
	})
	t.Cleanup(func() {
		listener.Close()
		mu.Lock()
		for _, conn := range open {
			conn.Close()
		}
		mu.Unlock()
		all.Wait()
	})
	return s
}

func (s *rawServer) url() string { return "http://" + s.listener.Addr().String() + "/x" }

// answering serves each request with the same bytes.
func answering(t *testing.T, response string, hangUp bool) *rawServer {
	return newRawServer(t, func(conn *net.TCPConn, r *bufio.Reader) {
		for {
			request, err := http.ReadRequest(r)
			if err != nil {
				return
			}
			io.Copy(io.Discard, request.Body)
			if _, err := io.WriteString(conn, response); err != nil || hangUp {
				return
			}
		}
	})
}

func request(t *testing.T, ctx context.Context, method, url string, body io.Reader) *http.Request {
	t.Helper()
	r, err := http.NewRequestWithContext(ctx, method, url, body)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// result is what a caller gets to see.
type result struct {
	status int
	text   string
	header http.Header
	length int64
	body   string
	err    error
}

func (o result) String() string {
	return fmt.Sprintf("%d %q, length %d, %.80q, error %v", o.status, o.text, o.length, o.body, o.err)
}

func call(rt http.RoundTripper, r *http.Request) result {
	response, err := rt.RoundTrip(r)
	if err != nil {
		return result{err: err}
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return result{response.StatusCode, response.Status, response.Header, response.ContentLength, string(body), err}
}

var responses = []struct {
	name, method, response string
	hangUp                 bool
	status                 int
	body                   string
	length                 int64
	fails                  bool // for both
	strict                 bool // ours refuses what net/http puts up with
	kept                   bool // the connection serves a second request
	surplus                bool // more than the response comes; net/http may take it for the next one
}{
	{name: "counted", response: "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello", status: 200, body: "hello", length: 5, kept: true},
	{name: "empty", response: "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n", status: 200, kept: true},
	{name: "no reason", response: "HTTP/1.1 200\r\nContent-Length: 0\r\n\r\n", status: 200, kept: true},
	{name: "204", response: "HTTP/1.1 204 No Content\r\n\r\n", status: 204, kept: true},
	{name: "304 with a length", response: "HTTP/1.1 304 Not Modified\r\nContent-Length: 7\r\n\r\n", status: 304, kept: true},
	{name: "HEAD", method: "HEAD", response: "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\n", status: 200, length: 5, kept: true},
	{name: "HEAD without length", method: "HEAD", response: "HTTP/1.1 200 OK\r\nX: 1\r\n\r\n", status: 200, length: -1, kept: true},
	{name: "HEAD, chunked", method: "HEAD", response: "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n", status: 200, length: -1, kept: true},
	{name: "chunked", response: "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhe\r\n3;ext=1\r\nllo\r\n0\r\n\r\n", status: 200, body: "hello", length: -1, kept: true},
	{name: "trailers", response: "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\nX-Sum: 1\r\n\r\n", status: 200, body: "hello", length: -1, kept: true},
	{name: "until the end", response: "HTTP/1.1 200 OK\r\n\r\nhello", hangUp: true, status: 200, body: "hello", length: -1},
	{name: "said to be the last", response: "HTTP/1.1 200 OK\r\nConnection: x, Close\r\nContent-Length: 5\r\n\r\nhello", status: 200, body: "hello", length: 5},
	{name: "1.0", response: "HTTP/1.0 200 OK\r\nContent-Length: 5\r\n\r\nhello", status: 200, body: "hello", length: 5},
	{name: "1.0, kept", response: "HTTP/1.0 200 OK\r\nConnection: keep-alive\r\nContent-Length: 5\r\n\r\nhello", status: 200, body: "hello", length: 5, kept: true},
	{name: "plain line ends", response: "HTTP/1.1 200 OK\nContent-Length: 5\n\nhello", strict: true},
	{name: "informational", response: "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Early Hints\r\nLink: x\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello", status: 200, body: "hello", length: 5, kept: true},
	{name: "refusal", response: "HTTP/1.1 503 Service Unavailable\r\nRetry-After: 1\r\nContent-Length: 2\r\n\r\n{}", status: 503, body: "{}", length: 2, kept: true},
	{name: "a redirect is an answer", response: "HTTP/1.1 307 Temporary Redirect\r\nLocation: http://x/\r\nContent-Length: 0\r\n\r\n", status: 307, kept: true},
	{name: "a long line", response: "HTTP/1.1 200 OK\r\nX-Long: " + strings.Repeat("y", 50<<10) + "\r\nContent-Length: 5\r\n\r\nhello", status: 200, body: "hello", length: 5, kept: true},
	{name: "longer than the buffers", response: "HTTP/1.1 200 OK\r\nContent-Length: 300000\r\n\r\n" + strings.Repeat("0123456789", 30000), status: 200, body: strings.Repeat("0123456789", 30000), length: 300000, kept: true},
	{name: "a surplus", response: "HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nhello", status: 200, body: "hell", length: 4, surplus: true},
	{name: "two answers", response: strings.Repeat("HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello", 2), status: 200, body: "hello", length: 5, surplus: true},
	{name: "a body after 204", response: "HTTP/1.1 204 No Content\r\n\r\nhello", status: 204, surplus: true},

	{name: "nothing", response: "", hangUp: true, fails: true},
	{name: "another protocol", response: "SSH-2.0-OpenSSH_9.2\r\n\r\n", hangUp: true, fails: true},
	{name: "HTTP/2", response: "HTTP/2.0 200 OK\r\nContent-Length: 0\r\n\r\n", strict: true},
	{name: "a status that is none", response: "HTTP/1.1 2000 OK\r\nContent-Length: 0\r\n\r\n", fails: true},
	{name: "a status with a sign", response: "HTTP/1.1 +20 OK\r\nContent-Length: 0\r\n\r\n", strict: true},
	{name: "a status below 100", response: "HTTP/1.1 099 X\r\nContent-Length: 0\r\n\r\n", strict: true},
	{name: "a negative length", response: "HTTP/1.1 200 OK\r\nContent-Length: -5\r\n\r\nhello", fails: true},
	{name: "an empty length", response: "HTTP/1.1 200 OK\r\nContent-Length: \r\n\r\nhello", strict: true},
	{name: "a huge length", response: "HTTP/1.1 200 OK\r\nContent-Length: 99999999999999999999\r\n\r\nhello", fails: true},
	{name: "two lengths", response: "HTTP/1.1 200 OK\r\nContent-Length: 4\r\nContent-Length: 5\r\n\r\nhello", fails: true},
	{name: "the same length twice", response: "HTTP/1.1 200 OK\r\nContent-Length: 5\r\nContent-Length: 5\r\n\r\nhello", strict: true},
	{name: "a length and chunks", response: "HTTP/1.1 200 OK\r\nContent-Length: 4\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", strict: true},
	{name: "an unknown coding", response: "HTTP/1.1 200 OK\r\nTransfer-Encoding: gzip\r\n\r\n", fails: true},
	{name: "chunks of 1.0", response: "HTTP/1.0 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", hangUp: true, strict: true},
	{name: "a space in a name", response: "HTTP/1.1 200 OK\r\nContent-Length : 0\r\n\r\n", hangUp: true, strict: true},
	{name: "a name without a value", response: "HTTP/1.1 200 OK\r\nContent-Length\r\n\r\n", hangUp: true, fails: true},
	{name: "a folded line", response: "HTTP/1.1 200 OK\r\nX: a\r\n b\r\nContent-Length: 0\r\n\r\n", strict: true},
	{name: "a control character", response: "HTTP/1.1 200 OK\r\nX: a\x01b\r\nContent-Length: 0\r\n\r\n", strict: true},
	{name: "endless headers", response: "HTTP/1.1 200 OK\r\n" + strings.Repeat("X: y\r\n", 30000), fails: true},
	{name: "an endless line", response: "HTTP/1.1 200 OK\r\nX: " + strings.Repeat("y", 100<<10), fails: true},
	{name: "endless news", response: strings.Repeat("HTTP/1.1 102 Processing\r\n\r\n", 30000), fails: true},
	{name: "a change of protocol", response: "HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: x\r\n\r\n", hangUp: true, strict: true},
	{name: "a bad chunk", response: "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n", fails: true},
	{name: "endless trailers", response: "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n" + strings.Repeat("X: y\r\n", 30000), fails: true},
}

func TestAnswers(t *testing.T) {
	for _, test := range responses {
		t.Run(test.name, func(t *testing.T) {
			eachKind(t, func(t *testing.T, ours bool, rt roundTripper) {
				server := answering(t, test.response, test.hangUp)
				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				defer cancel()
				for range 2 {
					got := call(rt, request(t, ctx, test.method, server.url(), nil))
					if test.fails || test.strict {
						if got.err == nil && (ours || test.fails) || ctx.Err() != nil {
							t.Fatalf("%d, %.80q, %v", got.status, got.body, got.err)
						}
						continue
					}
					if got.err != nil || got.status != test.status || got.body != test.body || got.length != test.length {
						t.Fatalf("%d %q, length %d, %.80q, %v", got.status, got.text, got.length, got.body, got.err)
					}
					if test.surplus && !ours {
						return
					}
				}
				// net/http keeps no connection whose writer takes long to come back.
				if got := server.connections.Load(); !test.strict && !test.fails && test.kept != (got == 1) && (ours || !test.kept) {
					t.Fatalf("%d connections; kept should be %t", got, test.kept)
				}
			})
		})
	}
}

// TestNotKept are answers after which net/http keeps the connection, although
// something may come yet that the next request would take for its response.
func TestNotKept(t *testing.T) {
	for name, test := range map[string]struct {
		response string
		close    bool // asked for by the caller
	}{
		"204 with a length":    {response: "HTTP/1.1 204 No Content\r\nContent-Length: 7\r\n\r\n"},
		"204 with chunks":      {response: "HTTP/1.1 204 No Content\r\nTransfer-Encoding: chunked\r\n\r\n"},
		"asked to be the last": {response: "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n", close: true},
	} {
		t.Run(name, func(t *testing.T) {
			server := answering(t, test.response, false)
			rt := transport.New(transport.Config{})
			defer rt.CloseIdleConnections()
			for n := range int64(2) {
				r := request(t, t.Context(), "GET", server.url(), nil)
				r.Close = test.close
				if got := call(rt, r); got.err != nil || server.connections.Load() != n+1 {
					t.Fatalf("%v; %d connections for %d requests", got, server.connections.Load(), n+1)
				}
			}
		})
	}
}

func TestHeaders(t *testing.T) {
	const response = "HTTP/1.1 200 OK\r\nx-low: 1\r\nX-Twice:  a \r\nX-TWICE:\tb\r\nX-Empty:\r\nX-Colon: a:b\r\nContent-Length: 0\r\n\r\n"
	var results []http.Header
	eachKind(t, func(t *testing.T, _ bool, rt roundTripper) {
		got := call(rt, request(t, t.Context(), "GET", answering(t, response, false).url(), nil))
		if got.err != nil || got.text != "200 OK" {
			t.Fatal(got)
		}
		results = append(results, got.header)
	})
	if len(results) != 2 || fmt.Sprint(results[0]) != fmt.Sprint(results[1]) {
		t.Fatalf("%q", results)
	}
}

// TestCutOff cuts answers at each byte: a part is never taken for the whole.
func TestCutOff(t *testing.T) {
	for _, response := range []string{
		"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello",
		"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\nX: y\r\n\r\n",
	} {
		eachKind(t, func(t *testing.T, ours bool, rt roundTripper) {
			var cut atomic.Int64
			server := newRawServer(t, func(conn *net.TCPConn, r *bufio.Reader) {
				if _, err := http.ReadRequest(r); err == nil {
					io.WriteString(conn, response[:cut.Load()])
				}
			})
			for n := range len(response) {
				cut.Store(int64(n))
				if got := call(rt, request(t, t.Context(), "POST", server.url(), nil)); got.err == nil {
					// Between the last chunk and the end of the trailers net/http does not mind.
					if ours || got.body != "hello" {
						t.Fatalf("cut after %d bytes: %d %q", n, got.status, got.body)
					}
				}
			}
			cut.Store(int64(len(response)))
			if got := call(rt, request(t, t.Context(), "POST", server.url(), nil)); got.err != nil || got.body != "hello" {
				t.Fatal(got)
			}
		})
	}
}

// TestDripping sends answers byte by byte, as packets may come.
func TestDripping(t *testing.T) {
	const response = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nX: y\r\n\r\n5\r\nhello\r\n0\r\n\r\n"
	eachKind(t, func(t *testing.T, _ bool, rt roundTripper) {
		server := newRawServer(t, func(conn *net.TCPConn, r *bufio.Reader) {
			if _, err := http.ReadRequest(r); err == nil {
				for i := range len(response) {
					io.WriteString(conn, response[i:i+1])
				}
			}
		})
		if got := call(rt, request(t, t.Context(), "GET", server.url(), nil)); got.err != nil || got.body != "hello" || got.header.Get("X") != "y" {
			t.Fatal(got)
		}
	})
}

// TestCancelled ends the context at each stage of an exchange with a server that
// has stopped in the middle of its response.
func TestCancelled(t *testing.T) {
	reason := errors.New("enough")
	const resp = "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhell"
	for _, part := range []int{0, 1, 20, len(resp)} {
		eachKind(t, func(t *testing.T, _ bool, rt roundTripper) {
			ctx, cancel := context.WithCancelCause(t.Context())
			defer cancel(nil)
			server := newRawServer(t, func(conn *net.TCPConn, r *bufio.Reader) {
				http.ReadRequest(r)
				io.WriteString(conn, resp[:part])
				if part < len(resp) {
					cancel(reason)
				}
				r.ReadByte() // until the other side hangs up
			})
			response, err := rt.RoundTrip(request(t, ctx, "GET", server.url(), nil))
			if part == len(resp) {
				if err != nil {
					t.Fatal(err)
				}
				defer response.Body.Close()
				if _, err = io.ReadFull(response.Body, make([]byte, 4)); err != nil {
					t.Fatal(err)
				}
				cancel(reason)
				_, err = response.Body.Read(make([]byte, 1))
			}
			if !errors.Is(err, reason) {
				t.Fatalf("after %d bytes: %v", part, err)
			}
		})
	}
	eachKind(t, func(t *testing.T, ours bool, rt roundTripper) {
		ctx, cancel := context.WithCancelCause(t.Context())
		cancel(reason)
		_, err := rt.RoundTrip(request(t, ctx, "GET", "http://"+port.Addr(t), nil))
		if !errors.Is(err, reason) || ours && !errors.As(err, new(*transport.NotSentError)) {
			t.Fatal(err)
		}
	})
}

// TestEarlyAnswer sends more than a server wants: it refuses, and then hangs up,
// or goes on without reading.
func TestEarlyAnswer(t *testing.T) {
	const rejection = "HTTP/1.1 507 Insufficient Storage\r\nContent-Length: 4\r\n\r\nfull"
	for _, size := range []int{100, 60 << 10, 8 << 20} {
		for _, hangUp := range []bool{false, true} {
			t.Run(fmt.Sprint(size, hangUp), func(t *testing.T) {
				eachKind(t, func(t *testing.T, ours bool, rt roundTripper) {
					over := make(chan struct{})
					server := newRawServer(t, func(conn *net.TCPConn, r *bufio.Reader) {
						if line, err := r.ReadString('\n'); err != nil || line == "" {
							return
						}
						io.WriteString(conn, rejection)
						if hangUp {
							conn.CloseWrite()
						}
						<-over
					})
					defer close(over)
					ctx, cancel := context.WithTimeout(t.Context(), timeout)
					defer cancel()
					got := call(rt, request(t, ctx, "PUT", server.url(), bytes.NewReader(make([]byte, size))))
					if got.err != nil || got.status != 507 || got.body != "full" {
						t.Fatal(got)
					}
					if size < 1<<20 {
						return // may have been sent wholly
					}
					// What was not sent to its end is not the place for the next request.
					if got := call(rt, request(t, ctx, "GET", server.url(), nil)); got.err != nil || got.status != 507 {
						t.Fatal(got)
					}
				})
			})
		}
	}
}

// TestNewsWhileSending: that the server is at work is no reason to stop sending.
func TestNewsWhileSending(t *testing.T) {
	content := bytes.Repeat([]byte("0123456789abcdef"), 1<<18)
	eachKind(t, func(t *testing.T, _ bool, rt roundTripper) {
		server := newRawServer(t, func(conn *net.TCPConn, r *bufio.Reader) {
			request, err := http.ReadRequest(r)
			if err != nil {
				return
			}
			io.WriteString(conn, "HTTP/1.1 102 Processing\r\n\r\n")
			got, _ := io.ReadAll(request.Body)
			fmt.Fprintf(conn, "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\n%-5t", bytes.Equal(got, content))
		})
		if got := call(rt, request(t, t.Context(), "PUT", server.url(), bytes.NewReader(content))); got.err != nil || got.body != "true " {
			t.Fatal(got)
		}
	})
}

// TestRepeats says which requests are sent again when a kept connection turns out
// to be dead.
func TestRepeats(t *testing.T) {
	unrewindable := func(r *http.Request) { r.GetBody = nil }
	keyed := func(r *http.Request) { r.Header["Idempotency-Key"] = nil }
	tests := []struct {
		name   string
		method string
		body   string
		change func(*http.Request)
		part   string // of the second answer, before the connection ends
		reset  bool   // and not in an orderly way
		again  bool
	}{
		{name: "GET", method: "GET", again: true},
		{name: "HEAD", method: "HEAD", again: true},
		{name: "POST", method: "POST", body: "x"},
		{name: "POST without body", method: "POST"},
		{name: "PUT", method: "PUT", body: "x"},
		{name: "PUT with a key", method: "PUT", body: "x", change: keyed, again: true},
		{name: "PUT with a key, large", method: "PUT", body: strings.Repeat("x", 300<<10), change: keyed, again: true},
		{name: "POST with a key and without body", method: "POST", change: keyed, again: true},
		{name: "PUT that cannot begin again", method: "PUT", body: "x", change: func(r *http.Request) { keyed(r); unrewindable(r) }},
		{name: "GET with a first byte", method: "GET", part: "H"},
		{name: "GET, reset", method: "GET", reset: true, again: true},
		{name: "GET with a first byte, reset", method: "GET", part: "H", reset: true},
		{name: "GET with half an answer", method: "GET", part: "HTTP/1.1 200 OK\r\nContent-Le"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			eachKindKeeping(t, func(t *testing.T, rt roundTripper) {
				var requests atomic.Int64
				server := newRawServer(t, func(conn *net.TCPConn, r *bufio.Reader) {
					for {
						request, err := http.ReadRequest(r)
						if err != nil {
							return
						}
						io.Copy(io.Discard, request.Body)
						if requests.Add(1) == 2 {
							io.WriteString(conn, test.part)
							if test.reset {
								conn.SetLinger(0)
							}
							return
						}
						io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
					}
				})
				if got := call(rt, request(t, t.Context(), "GET", server.url(), nil)); got.err != nil {
					t.Fatal(got.err)
				}
				var body io.Reader
				if test.body != "" {
					body = strings.NewReader(test.body)
				}
				r := request(t, t.Context(), test.method, server.url(), body)
				if test.change != nil {
					test.change(r)
				}
				want := int64(2)
				if test.again {
					want = 3
				}
				got := call(rt, r)
				if (got.err == nil) != test.again || requests.Load() != want || server.connections.Load() != want-1 {
					t.Fatalf("%d requests on %d connections, %v", requests.Load(), server.connections.Load(), got.err)
				}
			})
		})
	}
}
