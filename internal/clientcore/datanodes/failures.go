package datanodes

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Failures is what went wrong at which DataNode.
type Failures map[dfs.NodeID]error

// String lists the failures in the order of node IDs.
func (f Failures) String() string {
	if len(f) == 0 {
		return "no DataNode to ask"
	}
	var list []string
	for _, id := range slices.Sorted(maps.Keys(f)) {
		list = append(list, fmt.Sprintf("%s: %s", id, dfs.MessageOf(f[id])))
	}
	return strings.Join(list, "; ")
}

// Only tells whether all failures have one of the codes.
func (f Failures) Only(codes ...dfs.Code) bool {
	for _, err := range f {
		if !slices.Contains(codes, dfs.CodeOf(err)) {
			return false
		}
	}
	return true
}
