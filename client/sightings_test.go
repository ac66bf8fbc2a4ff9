package client_test

import (
	"net/http"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// TestUnreachableDataNodesAreReported: the NameNodes are told once of a DataNode
// that a client cannot reach, and the upload goes on.
func TestUnreachableDataNodesAreReported(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		f := newFakeCluster(t, 3)
		told := make(chan dfs.NodeID, 100)
		f.setBefore(func(w http.ResponseWriter, r *http.Request) bool {
			if r.URL.Path != protocol.ReportUnreachable.Pattern {
				return true
			}
			var request protocol.UnreachableRequest
			if f.decode(w, r, &request) {
				for _, id := range request.IDs {
					told <- id
				}
				protocol.WriteJSON(w, http.StatusOK, protocol.Empty{})
			}
			return false
		})
		c := f.client()
		f.nodes[0].die()
		data := randomBytes(4 * chunkSize)
		store(t, c, "/file", data, client.UploadOptions{})
		if id := <-told; id != "dn1" {
			t.Errorf("told of %s", id)
		}
		c.Close()
		if more := len(told); more > 0 {
			t.Errorf("told %d times more", more)
		}
	})
}
