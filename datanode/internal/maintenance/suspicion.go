package maintenance

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	// suspicionQueue is how many suspected chunks may wait. Further chunks are left to the scrubber.
	suspicionQueue = 64

	// suspicionRest is how long a verified chunk is not verified again, and suspicionRate is how many chunks are
	// verified in that time at most. Any reader may report a chunk, and must not be able to keep the disk busy
	// that way.
	suspicionRest = 10 * time.Second
	suspicionRate = 64
)

// suspicions verifies the chunks that readers found bad, one after the other.
// Readers are not believed: they can be wrong or malicious, and what they read
// can have been damaged on the way. Only what this node finds itself counts.
type suspicions struct {
	store   *chunkstore.Store
	metrics *metrics
	log     hclog.Logger
	lane    *lane[dfs.ChunkID, dfs.ChunkID]

	mu       sync.Mutex
	verified map[dfs.ChunkID]time.Time // recently; guarded by mu
}

func newSuspicions(store *chunkstore.Store, metrics *metrics, log hclog.Logger) *suspicions {
	return &suspicions{
		store: store, metrics: metrics, log: log.Named("suspicions"),
		lane: newLane[dfs.ChunkID, dfs.ChunkID](suspicionQueue, 1), verified: make(map[dfs.ChunkID]time.Time),
	}
}

// run looks into suspicions until ctx ends.
func (s *suspicions) run(ctx context.Context) { s.lane.run(ctx, s.verify) }

// raise notes that a chunk should be verified. It does not wait.
func (s *suspicions) raise(id dfs.ChunkID) {
	if !s.mayVerify(id) {
		s.count("dropped")
		return
	}
	err := s.lane.enter(id, id) // the ID is both the key and the work item
	if errors.Is(err, errLaneFull) {
		s.count("dropped")
	}
}

// mayVerify tells whether a chunk may be verified now: it was not verified within suspicionRest, and fewer than
// suspicionRate other chunks were.
func (s *suspicions) mayVerify(id dfs.ChunkID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for other, at := range s.verified {
		if time.Since(at) >= suspicionRest {
			delete(s.verified, other)
		}
	}
	_, recently := s.verified[id]
	return !recently && len(s.verified) < suspicionRate
}

func (s *suspicions) verify(ctx context.Context, id dfs.ChunkID) {
	if ctx.Err() != nil {
		return // the node is being closed
	}
	if !s.mayVerify(id) { // the chunks before it in the queue may have used up suspicionRate
		s.count("dropped")
		return
	}
	switch err := s.store.Verify(id); dfs.CodeOf(err) {
	case "": // no error
		s.count("unfounded")
		s.log.Debug("a reader found a replica bad, and it is good", "chunk", id)
	case dfs.Corrupt: // quarantined and logged by the store
		s.count("damaged")
	case dfs.NotFound: // removed meanwhile
	default:
		s.count("unreadable")
		s.log.Error("a replica that a reader found bad could not be read", "chunk", id, "error", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.verified[id] = time.Now()
}

func (s *suspicions) count(result string) { s.metrics.suspicions.WithLabelValues(result).Inc() }
