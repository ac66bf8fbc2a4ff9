package bundle_test

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/serve/bundle"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const patience = virtual.Timeout

var patient = admission.Pace{Idle: patience, Grace: patience, Rate: 1}

func receive[T any](t *testing.T, what string, from <-chan T) T {
	t.Helper()
	select {
	case v := <-from:
		return v
	case <-time.After(patience):
		t.Fatal("never: ", what)
		panic("unreachable")
	}
}

func answerOf(index, status int, body string) string {
	b := binary.BigEndian.AppendUint32(nil, uint32(5+len(body)))
	b = binary.BigEndian.AppendUint16(b, uint16(index))
	b = binary.BigEndian.AppendUint16(b, uint16(status))
	return string(append(b, 0)) + body
}

// partOf is a request as it lies in a bundle.
func partOf(method, target, body string) string {
	b := append([]byte{byte(len(method))}, method...)
	b = binary.BigEndian.AppendUint16(b, uint16(len(target)))
	b = append(append(append(b, target...), 0), body...)
	return string(binary.BigEndian.AppendUint32(nil, uint32(len(b)))) + string(b)
}

// TestRefusedBundles: nothing of a bundle that is refused has been served.
func TestRefusedBundles(t *testing.T) {
	good := partOf("GET", "/x", "")
	tests := []struct {
		name, kind, body string
		short            int // bytes that are announced and do not come
		chunked, stalls  bool
		want             dfs.Code
	}{
		{name: "fine", body: good + good},
		{name: "another type", kind: "application/json", body: good, want: dfs.Invalid},
		{name: "nothing", want: dfs.Invalid},
		{name: "no length", body: good, chunked: true, want: dfs.Invalid},
		{name: "too long", body: strings.Repeat(good, bundle.MaxBytes/len(good)+1), want: dfs.TooLarge},
		{name: "too many", body: strings.Repeat(good, bundle.MaxParts+1), want: dfs.Invalid},
		{name: "damaged in the end", body: good + good[:5], want: dfs.Invalid},
		{name: "another method", body: good + partOf("HEAD", "/x", ""), want: dfs.Invalid},
		{name: "no target", body: good + partOf("GET", "x", ""), want: dfs.Invalid},
		{name: "a bad target", body: good + partOf("GET", "/%zz", ""), want: dfs.Invalid},
		{name: "two lines", body: good + partOf("GET", "/x HTTP/1.1\r\nX: y", ""), want: dfs.Invalid},
		{name: "a long request", body: good + partOf("PUT", "/x", strings.Repeat("x", 40<<10)), want: dfs.Invalid},
		{name: "cut off", body: good, short: 5, want: dfs.Invalid},
		{name: "slow", body: good, short: 5, stalls: true, want: dfs.Timeout},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) {
				var served atomic.Int64
				handler := bundle.NewHandler(patient, func(http.ResponseWriter, *http.Request) { served.Add(1) })
				if test.stalls {
					handler.Pace.Idle = 20 * time.Millisecond
				}
				result := make(chan error, 1)
				server := port.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { result <- handler.Serve(w, r) }))
				conn := port.Dial(t, server.Listener.Addr().String())
				kind := test.kind
				if kind == "" {
					kind = bundle.ContentType
				}
				fmt.Fprintf(conn, "POST /bundle HTTP/1.1\r\nHost: x\r\nContent-Type: %s\r\n", kind)
				if test.chunked {
					fmt.Fprintf(conn, "Transfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n0\r\n\r\n", len(test.body), test.body)
				} else {
					fmt.Fprintf(conn, "Content-Length: %d\r\n\r\n%s", len(test.body)+test.short, test.body)
				}
				if test.short > 0 && !test.stalls {
					conn.CloseWrite()
				}
				err := receive(t, "the bundle is served or refused", result)
				if test.want == "" {
					if err != nil || served.Load() != 2 {
						t.Fatalf("%v, %d served", err, served.Load())
					}
					return
				}
				if dfs.CodeOf(err) != test.want || served.Load() > 0 {
					t.Fatalf("%v (%s), %d served", err, dfs.CodeOf(err), served.Load())
				}
			})
		})
	}
}

