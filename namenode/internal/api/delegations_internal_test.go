package api

import (
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

func TestEveryReadHasAReach(t *testing.T) {
	for _, route := range protocol.Routes() {
		if route.Server == dfs.RoleNameNode && route.Permission == protocol.Read && reaches[route] == 0 {
			t.Errorf("%s %s would miss what the holder of a write delegation has queued: add it to reaches", route.Method, route.Pattern)
		}
	}
}
