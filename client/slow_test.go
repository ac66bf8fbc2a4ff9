package client_test

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func fanningOut(f *fakeCluster, limit int) *client.Client {
	c := f.client()
	c.SetFanOut(limit)
	return c
}

// freeze lets a node take requests and answer none until thaw.
func freeze(t *testing.T, n *fakeNode) (thaw func()) {
	thawed := make(chan struct{})
	n.setBefore(func(_ http.ResponseWriter, r *http.Request) bool {
		body, err := io.ReadAll(r.Body) // net/http notices that the caller left only after this
		r.Body = io.NopCloser(bytes.NewReader(body))
		select {
		case <-thawed:
			return err == nil
		case <-r.Context().Done():
			return false
		}
	})
	thaw = sync.OnceFunc(func() { close(thawed) })
	t.Cleanup(thaw)
	return thaw
}

func storeChunk(t *testing.T, c *client.Client, path string) client.UploadResult {
	t.Helper()
	return store(t, c, path, randomBytes(chunkSize), client.UploadOptions{Size: chunkSize, Overwrite: true})
}

func TestWritesGoAroundAFrozenDataNode(t *testing.T) {
	for i := range 6 {
		position, fanOut := i%3, i/3*chunkSize
		t.Run(fmt.Sprintf("position %d, fan-out %d", position, fanOut), func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) {
				f := newFakeCluster(t, 3)
				frozen := f.nodes[position]
				thaw := freeze(t, frozen)
				c := fanningOut(f, fanOut)
				if result := storeChunk(t, c, "/first"); result.LeastReplicas != 2 {
					t.Errorf("%+v", result)
				}
				for range 10 {
					storeChunk(t, c, "/next")
				}
				if puts, _ := frozen.counts(); puts > 3 { // the pipeline, the hedge, and one trial
					t.Errorf("the frozen DataNode got %d requests", puts)
				}
				thaw()
				virtual.Eventually(t, "it gets replicas again", func() bool { return storeChunk(t, c, "/later").UnderReplicated == 0 })
			})
		})
	}
}

// With one DataNode dead and one frozen, the chunk is stored on others under a new ID.
func TestFrozenDataNodeThatIsNeededIsReplaced(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		for _, fanOut := range []int{0, chunkSize} {
			f := newFakeCluster(t, 5)
			f.nodes[0].Close()
			freeze(t, f.nodes[1])
			storeChunk(t, fanningOut(f, fanOut), "/file")
			file, _ := f.file("/file")
			if at := file.Chunks[0].Locations; len(at) < 2 || slices.ContainsFunc(at, func(t protocol.Target) bool { return t.ID < "dn3" }) {
				t.Errorf("stored on %v", at)
			}
		}
	})
}

// Where there is no other DataNode, the slow one is waited for.
func TestSlowDataNodeIsTheLastResort(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		f := newFakeCluster(t, 2)
		thaw := freeze(t, f.nodes[1])
		f.nodes[0].setBefore(func(_ http.ResponseWriter, r *http.Request) bool {
			f.mu.Lock()
			defer f.mu.Unlock()
			if len(f.excluded) > 1 { // this is the replacement
				time.AfterFunc(3*time.Second, thaw)
			}
			return true
		})
		storeChunk(t, fanningOut(f, chunkSize), "/file")
		first, _ := f.nodes[0].counts()
		if file, _ := f.file("/file"); len(file.Chunks[0].Locations) != 2 || first != 2 {
			t.Errorf("stored on %v after %d tries", file.Chunks[0].Locations, first)
		}
	})
}

func TestUniformlySlowClusterKeepsAllReplicas(t *testing.T) {
	for _, fanOut := range []int{0, chunkSize} {
		t.Run(fmt.Sprint("fan-out ", fanOut), func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) {
				f := newFakeCluster(t, 3)
				var hedged atomic.Int32
				for _, n := range f.nodes {
					n.setBefore(func(_ http.ResponseWriter, r *http.Request) bool {
						if r.Header.Get(protocol.HeaderHedged) != "" {
							hedged.Add(1)
						}
						time.Sleep(1500 * time.Millisecond) // the fault: each is slower than the client's limit
						return true
					})
				}
				c := fanningOut(f, fanOut)
				for range 3 {
					if result := storeChunk(t, c, "/file"); result.UnderReplicated > 0 {
						t.Errorf("%+v", result)
					}
				}
				if hedged.Load() > 3 {
					t.Errorf("%d hedged requests: the client has not learned what is usual", hedged.Load())
				}
			})
		})
	}
}

func TestSlowReplicaIsRememberedAcrossDownloads(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		f := newFakeCluster(t, 3)
		storeChunk(t, f.client(), "/file")
		freeze(t, f.nodes[0])
		f.nodes[1].setBefore(refuse(dfs.Unavailable)) // the hedge goes on to the third
		c := fanningOut(f, 0)
		for range 5 {
			if _, err := c.Download(t.Context(), "/file", io.Discard, client.DownloadOptions{}); err != nil {
				t.Fatal(err)
			}
			f.nodes[1].setBefore(nil) // or the hedge of a late read could only go to the frozen one
		}
		if _, gets := f.nodes[0].counts(); gets > 1 {
			t.Errorf("the frozen DataNode was asked %d times", gets)
		}
	})
}
