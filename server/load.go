package server

import (
	"context"
	"fmt"
	"time"

	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/server/daemon"
)

// pendingLoad opens a NameNode in the background, since a large namespace takes minutes to load.
type pendingLoad struct {
	node   *namenode.NameNode
	ctx    context.Context
	cancel context.CancelFunc // ends the load
	first  bool               // the load has begun at the start of the server, not in a later round

	done chan struct{}
	err  error // of Open; set before done is closed
}

// beginLoad starts to open node. It calls end if the load stalls, and wake when the load has succeeded. A failure does
// not wake the main loop, because the next round may begin another load, which would then be retried without a pause.
func beginLoad(ctx context.Context, node *namenode.NameNode, end func(error), wake func()) *pendingLoad {
	l := &pendingLoad{node: node, done: make(chan struct{})}
	l.ctx, l.cancel = context.WithCancel(context.WithoutCancel(ctx))
	opened := make(chan error, 1)
	go func() { opened <- node.Open(l.ctx) }()
	go func() { // the voter waits for done
		select {
		case l.err = <-opened:
		case <-node.Failed():
			// A NameNode that hangs on its disk keeps its ports and its lock, so the whole process has to end.
			hanging := time.AfterFunc(2*daemon.StopTimeout, func() { end(fmt.Errorf("the NameNode: %w", node.Wait())) })
			l.err = <-opened
			hanging.Stop()
		}
		close(l.done)
		if l.err == nil {
			wake()
		}
	}()
	return l
}

func (l *pendingLoad) hasEnded() bool {
	select {
	case <-l.done:
		return true
	default:
		return false
	}
}
