package inproc_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// TestRoutesAreServedAsTheTableSays walks the table of routes and all methods over
// both kinds of daemons: each serves its own routes, and nothing else at their paths.
func TestRoutesAreServedAsTheTableSays(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		cluster, c := inproc.Run(t, 1, 1, open)
		nodes, err := admin.New(c).Nodes(t.Context())
		if err != nil || len(nodes) != 1 {
			t.Fatalf("%v, %v", nodes, err)
		}
		methods := []string{http.MethodGet, http.MethodPut, http.MethodPost, http.MethodDelete, http.MethodPatch}
		for role, baseURL := range map[dfs.Role]string{dfs.RoleNameNode: cluster.URLs()[0], dfs.RoleDataNode: nodes[0].URL} {
			served := make(map[string]bool)
			for _, route := range protocol.Routes() {
				if route.ServedBy(role) {
					served[route.Method+" "+route.Pattern] = true
				}
			}
			for _, route := range protocol.Routes() {
				for _, method := range methods {
					if got := serves(t, method, baseURL+strings.Replace(route.Pattern, "{id}", "x", 1)); got != served[method+" "+route.Pattern] {
						t.Errorf("a %s serves %s %s: %t; the table says %t", role, method, route.Pattern, got, !got)
					}
				}
			}
		}
	})
}

// serves tells whether a daemon has a route. The parameter is one that none knows, so
// that nothing is done.
func serves(t *testing.T, method, url string) bool {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), method, url+"?nobody=knows", nil)
	if err != nil {
		t.Fatal(err)
	}
	response, err := (&http.Client{Transport: port.Transport(t)}).Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if response.StatusCode/100 == 2 {
		return true
	}
	switch err := protocol.ReadError(response); dfs.CodeOf(err) {
	case dfs.NotFound, dfs.MethodNotAllowed:
		return false
	default: // a DataNode tells those who take it for a NameNode
		return !strings.Contains(err.Error(), "which has no")
	}
}
