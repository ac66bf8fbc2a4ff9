package peer_test

import (
	"bytes"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
	"github.com/dfs-go/dfs-go/test/testbed/memnet"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const cluster = dfs.ClusterID("0123456789abcdef0123456789abcdef")

func client(t *testing.T, config peer.Config) *peer.Client {
	t.Helper()
	config.ClusterID = func() dfs.ClusterID { return cluster }
	config.Network = memnet.For(t).Host("client")
	c := peer.New(config)
	t.Cleanup(c.Close)
	return c
}

// kinds are the ways to a daemon: each test that says so takes all.
var kinds = map[string]func(*testing.T, http.HandlerFunc) (*peer.Client, string){
	"http": func(t *testing.T, handler http.HandlerFunc) (*peer.Client, string) {
		return client(t, peer.Config{}), memnet.For(t).Host("server").Serve(t, handler).URL
	},
	"https": func(t *testing.T, handler http.HandlerFunc) (*peer.Client, string) {
		server := daemon(t, credential.NewSecret(), dfs.RoleNameNode, "nn1", handler)
		return client(t, peer.Config{}), server.URL
	},
}

func eachKind(t *testing.T, handler http.HandlerFunc, test func(t *testing.T, c *peer.Client, baseURL string)) {
	for name, kind := range kinds {
		t.Run(name, func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) {
				c, baseURL := kind(t, func(w http.ResponseWriter, r *http.Request) {
					if (r.TLS != nil) != (name == "https") {
						t.Errorf("%s comes by %s", name, r.Proto)
					}
					handler(w, r)
				})
				test(t, c, baseURL)
			})
		})
	}
}

// TestAsk: both sides say who they are, and nobody else is believed.
func TestAsk(t *testing.T) {
	eachKind(t, func(w http.ResponseWriter, r *http.Request) {
		var request protocol.StatChunksRequest
		if err := protocol.DecodeJSON(r.Body, 1000, true, &request); err != nil || len(request.IDs) != 1 || r.Header.Get(protocol.HeaderClusterID) != string(cluster) {
			t.Errorf("%v, %+v, %v", err, request, r.Header)
		}
		w.Header().Set(protocol.HeaderNodeID, "dn1")
		switch r.Header.Get(protocol.HeaderNodeID) {
		case "refused":
			protocol.WriteError(w, dfs.Errorf(dfs.OverLimit, "not now"))
		case "long":
			_, _ = io.WriteString(w, `{"chunks":[`+strings.Repeat(" ", 5000)+`]}`)
		default:
			protocol.WriteJSON(w, http.StatusOK, protocol.StatChunksReply{Chunks: []protocol.ChunkInfo{{ID: request.IDs[0], Size: 7}}})
		}
	}, func(t *testing.T, c *peer.Client, baseURL string) {
		for id, want := range map[dfs.NodeID]dfs.Code{"dn1": "", "": "", "dn2": dfs.Conflict, "refused": dfs.OverLimit, "long": dfs.Conflict} {
			var reply protocol.StatChunksReply
			request := peer.Request{Route: protocol.StatChunks, To: protocol.Target{ID: id, URL: baseURL}, Timeout: time.Minute, MaxResponse: 4000}
			err := c.Ask(t.Context(), request, protocol.StatChunksRequest{IDs: []dfs.ChunkID{3}}, &reply)
			if want == "" && (err != nil || len(reply.Chunks) != 1 || reply.Chunks[0].Size != 7) || want != "" && dfs.CodeOf(err) != want {
				t.Errorf("%q: %+v, %v; want %q", id, reply, err, want)
			}
		}
	})
}

// TestAnybody: whoever answers is named by nobody, and asked on a new connection.
func TestAnybody(t *testing.T) {
	var mu sync.Mutex
	from := make(map[string]bool)
	eachKind(t, func(_ http.ResponseWriter, r *http.Request) {
		if r.Header.Get(protocol.HeaderClusterID) != "" || r.Header.Get(protocol.HeaderNodeID) != "" {
			t.Errorf("somebody is meant: %v", r.Header)
		}
		mu.Lock()
		defer mu.Unlock()
		from[r.RemoteAddr] = true
	}, func(t *testing.T, c *peer.Client, baseURL string) {
		clear(from)
		for range 3 {
			x, err := c.Begin(t.Context(), peer.Request{Route: protocol.Identity, To: protocol.Target{ID: "dn1", URL: baseURL}, Anybody: true})
			if err != nil {
				t.Fatal(err)
			}
			response, err := x.Send()
			if err != nil {
				t.Fatal(err)
			}
			response.Body.Close()
			x.End()
		}
		if len(from) != 3 {
			t.Errorf("3 questions came on %d connections", len(from))
		}
	})
}

// ownedBody is memory that must not be touched when Send has returned.
type ownedBody struct {
	io.Reader
	mu     sync.Mutex
	closed bool
	over   bool
	late   bool
}

func (b *ownedBody) Read(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.late = b.late || b.over
	return b.Reader.Read(p)
}

func (b *ownedBody) Close() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	return nil
}

// TestBodies: a body is its owner's again when Send returns, also when the daemon
// refuses before it has all of it, and then the rejection arrives whole.
func TestBodies(t *testing.T) {
	const size = 4 << 20
	eachKind(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/chunks/full" {
			protocol.WriteError(w, dfs.Errorf(dfs.NoSpace, "the disk is full"))
			return
		}
		if n, err := io.Copy(io.Discard, r.Body); n != size || err != nil || r.ContentLength != size {
			t.Errorf("%d of %d bytes, %v", n, r.ContentLength, err)
		}
		protocol.WriteJSON(w, http.StatusCreated, protocol.ChunkReply{ID: 1, Size: size, Nodes: []dfs.NodeID{}})
	}, func(t *testing.T, c *peer.Client, baseURL string) {
		for range 5 {
			for id, want := range map[string]dfs.Code{"1": "", "full": dfs.NoSpace} {
				x, err := c.Begin(t.Context(), peer.Request{Route: protocol.PutChunk, To: protocol.Target{URL: baseURL}, Target: protocol.PutChunk.Path(id), Timeout: time.Minute})
				if err != nil {
					t.Fatal(err)
				}
				body := &ownedBody{Reader: bytes.NewReader(make([]byte, size))}
				x.SetBody(body, size)
				response, err := x.Send()
				body.mu.Lock()
				body.over = true
				if !body.closed {
					t.Error("the body is open")
				}
				body.mu.Unlock()
				if err != nil {
					t.Fatal(err)
				}
				if want != "" {
					if err := protocol.ReadError(response); dfs.CodeOf(err) != want || !strings.Contains(err.Error(), "disk") {
						t.Errorf("%s: %v", id, err)
					}
				} else if err := protocol.DecodeJSON(response.Body, 1000, true, new(protocol.ChunkReply)); err != nil {
					t.Error(err)
				}
				response.Body.Close()
				x.End()
				if body.late {
					t.Error("the body was read when it was its owner's again")
				}
			}
		}
	})
}

// TestStandstill: a call ends when nothing moves, however long it may take.
func TestStandstill(t *testing.T) {
	eachKind(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }, func(t *testing.T, c *peer.Client, baseURL string) {
		err := c.Ask(t.Context(), peer.Request{Route: protocol.VerifyChunk, To: protocol.Target{URL: baseURL}, Target: "/chunks/1/verify", Timeout: 50 * time.Millisecond}, nil, nil)
		if dfs.CodeOf(err) != dfs.Timeout || !strings.Contains(err.Error(), "no progress for 50ms") {
			t.Error(err)
		}
	})
}