// TestCallerHangsUp: the requests that have not begun by then are not served.
func TestCallerHangsUp(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		arrived := make(chan string, 3)
		handler := bundle.NewHandler(patient, func(w http.ResponseWriter, r *http.Request) {
			arrived <- r.URL.Path
			<-r.Context().Done()
		})
		returned := make(chan error, 1)
		server := port.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { returned <- handler.Serve(w, r) }))
		conn := port.Dial(t, server.Listener.Addr().String())
		body := partOf("GET", "/slow", "") + partOf("GET", "/x", "") + partOf("PUT", "/x", "body")
		fmt.Fprintf(conn, "POST /bundle HTTP/1.1\r\nHost: x\r\nContent-Type: %s\r\nContent-Length: %d\r\n\r\n%s", bundle.ContentType, len(body), body)
		first := receive(t, "a request is served", arrived)
		conn.Close()
		err := receive(t, "Serve returns", returned)
		if err != nil || first != "/slow" || len(arrived) > 0 || handler.Places.Taken() > 0 {
			t.Errorf("%v; %s and %d more were served, and %d places are held", err, first, len(arrived), handler.Places.Taken())
		}
	})
}

// deadlines notes what is set.
type deadlines struct {
	http.ResponseWriter
	reading []time.Time
}

func (d *deadlines) SetReadDeadline(at time.Time) error {
	d.reading = append(d.reading, at)
	return nil
}

func (d *deadlines) SetWriteDeadline(time.Time) error { return nil }

// TestDeadlineEnds: requests may take longer than their bundle may take to come. A
// deadline that stays would end their context: the server reads on.
func TestDeadlineEnds(t *testing.T) {
	w := &deadlines{ResponseWriter: httptest.NewRecorder()}
	r := httptest.NewRequest("POST", "/bundle", strings.NewReader(partOf("GET", "/x", "")))
	r.Header.Set("Content-Type", bundle.ContentType)
	served := false
	handler := bundle.NewHandler(admission.Pace{Idle: time.Minute, Grace: time.Minute, Rate: 1}, func(http.ResponseWriter, *http.Request) {
		served = true
		if n := len(w.reading); n < 2 || w.reading[0].IsZero() || !w.reading[n-1].IsZero() {
			t.Errorf("deadlines: %v", w.reading)
		}
	})
	if err := handler.Serve(w, r); err != nil || !served {
		t.Fatal(served, err)
	}
}

// TestPanic: it costs one request its answer, and nobody else; the log of the server
// has it.
func TestPanic(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		var lines strings.Builder
		logged := log.New(&lines, "", 0)
		handler := bundle.NewHandler(patient, func(w http.ResponseWriter, r *http.Request) {
			io.WriteString(w, r.URL.Path)
			if r.URL.Path == "/oh" {
				panic("my fault")
			}
			if r.URL.Path == "/cut" {
				panic(http.ErrAbortHandler)
			}
		})
		serve := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if err := handler.Serve(w, r); err != nil {
				t.Error(err)
			}
		})
		server := &httptest.Server{Listener: port.Listen(t), Config: &http.Server{Handler: serve, ErrorLog: logged}}
		server.Start()
		conn := port.Dial(t, server.Listener.Addr().String())
		reader := bufio.NewReader(conn)
		for range 2 { // on the same connection
			body := partOf("GET", "/oh", "") + partOf("GET", "/x", "") + partOf("GET", "/cut", "")
			fmt.Fprintf(conn, "POST /bundle HTTP/1.1\r\nHost: x\r\nContent-Type: %s\r\nContent-Length: %d\r\n\r\n%s", bundle.ContentType, len(body), body)
			response, err := http.ReadResponse(reader, nil)
			if err != nil {
				t.Fatal(err)
			}
			answers, err := io.ReadAll(response.Body)
			for _, want := range []string{answerOf(0, 0, ""), answerOf(1, 200, "/x"), answerOf(2, 0, "")} {
				if !strings.Contains(string(answers), want) || err != nil {
					t.Errorf("%q lacks %q; %v", answers, want, err)
				}
			}
		}
		server.Close()
		if n := strings.Count(lines.String(), "my fault"); n != 2 || strings.Contains(lines.String(), "abort") {
			t.Errorf("%d panics in the log: %s", n, lines.String())
		}
	})
}
