package client_test

import (
	"net/http"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestAFailedWalkAddsNoFileToTheUsage(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		f := newFakeCluster(t, 0)
		f.setBefore(func(w http.ResponseWriter, r *http.Request) bool {
			if r.URL.Path == protocol.GetUsage.Pattern { // as for a directory in a snapshot, which has to be walked
				return refuse(dfs.Invalid)(w, r)
			}
			return refuse(dfs.Forbidden)(w, r)
		})
		usage, err := f.client().Usage(t.Context(), "/d/.snapshot/s")
		if dfs.CodeOf(err) != dfs.Forbidden || usage.Amount != (client.Amount{}) {
			t.Errorf("%+v, %v", usage, err)
		}
	})
}
