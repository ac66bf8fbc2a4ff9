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
	names *leader.Caller
	log   hclog.Logger
	ctx   context.Context // ends with close
	end   context.CancelFunc

	mu      sync.Mutex
	told    map[dfs.NodeID]time.Time // guarded by mu
	closed  bool                     // guarded by mu
	telling sync.WaitGroup
}

func newSightings(names *leader.Caller, log hclog.Logger) *sightings {
	s := &sightings{names: names, log: log, told: make(map[dfs.NodeID]time.Time)}
	s.ctx, s.end = context.WithCancel(context.Background())
	return s
}

// missed reports a DataNode that could not be reached, unless that was done
// lately, or the caller has given up itself. It does not wait.
func (s *sightings) missed(ctx context.Context, id dfs.NodeID) {
	if s == nil || ctx.Err() != nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if s.closed || now.Sub(s.told[id]) < sightingPause {
		return
	}
	for known, at := range s.told {
		if now.Sub(at) >= sightingPause {
			delete(s.told, known)
		}
	}
	if len(s.told) >= maxSightings {
		return
	}
	s.told[id] = now
	s.telling.Go(func() {
		ctx, cancel := context.WithTimeout(s.ctx, sightingTimeout)
		defer cancel()
		err := s.names.Do(ctx, protocol.ReportUnreachable, leader.Request{Body: protocol.UnreachableRequest{IDs: []dfs.NodeID{id}}})
		if err != nil {
			s.log.Debug("the NameNodes could not be told of a DataNode that cannot be reached", "node", id, "error", err)
		}
	})
}

// close gives up what is being told.
func (s *sightings) close() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.end()
	s.telling.Wait()
}
