package fsm

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/fsm/event"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	// counterJump is how far the counters jump at least when a history is given up:
	// further than it can have come with IDs that this state does not know of.
	counterJump = 1 << 32
	// generationBits is how many bits of the ID of a chunk or an upload count
	// within a generation, which is a time in milliseconds: nobody gives out as
	// many in one. So a history begins above all that an earlier one has given
	// out, also when both were begun from the same copy.
	generationBits = 22
	// eventShift keeps the indexes of events below 2^53, for readers of JSON that have only floats.
	eventShift = 12
)

// afterJump is where a counter of chunks or uploads goes on in a generation.
func afterJump(counter, generation uint64) uint64 {
	next := counter + counterJump
	if generation < 1<<(63-generationBits) { // no time otherwise
		next = max(next, generation<<generationBits)
	}
	return next
}

// Generation tells the histories of a cluster apart: 0 at first, and higher each
// time it is brought back from a copy or from what one NameNode has. Whatever is
// fenced by terms is fenced by the generation before them.
func (s *State) Generation() uint64 { return s.generation }

// Renewal says how a state is to be continued by one NameNode.
type Renewal struct {
	Generation uint64 // at least; the state's own is always exceeded
	Member     Member // the one NameNode
}

// Renew makes s, which came from a copy or from a NameNode that survived alone,
// the beginning of a new history. What was acknowledged after the moment of s is
// lost; what DataNodes hold of it must not be taken for rubbish, nor its IDs be
// given out again. So all counters jump, the IDs between are remembered as lost,
// and so are the chunks of uploads and pools that were open: they may have become
// files. Other members are removed: they can only join as new. DataNodes are
// suspect until they report, and are asked for their inventory.
func (s *State) Renew(r Renewal) {
	s.raiseLevel(MaxLevel, FirstVersionOf(MaxLevel))
	s.generation = max(s.generation+1, r.Generation)
	lost := s.closeUploads()
	next := dfs.ChunkID(afterJump(uint64(s.nextChunk), s.generation))
	lost = append(lost, chunk.Range{First: s.nextChunk, Count: uint64(next - s.nextChunk)})
	s.nextChunk = next
	s.nextUpload = dfs.UploadID(afterJump(uint64(s.nextUpload), s.generation))
	s.tree.NextID += counterJump
	s.lost = chunk.Merged(append(lost, s.lost...))
	if s.policy.InUse() != "" {
		s.policy = s.policy.Advance(s.generation) // beyond all tickets of the lost history
	}
	s.events = event.Feed{Forgotten: afterJump(s.events.Last(), s.generation>>eventShift)} // every watcher is too late
	s.renewNodes()
	s.members.Renew(r.Member)
}

// closeUploads takes all open uploads and pools, and their chunks, out of the
// state, and returns the IDs of the chunks. What nodes hold of them are orphans
// of a lost history from then on.
func (s *State) closeUploads() (lost []chunk.Range) {
	for _, u := range s.uploads.Scan {
		s.unseal(new(*u)) // it may have adopted chunks of others
	}
	var ids []dfs.ChunkID
	s.chunks.Scan(func(id dfs.ChunkID, c *chunk.Chunk) bool {
		_, upload := s.uploads.Get(c.Upload)
		_, pool := s.pools.Get(c.Upload)
		if upload || pool {
			ids = append(ids, id)
		}
		return true
	})
	for _, id := range ids {
		lost = chunk.AppendID(lost, id)
	}
	s.lost = chunk.Merged(append(slices.Clone(lost), s.lost...)) // what becomes an orphan now is one of these
	for _, id := range ids {
		s.makeOrphan(id)
	}
	s.uploads.Clear()
	s.pools.Clear()
	s.promised, s.pooled = 0, 0
	return lost
}

// makeOrphan takes a chunk out of the table. The nodes that have reported it go
// on holding it, as an orphan.
func (s *State) makeOrphan(id dfs.ChunkID) {
	c, _ := s.chunks.Get(id)
	s.chunks.Delete(id)
	s.garbage.Delete(id)
	for _, num := range c.Replicas() {
		if _, waiting := s.unconfirmed.Delete(replica{node: num, chunk: id}); waiting {
			continue // it is not among what the node reported
		}
		s.orphans.Set(orphan{num, id, s.applied})
		if n, ok := s.nodes.Get(num); ok {
			more := *n
			more.orphans++
			s.nodes.Set(num, &more)
		}
		s.countUnissued(id)
	}
}

func (s *State) renewNodes() {
	var rows []node
	s.nodes.Scan(func(_ NodeNum, n *node) bool {
		rows = append(rows, *n)
		return true
	})
	for i := range rows {
		n := &rows[i]
		n.inventoried, n.healed, n.seq = false, false, 0
		n.lastHeartbeat = s.clock
		if !n.forgotten {
			n.liveness = Suspect
		}
		s.nodes.Set(n.num, n)
	}
}
