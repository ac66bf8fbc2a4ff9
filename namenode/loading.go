package namenode

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/diag/watchdog"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

const (
	// briefLoad is how long requests wait for the load to end. After that they are told of its progress.
	briefLoad = time.Second
	// loadLogPause is the time between two lines of the log about a load.
	loadLogPause = 10 * time.Second
	// loadStandstill is how long a load may make no progress before the NameNode fails. The Raft log
	// is read without any sign of progress, so a shorter time could end a start on a slow disk.
	loadStandstill = 10 * time.Minute
)

// loading is the outermost HTTP handler of a NameNode. Until the snapshot and the log are read, it tells callers the
// progress, so that they neither wait for the NameNode nor take it for dead. Afterwards it passes all requests on.
type loading struct {
	*self
	steps func() uint64 // grows while the load makes progress

	read, size atomic.Int64  // bytes of the snapshot; 0 until its checksum is verified
	stalled    atomic.Bool   // no progress for loadStandstill
	slow       chan struct{} // closed after briefLoad

	handler http.Handler  // of the open NameNode; set before done is closed
	done    chan struct{} // closed by finish
}

func newLoading(n *self, steps func() uint64) *loading {
	return &loading{self: n, steps: steps, slow: make(chan struct{}), done: make(chan struct{})}
}

// record stores the progress of the load. If ctx has ended it returns the error, which aborts the load. A load that
// takes less than briefLoad is never aborted.
func (l *loading) record(ctx context.Context, read, size int64) error {
	l.read.Store(read)
	l.size.Store(size)
	select {
	case <-l.slow:
		return ctx.Err()
	default:
		return nil
	}
}

// finish hands all requests to the handler from now on.
func (l *loading) finish(handler http.Handler) {
	l.handler = handler
	close(l.done)
}

// describe completes a sentence about this NameNode.
func (l *loading) describe() string {
	read, size := l.read.Load(), l.size.Load()
	switch {
	case size == 0:
		return "is loading its namespace: it checks its snapshot and its log"
	case read < size:
		return fmt.Sprintf("is loading its namespace: %d%% of %s", 100*read/size, health.Size(size))
	}
	return fmt.Sprintf("is loading its namespace: it has read %s, and validates it", health.Size(size))
}

// watch fails the NameNode when the load makes no progress. It returns when ctx ends.
func (l *loading) watch(ctx context.Context) {
	work := watchdog.Work{Name: "loading the namespace", Limit: loadStandstill, Look: func() (uint64, bool) { return l.steps(), true }}
	watchdog.NewWatch(work).Run(ctx, func(stall error) {
		if stall != nil {
			l.stalled.Store(true)
			l.member.Fatal(dfs.Errorf(dfs.Internal, "this NameNode is stalled (%w); check the disk of %s", stall, l.config.MetaDir))
		}
	})
}

// log marks the load as slow after briefLoad, and from then on logs its progress until ctx ends.
func (l *loading) log(ctx context.Context) {
	if dfs.Sleep(ctx, briefLoad) != nil {
		return
	}
	close(l.slow)
	for {
		l.logger.Info("this NameNode " + l.describe())
		if dfs.Sleep(ctx, loadLogPause) != nil {
			return
		}
	}
}

// ServeHTTP waits until the load has ended or turned out slow. It then passes the request to the open NameNode, or
// reports the progress. Only a request for the identity always waits for the end.
func (l *loading) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	slow := l.slow
	if r.URL.Path == protocol.Identity.Pattern {
		slow = nil // the caller would take a rejection to mean that another process has this address
	}
	select {
	case <-l.done:
	case <-slow:
	case <-r.Context().Done():
		panic(http.ErrAbortHandler) // a plain return would send status 200
	}
	// If both channels are closed, the select above picks either. The end of the load must win.
	select {
	case <-l.done:
		l.handler.ServeHTTP(w, r)
	default:
		l.respond(w, r)
	}
}

// respond serves a request during the load. It cannot know who asks, because the keys are not loaded yet. So it tells
// only the progress, the time, the version and the count of starts.
func (l *loading) respond(w http.ResponseWriter, r *http.Request) {
	w.Header().Set(protocol.HeaderNodeID, string(l.config.ID))
	w.Header().Set(protocol.HeaderAppliedIndex, "0")
	if id := l.member.ClusterID(); id != "" {
		w.Header().Set(protocol.HeaderClusterID, string(id))
	}
	var body any
	switch {
	case l.stalled.Load():
		protocol.WriteError(w, dfs.Errorf(dfs.NotLeader, "NameNode %s has stalled while it loaded its namespace", l.config.ID))
		return
	case r.URL.Path == protocol.Health.Pattern:
		body = protocol.BareHealth(true)
	case r.URL.Path == protocol.MemberStatus.Pattern:
		own := health.NameNode{Loading: true, Incarnation: l.member.Incarnation.Count, Problem: "it " + l.describe(), Version: dfs.Version, Level: fsm.MaxLevel}
		body = protocol.MemberStatusReply{NameNode: own, Time: l.config.Now()}
	default:
		protocol.WriteError(w, dfs.Errorf(dfs.NotLeader, "NameNode %s %s", l.config.ID, l.describe()))
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(body) // it fails only when the caller has left
}
