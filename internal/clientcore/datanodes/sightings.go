package datanodes

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

const (
	sightingPause   = 5 * time.Second // between two reports of a DataNode
	sightingTimeout = 2 * time.Second // of a report
	maxSightings    = protocol.MaxUnreachable
)

// sightings reports to the NameNodes, in the background, the DataNodes that this client cannot reach, so that the
// NameNodes probe them. A lost report does no harm.
type sightings struct {
	names  *leader.Caller
	log    hclog.Logger
	ctx    context.Context // ends with close
	cancel context.CancelFunc

	mu         sync.Mutex
	reportedAt map[dfs.NodeID]time.Time // guarded by mu
	closed     bool                     // guarded by mu
	reporting  sync.WaitGroup
}

func newSightings(names *leader.Caller, log hclog.Logger) *sightings {
	s := &sightings{names: names, log: log, reportedAt: make(map[dfs.NodeID]time.Time)}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

// report reports a DataNode that could not be reached, unless that was done lately. If ctx, the context of the failed
// request, has ended, the failure is not the DataNode's and is not reported. It does not wait.
func (s *sightings) report(ctx context.Context, id dfs.NodeID) {
	if s == nil || ctx.Err() != nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if s.closed || now.Sub(s.reportedAt[id]) < sightingPause {
		return
	}
	for known, at := range s.reportedAt {
		if now.Sub(at) >= sightingPause {
			delete(s.reportedAt, known)
		}
	}
	if len(s.reportedAt) >= maxSightings {
		return
	}
	s.reportedAt[id] = now
	s.reporting.Go(func() {
		ctx, cancel := context.WithTimeout(s.ctx, sightingTimeout)
		defer cancel()
		err := s.names.Do(ctx, protocol.ReportUnreachable, leader.Request{Body: protocol.UnreachableRequest{IDs: []dfs.NodeID{id}}})
		if err != nil {
			s.log.Debug("the NameNodes could not be told of a DataNode that cannot be reached", "node", id, "error", err)
		}
	})
}

// close cancels the reports under way, and waits until they have ended.
func (s *sightings) close() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.cancel()
	s.reporting.Wait()
}
