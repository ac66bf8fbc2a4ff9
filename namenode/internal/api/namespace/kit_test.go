package namespace

import (
	"sync"
	"testing"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/api/webhooks"
)

// served is a namespace that is called over HTTP, with three DataNodes.
type served struct {
	*solo
	mu   sync.Mutex
	held map[dfs.NodeID]Holding // guarded by mu

	frozen sync.Map // from node ID to a channel that is closed when it responds again
}

func serve(t *testing.T) *served {
	t.Helper()
	s := &served{solo: newSolo(t), held: make(map[dfs.NodeID]Holding)}
	s.serveWith(t, func(*api.Request) {})
	s.Register("dn1", "dn2", "dn3")
	return s
}

// serveWith has change see all further requests first.
func (s *served) serveWith(t *testing.T, change func(*api.Request)) {
	t.Helper()
	namespace := New(Config{
		Backend: s.Backend, Guard: s.guard, Webhooks: webhooks.New(webhooks.Config{Backend: s.Backend, Guard: s.guard}),
		DataNodes: statOnly{stat: s.holds},
	})
	t.Cleanup(namespace.Close)
	endpoints := namespace.Endpoints()
	for i, endpoint := range endpoints {
		if endpoint.Serve == nil {
			continue
		}
		endpoints[i].Serve = func(c *api.Request) (api.Reply, error) {
			change(c)
			return endpoint.Serve(c)
		}
	}
	s.Serve(endpoints)
}

// statOnly is DataNodes that only say what they hold.
type statOnly struct {
	DataNodeClient
	stat func(fsm.Node, []dfs.ChunkID) (Holding, error)
}

func (s statOnly) Stat(node fsm.Node, ids []dfs.ChunkID) (Holding, error) { return s.stat(node, ids) }

// holds plays all DataNodes.
func (s *served) holds(node fsm.Node, _ []dfs.ChunkID) (Holding, error) {
	if thawed, ok := s.frozen.Load(node.ID); ok {
		<-thawed.(chan struct{})
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.held[node.ID], nil
}

// store has the DataNodes that it was given to hold a chunk, and says so.
func (s *served) store(chunk protocol.AllocatedChunk, data string) protocol.CommittedChunk {
	s.mu.Lock()
	defer s.mu.Unlock()
	stored := protocol.CommittedChunk{ID: chunk.ID, Size: int64(len(data)), CRC32C: dfs.ChecksumOf([]byte(data))}
	for _, target := range chunk.Targets {
		if s.held[target.ID] == nil {
			s.held[target.ID] = make(Holding)
		}
		s.held[target.ID][chunk.ID] = protocol.ChunkInfo{ID: chunk.ID, Size: stored.Size, CRC32C: stored.CRC32C}
		stored.Nodes = append(stored.Nodes, target.ID)
	}
	return stored
}

// freeze keeps a DataNode from responding until thaw is called.
func (s *served) freeze(id dfs.NodeID) (thaw func()) {
	thawed := make(chan struct{})
	s.frozen.Store(id, thawed)
	return func() { close(thawed) }
}
