package cluster

import (
	"context"
)

// AskLoop returns when raft's main loop has taken a request and answered it, or
// when ctx ends, or when this node has left the group. Whether this node leads,
// follows or looks for votes, a loop that goes on answers at once, or, as a
// leader whom nobody hears, when it steps down.
func (g *Group) AskLoop(ctx context.Context) {
	responded := make(chan struct{})
	requested := g.spawn(func() {
		_ = g.raft.VerifyLeader().Error() // whatever it says, it was the loop that said it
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
