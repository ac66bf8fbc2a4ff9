package cluster

import (
	"context"
)

// AskLoop is a liveness check of raft's main loop. It returns when the loop has responded to a request, when ctx
// ends, or when this node has left the group. A working loop responds at once in any role, except that a leader
// which is cut off responds only when it steps down.
func (g *Group) AskLoop(ctx context.Context) {
	responded := make(chan struct{})
	requested := g.spawn(func() {
		_ = g.raft.VerifyLeader().Error() // even an error shows that the loop runs
		close(responded)
	})
	if !requested {
		return
	}
	select {
	case <-responded:
	case <-ctx.Done():
	case <-g.lost:
	}
}
