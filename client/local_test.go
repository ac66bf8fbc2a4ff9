package client_test

import (
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/auth/accesstoken"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// onThird returns a client on the machine of dn3, which the NameNode names last.
func onThird(f *fakeCluster) *client.Client {
	return f.client(func(config *client.Config) { config.LocalDataNode = "dn3" })
}

// giveAccessTokens makes the locations of a file those of a secured cluster. With parity, dn3 has no
// replica but reconstructs the chunks.
func giveAccessTokens(f *fakeCluster, path string, parity bool) {
	mint := accesstoken.NewMint([][32]byte{{1}}, 1, map[dfs.NodeID]dfs.Fingerprint{"dn1": "1", "dn2": "2", "dn3": "3"}, true)
	file, _ := f.file(path)
	for i, chunk := range file.Chunks {
		signed := mint.Targets(chunk.Locations, accesstoken.Scope{Operation: accesstoken.Read, Chunk: chunk.ID})
		if parity {
			signed[2] = mint.Decoders(chunk.Locations[2:], chunk.ID)[0]
		}
		f.mu.Lock()
		file.Chunks[i].Locations = signed
		f.mu.Unlock()
	}
}

func TestUploadLeavesItsMachineOnce(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		f := newFakeCluster(t, 3)
		var received [3]atomic.Int64 // from another machine
		for i, n := range f.nodes {
			n.setBefore(func(_ http.ResponseWriter, r *http.Request) bool {
				fromClient := strings.Contains(r.Header.Get(protocol.HeaderPipeline), ",")
				if fromClient != (n.id == "dn3") {
					t.Errorf("%s got a chunk with the pipeline %q", n.id, r.Header.Get(protocol.HeaderPipeline))
				}
				if !fromClient || n.id != "dn3" {
					received[i].Add(r.ContentLength)
				}
				return true
			})
		}
		const size = 8 * chunkSize
		store(t, onThird(f), "/file", randomBytes(size), client.UploadOptions{Size: size})
		for i, want := range []int64{size, size, 0} { // so no link has carried more than the file
			if got := received[i].Load(); got != want {
				t.Errorf("dn%d received %d bytes over its link, want %d", i+1, got, want)
			}
		}
	})
}

func TestLocalReplicaIsReadButNotLocalParity(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		for parity, want := range map[bool][3]int{false: {0, 0, 1}, true: {1, 0, 0}} {
			f := newFakeCluster(t, 3)
			storeChunk(t, f.client(), "/file")
			giveAccessTokens(f, "/file", parity)
			if _, err := onThird(f).Download(t.Context(), "/file", io.Discard, client.DownloadOptions{}); err != nil {
				t.Fatal(err)
			}
			for i, n := range f.nodes {
				if _, gets := n.counts(); gets != want[i] {
					t.Errorf("parity %t: %s was read %d times", parity, n.id, gets)
				}
			}
		}
	})
}

func TestFailingLocalDataNodeIsSkipped(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		for _, frozen := range []bool{true, false} {
			f := newFakeCluster(t, 3)
			local := f.nodes[2]
			storeChunk(t, f.client(), "/file")
			giveAccessTokens(f, "/file", false)
			c := onThird(f)
			local.setBefore(refuse(dfs.Unavailable))
			if frozen {
				freeze(t, local)
			}
			for range 5 {
				if _, err := c.Download(t.Context(), "/file", io.Discard, client.DownloadOptions{}); err != nil {
					t.Fatal(err)
				}
			}
			before, gets := local.counts()
			if gets > 1 {
				t.Errorf("frozen %t: it was asked %d times", frozen, gets)
			}
			for range 10 {
				if result := storeChunk(t, c, "/next"); result.LeastReplicas != 2 {
					t.Errorf("frozen %t: %+v", frozen, result)
				}
			}
			if puts, _ := local.counts(); frozen && puts-before > 3 { // the pipeline, the hedge, and one trial
				t.Errorf("the frozen DataNode got %d chunks", puts-before)
			}
		}
	})
}
