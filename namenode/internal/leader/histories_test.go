package leader

import (
	"testing"

	"github.com/dfs-go/dfs-go/fsm"
)

// TestNumbersBeginAnew: what the last bearer of a number has said does not count for the
// next.
func TestNumbersBeginAnew(t *testing.T) {
	h := newHistories()
	if !h.MayAsk(1) || h.MayAsk(1) {
		t.Error("a DataNode is asked as often as one likes")
	}
	h.deserted[1] = true
	if h.forget(fsm.NodeNum(1)); !h.MayAsk(1) || h.deserted[1] {
		t.Error("the number is taken for the one before")
	}
}
