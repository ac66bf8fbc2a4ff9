package nodes

import (
	"testing"

	"github.com/dfs-go/dfs-go/fsm"
)

// TestNumbersBeginAnew: what the last bearer of a number has said does not count for the
// next.
func TestNumbersBeginAnew(t *testing.T) {
	h := NewHistories()
	if !h.mayAsk(1) || h.mayAsk(1) {
		t.Error("a DataNode is asked as often as one likes")
	}
	h.deserted[1] = true
	if h.Forget(fsm.NodeNum(1)); !h.mayAsk(1) || h.deserted[1] {
		t.Error("the number is taken for the one before")
	}
}
