package inproc_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iolock"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// heldCommit is a proxy that keeps the first commit from the NameNode, and stops all holders of its
// first chunk but one. So the client cannot know whether that commit is applied, and its retries
// cannot be verified.
type heldCommit struct {
	t       *testing.T
	cluster *inproc.Cluster
	forward http.Handler
	// beforeOther, unless nil, is called once, before a commit with another request ID goes on.
	beforeOther func(*heldCommit)

	mu      iolock.Mutex // guards what follows
	first   *http.Request
	body    string
	stopped []dfs.NodeID
}

func (h *heldCommit) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if strings.HasPrefix(r.URL.Path, "/batch/") { // the client then sends each request alone, as JSON
		http.NotFound(w, r)
		return
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return // the client has gone
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	holders := firstHolders(body)
	if len(holders) == 0 || strings.HasSuffix(r.URL.Path, "/holders") {
		h.forward.ServeHTTP(w, r)
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.first == nil {
		h.first, h.body, h.stopped = r.Clone(h.t.Context()), string(body), holders[1:]
		for _, id := range h.stopped {
			if err := h.cluster.Stop(id); err != nil {
				h.t.Error(err)
			}
		}
		panic(http.ErrAbortHandler)
	}
	if before := h.beforeOther; before != nil && r.Header.Get(protocol.HeaderRequestID) != h.first.Header.Get(protocol.HeaderRequestID) {
		h.beforeOther = nil
		before(h)
	}
	h.forward.ServeHTTP(w, r)
}

// firstHolders returns the DataNodes of the first chunk that a request names.
func firstHolders(body []byte) []dfs.NodeID {
	var request struct {
		Chunk  protocol.CommittedChunk
		Chunks []protocol.CommittedChunk
	}
	if json.Unmarshal(body, &request) == nil && len(request.Chunks) > 0 {
		return request.Chunks[0].Nodes
	}
	return request.Chunk.Nodes
}

// deliver starts the holders again, and lets the first commit arrive. It may be refused.
func (h *heldCommit) deliver() {
	if h.stopped == nil {
		return
	}
	for _, id := range h.stopped {
		if err := h.cluster.Start(h.t.Context(), id); err != nil {
			h.t.Error(err)
		}
	}
	h.stopped = nil
	if err := h.cluster.WaitReady(h.t.Context()); err != nil {
		h.t.Error(err)
	}
	h.first.Body = io.NopCloser(strings.NewReader(h.body))
	h.forward.ServeHTTP(httptest.NewRecorder(), h.first)
}

// A commit without a response, whose chunks lose their holders, ends without those. It is applied
// once, whenever its first try arrives.
func TestUnansweredCommitOutlivesItsHolders(t *testing.T) {
	old := inproc.Content(100, 1)
	for size, preallocated := range map[int]bool{1000: true, 3 << 20: false} {
		for _, appends := range []bool{false, true} {
			for _, early := range []bool{false, true} {
				t.Run(fmt.Sprintf("size=%d,appends=%v,before the second=%v", size, appends, early), func(t *testing.T) {
					virtual.Parallel(t, func(t *testing.T) {
						held, direct, c := holdFirstCommit(t)
						if early {
							held.beforeOther = (*heldCommit).deliver
						}
						data := inproc.Content(size, 2)
						if appends {
							inproc.Put(t, direct, "/f", old)
							must(t, appendByDraft(t, c, "/f", data))
							data = slices.Concat(old, data)
						} else {
							_, err := c.Upload(t.Context(), "/f", bytes.NewReader(data), client.UploadOptions{Size: int64(size), ChunkSize: 2 << 20})
							must(t, err)
						}
						inproc.Expect(t, direct, "/f", data)
						held.mu.Lock()
						defer held.mu.Unlock()
						if held.first == nil || strings.Contains(held.body, `"pool"`) != preallocated {
							t.Fatalf("the commit that was held is %q", held.body)
						}
						held.deliver()
						inproc.Expect(t, direct, "/f", data)
					})
				})
			}
		}
	}
}

// When the state refuses the second commit, the caller learns why, and the first stays without effect.
func TestUnansweredCommitLosesARace(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		held, direct, c := holdFirstCommit(t)
		winner := inproc.Content(100, 1)
		held.beforeOther = func(*heldCommit) {
			if _, err := direct.Upload(t.Context(), "/f", bytes.NewReader(winner), client.UploadOptions{}); err != nil {
				t.Error(err)
			}
		}
		_, err := c.Upload(t.Context(), "/f", bytes.NewReader(inproc.Content(3<<20, 2)), client.UploadOptions{ChunkSize: 2 << 20})
		if !errors.Is(err, client.ErrExists) {
			t.Fatalf("got %v, want that it exists", err)
		}
		must(t, direct.Delete(t.Context(), "/f", client.DeleteOptions{}))
		held.mu.Lock()
		defer held.mu.Unlock()
		held.deliver()
		if _, err := direct.Stat(t.Context(), "/f"); !errors.Is(err, client.ErrNotFound) {
			t.Errorf("after the first commit has arrived: %v", err)
		}
	})
}

func holdFirstCommit(t *testing.T) (held *heldCommit, direct, proxied *client.Client) {
	cluster, direct := inproc.Run(t, 1, 5, open)
	inproc.Put(t, direct, "/first", []byte("x")) // the leader then preallocates chunks
	held = &heldCommit{t: t, cluster: cluster, forward: proxyTo(t, cluster.URLs()[0])}
	return held, direct, inproc.NewClient(t, client.Config{NameNodes: []string{port.Serve(t, held).URL}})
}
