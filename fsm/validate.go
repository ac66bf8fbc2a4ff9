package fsm

import (
	"errors"
	"fmt"

	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// validate makes sure of what the commands rely on: whatever refers to
// something finds it, every path up ends at the root or a hidden one, lists
// that are searched are sorted. A state without that is refused before it
// replaces a good one.
//
// Sums (references, digests) are not judged: if a bug made them wrong, they are
// equally wrong on every NameNode, and to refuse them would keep all of them
// from starting.
func (s *State) validate() error {
	for _, check := range []func() error{
		s.validateHeader, s.validateInodes, s.validateChunks, s.validateUploads, s.validatePools, s.validateNodes, s.validateReplicas, s.validateOrphans, s.validateGarbage,
	} {
		if err := check(); err != nil {
			return err
		}
	}
	return nil
}

func (s *State) validateHeader() error {
	if s.tree.NextID <= tree.Discarded || s.nextChunk == 0 || s.nextUpload == 0 || s.nextNode == 0 {
		return errors.New("a counter is missing")
	}
	if s.level < MinLevel || s.level == MinLevel && (s.generation > 0 || len(s.lost) > 0) {
		return fmt.Errorf("its level is %d", s.level)
	}
	if last := len(s.lost) - 1; last >= 0 && s.lost[last].End() > s.nextChunk {
		return errors.New("it speaks of lost chunks beyond the counter")
	}
	if s.clock < 0 || s.clock > maxClock {
		return fmt.Errorf("its clock says %d", s.clock)
	}
	if _, newest := s.requests.Span(); newest > s.applied {
		return fmt.Errorf("it remembers a request of log entry %d and ends at %d", newest, s.applied)
	}
	return nil
}

func (s *State) validateInodes() error {
	return s.tree.Validate(func(n *tree.Inode) error {
		for _, id := range n.Chunks() {
			if c, ok := s.chunks.Get(id); !ok || c.Refs == 0 {
				return fmt.Errorf("inode %d refers to chunk %s, which is not there", n.ID, id)
			}
		}
		return nil
	})
}

func (s *State) validateChunks() error {
	var fault error
	var replicas []NodeNum
	s.chunks.Scan(func(id dfs.ChunkID, c *chunk.Chunk) bool {
		replicas = c.AppendReplicas(replicas[:0])
		switch {
		case id >= s.nextChunk:
			fault = fmt.Errorf("chunk %s is beyond the counter", id)
		case !ascending(replicas):
			fault = fmt.Errorf("the replicas of chunk %s are not in order", id)
		case !ascending(c.Damaged()):
			fault = fmt.Errorf("the damaged replicas of chunk %s are not in order", id)
		default:
			fault = errors.Join(s.knowsNodes(replicas), s.knowsNodes(c.Damaged()))
		}
		return fault == nil
	})
	return fault
}

func ascending(nodes []NodeNum) bool {
	for i := range nodes {
		if i > 0 && nodes[i-1] >= nodes[i] {
			return false
		}
	}
	return true
}

func (s *State) knowsNodes(nodes []NodeNum) error {
	for _, num := range nodes {
		if _, ok := s.nodes.Get(num); !ok {
			return fmt.Errorf("it speaks of DataNode number %d, which is not there", num)
		}
	}
	return nil
}

func (s *State) validateUploads() error {
	var fault error
	s.uploads.Scan(func(id dfs.UploadID, u *upload) bool {
		fault = s.validateUpload(id, u)
		return fault == nil
	})
	return fault
}

func (s *State) validateUpload(id dfs.UploadID, u *upload) error {
	if id >= s.nextUpload {
		return fmt.Errorf("upload %s is beyond the counter", id)
	}
	if err := dfs.CheckName(u.name); err != nil {
		return fmt.Errorf("upload %s: %w", id, err)
	}
	for _, a := range u.allocated {
		// A target may have been forgotten meanwhile: it is not expected any more.
		if c, ok := s.chunks.Get(a.id); !ok || c.Upload != id {
			return fmt.Errorf("upload %s refers to chunk %s, which is not its own", id, a.id)
		}
	}
	for _, sealed := range u.sealed {
		if c, ok := s.chunks.Get(sealed); !ok || c.Upload != id && u.late.IsZero() || c.Refs == 0 {
			return fmt.Errorf("upload %s refers to chunk %s, which is not its own", id, sealed)
		}
	}
	return nil
}

func (s *State) validatePools() error {
	var fault error
	s.pools.Scan(func(id dfs.UploadID, p *pool) bool {
		_, taken := s.uploads.Get(id)
		end := p.first + dfs.ChunkID(p.reserved)
		switch {
		case id >= s.nextUpload:
			fault = fmt.Errorf("pool %s is beyond the counter", id)
		case taken:
			fault = fmt.Errorf("pool %s has the ID of an upload", id)
		case p.first == 0 || end < p.first || end > s.nextChunk:
			fault = fmt.Errorf("pool %s has chunks beyond the counter", id)
		case p.left < 1 || p.left > p.reserved:
			fault = fmt.Errorf("pool %s has %d chunks left of %d", id, p.left, p.reserved)
		}
		return fault == nil
	})
	if fault != nil || s.pools.Len() == 0 {
		return fault
	}
	s.chunks.Scan(func(id dfs.ChunkID, c *chunk.Chunk) bool {
		if c.Upload == 0 {
			return true
		}
		if p, ok := s.pools.Get(c.Upload); ok && (c.Refs > 0 || id < p.first || id-p.first >= dfs.ChunkID(p.reserved)) {
			fault = fmt.Errorf("chunk %s is not one that pool %s can have left", id, c.Upload)
		}
		return fault == nil
	})
	return fault
}

func (s *State) validateNodes() error {
	var fault error
	s.nodes.Scan(func(num NodeNum, n *node) bool {
		switch {
		case num == 0 || num >= s.nextNode || num >= maxNodes:
			fault = fmt.Errorf("DataNode number %d is not within the counter", num)
		case n.liveness > Down || n.service > Drained:
			fault = fmt.Errorf("DataNode number %d is in a state that is not known", num)
		case s.level < LevelOf(new(ForgetNode)) && (n.healed || n.forgotten):
			fault = fmt.Errorf("DataNode number %d is in a state that level %d does not know", num, s.level)
		case n.healed && (n.liveness != Down || n.forgotten), n.swept > 0 && !n.forgotten:
			fault = fmt.Errorf("DataNode number %d is healed or swept, and is not down or not forgotten", num)
		}
		return fault == nil
	})
	return fault
}

// validateReplicas judges the lists beside the chunks' own.
func (s *State) validateReplicas() error {
	var fault error
	s.unconfirmed.Scan(func(r replica) bool {
		if c, ok := s.chunks.Get(r.chunk); !ok || !c.HeldBy(r.node) {
			fault = fmt.Errorf("it waits for DataNode number %d to confirm chunk %s, of which that is no replica", r.node, r.chunk)
		}
		return fault == nil
	})
	return fault
}

func (s *State) validateOrphans() error {
	var fault error
	s.orphans.Scan(func(o orphan) bool {
		fault = s.knowsNodes([]NodeNum{o.node})
		if o.since > s.applied {
			fault = fmt.Errorf("chunk %s is an orphan since log entry %d and the snapshot ends at %d", o.chunk, o.since, s.applied)
		}
		return fault == nil
	})
	if fault != nil {
		return fault
	}
	s.unissued.Scan(func(id dfs.ChunkID, _ int) bool {
		if _, known := s.chunks.Get(id); known {
			fault = fmt.Errorf("chunk %s is said never to have been handed out", id)
		}
		return fault == nil
	})
	return fault
}

// validateGarbage makes sure that nothing which is in use is down to be deleted.
func (s *State) validateGarbage() error {
	var fault error
	s.garbage.Scan(func(id dfs.ChunkID, since uint64) bool {
		switch c, known := s.chunks.Get(id); {
		case !known || !s.unused(&c) || c.ReplicaCount() == 0:
			fault = fmt.Errorf("chunk %s is said to be garbage and is not", id)
		case since > s.applied:
			fault = fmt.Errorf("chunk %s is garbage since log entry %d and the snapshot ends at %d", id, since, s.applied)
		}
		return fault == nil
	})
	return fault
}
