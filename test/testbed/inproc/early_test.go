package inproc_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/datanode"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iolock"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// earlyWatch stands between a client and the NameNode, and keeps the last early commit.
type earlyWatch struct {
	*httptest.Server
	unknown atomic.Bool // the NameNode is of a version that ignores the header

	mu       sync.Mutex // guards what follows
	request  *http.Request
	body     []byte
	statuses []int
}

func watchEarly(t *testing.T, nameNode string) *earlyWatch {
	e := new(earlyWatch)
	plain := proxyTo(t, nameNode)
	e.Server = port.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		proxy := *plain
		if r.Header.Get(protocol.HeaderEarly) != "" {
			body, err := io.ReadAll(r.Body)
			if err != nil {
				t.Error(err)
			}
			r.Body = io.NopCloser(bytes.NewReader(body))
			e.mu.Lock()
			e.request, e.body = r.Clone(t.Context()), body
			e.mu.Unlock()
			proxy.ModifyResponse = func(response *http.Response) error {
				e.mu.Lock()
				defer e.mu.Unlock()
				e.statuses = append(e.statuses, response.StatusCode)
				return nil
			}
		}
		if e.unknown.Load() {
			r.Header.Del(protocol.HeaderEarly)
		}
		proxy.ServeHTTP(w, r)
	}))
	return e
}

func (e *earlyWatch) reset() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.request, e.statuses = nil, nil
}

// seen tells whether an early commit was sent since the reset, and its status, 0 while there is none.
func (e *earlyWatch) seen() (sent bool, status int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(e.statuses) > 0 {
		status = e.statuses[0]
	}
	return e.request != nil, status
}

// names tells whether the last early commit names a DataNode. The leader leaves out one that seems slow.
func (e *earlyWatch) names(id string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return bytes.Contains(e.body, []byte(`"`+id+`"`))
}

// replay sends the last early commit again, as a try that was held up in the network.
func (e *earlyWatch) replay(t *testing.T, want dfs.Code, nameNode string) {
	t.Helper()
	e.mu.Lock()
	request, body := e.request, e.body
	e.mu.Unlock()
	header := http.Header{protocol.HeaderEarly: {"1"}, protocol.HeaderRequestID: request.Header[protocol.HeaderRequestID]}
	visitor{header: header}.expect(t, want, request.Method, nameNode+request.URL.Path, string(body))
}

// The commit of a small chunk reaches the leader before the chunk is durable, and counts only when
// all its DataNodes have it. Otherwise the chunk is committed afterwards, once.
func TestEarlyCommits(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		var stuck [3]iolock.Mutex // locked while the disk of a DataNode syncs nothing
		cluster, direct := inproc.Run(t, 1, 3, open, inproc.OnDataNodes(func(c *datanode.Config) {
			lock := &stuck[c.ID[len("dn")]-'1']
			c.DiskHook = func(op disk.Op, _ string) error {
				if op == disk.OpSyncData {
					lock.RLock()
					defer lock.RUnlock()
				}
				return nil
			}
		}))
		nameNode := cluster.URLs()[0]
		watch := watchEarly(t, nameNode)
		data, files := inproc.Content(1000, 1), 0

		// prepare returns a write to a new path, by a client that has committed early, and what the file then has.
		prepare := func(appends bool) (path string, write func() error, want []byte) {
			var c *client.Client
			virtual.Eventually(t, "a client commits early", func() bool {
				if _, status := watch.seen(); c == nil || status == http.StatusBadRequest { // then it pauses
					c = longRunning(t, watch.URL)
				}
				watch.reset()
				files++
				path = fmt.Sprint("/", files)
				inproc.Put(t, c, path, data)
				_, status := watch.seen()
				return status == http.StatusOK
			})
			watch.reset()
			if appends {
				return path, func() error { return appendByDraft(t, c, path, data) }, bytes.Repeat(data, 2)
			}
			path += "-new"
			return path, func() error {
				_, err := c.Upload(t.Context(), path, bytes.NewReader(data), client.UploadOptions{Size: int64(len(data))})
				return err
			}, data
		}

		for _, c := range []struct {
			name             string
			stuck            int  // disks
			refused, unknown bool // they stay stuck until the early commit is refused; by an older NameNode
		}{
			{name: "all disks sync", stuck: 3},
			{name: "one disk is late", stuck: 1, refused: true},
			{name: "an older NameNode", stuck: 3, refused: true, unknown: true},
		} {
			for _, appends := range []bool{false, true} {
				path, write, want := prepare(appends)
				watch.unknown.Store(c.unknown)
				for i := range c.stuck {
					stuck[i].Lock()
				}
				release := sync.OnceFunc(func() {
					for i := range c.stuck {
						stuck[i].Unlock()
					}
				})
				defer release()
				written := make(chan error, 1)
				go func() { written <- write() }()
				virtual.Eventually(t, c.name+": the commit comes before the chunk is durable", func() bool {
					sent, status := watch.seen()
					return sent && (status != 0 || !c.refused)
				})
				_, status := watch.seen()
				if status != 0 && status != http.StatusBadRequest && watch.names("dn1") {
					t.Errorf("%s: the early commit got %d while a disk was stuck", c.name, status)
				}
				if entry, err := direct.Stat(t.Context(), path); c.stuck == 3 && entry.Size == int64(len(want)) || err != nil && !errors.Is(err, client.ErrNotFound) {
					t.Errorf("%s: before any replica is durable: %+v, %v", c.name, entry, err)
				}
				release()
				if err := <-written; err != nil {
					t.Fatalf("%s: %v", c.name, err)
				}
				if status == http.StatusBadRequest {
					watch.replay(t, dfs.Invalid, nameNode)
				}
				inproc.Expect(t, direct, path, want)
				watch.unknown.Store(false)
			}
		}
	})
}

func longRunning(t *testing.T, nameNode string) *client.Client {
	return inproc.NewClient(t, client.Config{NameNodes: []string{nameNode}, LongRunning: true})
}

func appendByDraft(t *testing.T, c *client.Client, path string, data []byte) error {
	entry, err := c.Stat(t.Context(), path)
	if err != nil {
		return err
	}
	draft, err := c.EditShared(t.Context(), entry, nil, client.NewScratch(t.TempDir(), 1<<20, 1))
	if err != nil {
		return err
	}
	defer draft.Close()
	if _, err := draft.Append(data); err != nil {
		return err
	}
	return draft.Merge(client.Attributes{})
}
