package malformed_test

import (
	"bufio"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"go.uber.org/goleak"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/serve/malformed"
	"github.com/dfs-go/dfs-go/test/testbed/port"
)

// After a header that is too long the server of net/http lingers for half a
// second, and nobody can wait for it.
func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("net/http.(*conn).closeWriteAndWait"))
}

// plain is what net/http says to what it cannot read.
const plain = "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain; charset=utf-8\r\nConnection: close\r\n\r\n400 Bad Request"

// serve serves a chunk whose content is what the server itself might say.
func serve(t *testing.T) string {
	t.Helper()
	listener := port.Listen(t)
	mux := http.NewServeMux()
	mux.HandleFunc("/chunk", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, plain) // the reader notices
		if err := http.NewResponseController(w).Flush(); err != nil {
			t.Error(err)
		}
		_, _ = io.WriteString(w, plain)
	})
	mux.HandleFunc("/short", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		w.WriteHeader(http.StatusBadRequest)
	})
	mux.HandleFunc("/body", func(w http.ResponseWriter, r *http.Request) {
		_, err := io.Copy(io.Discard, r.Body)
		protocol.WriteError(w, dfs.Errorf(dfs.Exists, "read: %v", err))
	})
	server := &http.Server{Handler: malformed.Handler(mux), ConnContext: malformed.Context, ConnState: malformed.State, MaxHeaderBytes: 4 << 10, DisableGeneralOptionsHandler: true}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(malformed.Listener{Listener: listener}) }) // ends by Close
	t.Cleanup(func() {
		_ = server.Close() // nothing is kept
		serving.Wait()
	})
	return listener.Addr().String()
}

// talk sends text on one connection and returns the responses.
func talk(t *testing.T, addr, text string, responses int) (got []*http.Response, bodies []string) {
	t.Helper()
	conn := port.Dial(t, addr)
	defer conn.Close()
	go func() { _, _ = io.WriteString(conn, text) }() // the server may hang up before its end
	reader := bufio.NewReader(conn)
	for range responses {
		response, err := http.ReadResponse(reader, nil)
		if err != nil {
			t.Fatalf("%.60q: %v after %d answers", text, err, len(got))
		}
		body, err := io.ReadAll(response.Body)
		if err != nil {
			t.Fatalf("%.60q: %v", text, err)
		}
		got, bodies = append(got, response), append(bodies, string(body))
	}
	return got, bodies
}

const fine = "GET /chunk HTTP/1.1\r\nHost: x\r\n\r\n"

// TestWhatIsNoRequest is answered with the body of every failure, also behind
// requests that were served.
func TestWhatIsNoRequest(t *testing.T) {
	addr := serve(t)
	for name, c := range map[string]struct {
		text   string
		status int
		code   dfs.Code
		says   string
	}{
		"no HTTP":              {"hello\r\n\r\n", 400, dfs.Invalid, "not a valid HTTP request"},
		"TLS":                  {"\x16\x03\x01\x02\x00\x01\x00\r\n\r\n", 400, dfs.Invalid, "not a valid HTTP request"},
		"no host":              {"GET / HTTP/1.1\r\n\r\n", 400, dfs.Invalid, "missing required Host header"},
		"a bad header":         {"GET / HTTP/1.1\r\nHost: x\r\nA B: c\r\n\r\n", 400, dfs.Invalid, "not a valid HTTP request"},
		"a control character":  {"GET / HTTP/1.1\r\nHost: x\r\nA: \x01\r\n\r\n", 400, dfs.Invalid, "not a valid HTTP request"},
		"two lengths":          {"POST /body HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\nContent-Length: 3\r\n\r\n{}x", 400, dfs.Invalid, "not a valid HTTP request"},
		"a long header":        {"GET / HTTP/1.1\r\nHost: x\r\nA: " + strings.Repeat("a", 20<<10) + "\r\n\r\n", 431, dfs.TooLarge, "too long"},
		"an unknown encoding":  {"POST /body HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: x\r\n\r\n", 501, dfs.Invalid, "Transfer-Encoding"},
		"a later version":      {"GET / HTTP/9.9\r\nHost: x\r\n\r\n", 505, dfs.Invalid, "HTTP/1.1"},
		"another expectation":  {"POST /body HTTP/1.1\r\nHost: x\r\nExpect: 200-maybe\r\nContent-Length: 2\r\n\r\n{}", 417, dfs.Invalid, "expectation"},
		"reflected characters": {"G\x1b[31m / HTTP/1.1\r\nHost: x\r\n\r\n", 400, dfs.Invalid, "not a valid HTTP request"},
	} {
		for before := range 3 {
			responses, bodies := talk(t, addr, strings.Repeat(fine, before)+c.text, before+1)
			for _, body := range bodies[:before] {
				if body != plain+plain {
					t.Errorf("%s: an answer before it is %q", name, body)
				}
			}
			last, body := responses[before], bodies[before]
			var reply protocol.ErrorReply
			if err := json.Unmarshal([]byte(body), &reply); err != nil || last.StatusCode != c.status || reply.Error.Code != c.code || !strings.Contains(reply.Error.Message, c.says) {
				t.Errorf("%s, after %d others: %s %q", name, before, last.Status, body)
			}
			if last.Header.Get("Content-Type") != "application/json" || !last.Close || last.ContentLength != int64(len(body)) || strings.Contains(body, "\x1b") {
				t.Errorf("%s: %v", name, last.Header)
			}
		}
	}
}

// TestAnswersStayAsTheyAre, whatever they look like.
func TestAnswersStayAsTheyAre(t *testing.T) {
	addr := serve(t)
	const short = "GET /short HTTP/1.1\r\nHost: x\r\n\r\n"
	responses, bodies := talk(t, addr, strings.Repeat(fine+short, 10), 20)
	for i, body := range bodies {
		want, status := plain+plain, 200
		if i%2 == 1 {
			want, status = "", 400
		}
		if body != want || responses[i].StatusCode != status {
			t.Errorf("answer %d: %s %q", i, responses[i].Status, body)
		}
	}
	responses, bodies = talk(t, addr, "POST /body HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n{}", 2)
	if responses[0].StatusCode != 100 || responses[1].StatusCode != 409 {
		t.Errorf("%s, %s %s", responses[0].Status, responses[1].Status, bodies[1])
	}
}

// FuzzNoRequest: whatever is sent, a response that refuses it has the body of a
// failure.
func FuzzNoRequest(f *testing.F) {
	for _, text := range []string{"hello\r\n\r\n", "GET / HTTP/1.0\r\n\r\n", "POST /body HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n", "OPTIONS * HTTP/1.1\r\nHost: x\r\n\r\n"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, whole := range []string{text, plain, "HTTP/1.1 400 " + text, "HTTP/1.1 " + text, text + "\r\n"} {
			said := new(malformed.Watch).Instead([]byte(whole))
			if string(said) == whole {
				continue
			}
			response, err := http.ReadResponse(bufio.NewReader(strings.NewReader(string(said))), nil)
			if err != nil {
				t.Fatalf("%q became %q: %v", whole, said, err)
			}
			if failure := protocol.ReadError(response); response.StatusCode < 400 || dfs.CodeOf(failure) == dfs.Internal || strings.ContainsAny(failure.Error(), "\x1b\r\n") {
				t.Fatalf("%q became %q", whole, said)
			}
		}
	})
}
