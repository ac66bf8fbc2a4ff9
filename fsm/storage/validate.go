package storage

import (
	"errors"
	"fmt"
	"slices"

	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/fsm/fleet"
	"github.com/dfs-go/dfs-go/fsm/internal/upload"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// FindGarbage enters into Garbage the unused chunks that an older snapshot does not mark as such.
func (l *ChunkMap) FindGarbage(now Moment) {
	l.Chunks.Scan(func(id dfs.ChunkID, c *chunk.Chunk) bool {
		if c.Refs == 0 && c.ReplicaCount() > 0 {
			l.settle(now, id, c)
		}
		return true
	})
}

// Recount computes the counters that a snapshot does not store, after the chunk map was read from one.
func (l *ChunkMap) Recount() {
	l.Open.Promised, l.Open.Pooled, l.Open.Sealed = 0, 0, 0
	l.Open.Uploads.Scan(func(_ dfs.UploadID, u *upload.Upload) bool {
		u.Promised = 0 // it may be changed in place, because no copy of the table exists yet
		for _, a := range u.Allocated {
			if c, ok := l.Chunks.Get(a.ID); ok && c.ReplicaCount() == 0 {
				u.Promised++
			}
		}
		l.Open.Promised += u.Promised
		l.Open.Sealed += len(u.Sealed) + len(u.Claimed)
		return true
	})
	l.Open.Pools.Scan(func(_ dfs.UploadID, p *upload.Pool) bool {
		l.Open.Pooled += p.Left
		return true
	})
	l.Nodes.Rows.Scan(func(_ chunk.NodeNum, n *fleet.Row) bool {
		n.Orphans = 0
		return true
	})
	l.Orphans.Scan(func(o OrphanReplica) bool {
		if n, ok := l.Nodes.Rows.Get(o.Node); ok {
			n.Orphans++
		}
		return true
	})
}

// Validate checks a chunk map that was read from a snapshot: every reference within it has a target, the lists of
// replicas are sorted, and no log index is later than now.
func (l *ChunkMap) Validate(now Moment) error {
	for _, check := range []func() error{
		l.validateChunks, l.validateUploads, l.validatePools,
		func() error { return l.Nodes.Validate(now.Bounded) },
		l.validateReplicas,
		func() error { return l.validateOrphans(now) },
		func() error { return l.validateGarbage(now) },
	} {
		if err := check(); err != nil {
			return err
		}
	}
	return nil
}

func (l *ChunkMap) validateChunks() error {
	var fault error
	var replicas []chunk.NodeNum
	l.Chunks.Scan(func(id dfs.ChunkID, c *chunk.Chunk) bool {
		replicas = c.AppendReplicas(replicas[:0])
		examined := c.Content() != dfs.Content{} // it is compressed or has a digest
		switch {
		case id >= l.NextChunk:
			fault = fmt.Errorf("chunk %s is beyond the counter", id)
		case examined && c.Content().Length < max(c.Size, 1):
			fault = fmt.Errorf("chunk %s is longer than its content", id)
		case !ascending(replicas):
			fault = fmt.Errorf("the replicas of chunk %s are not in order", id)
		case !ascending(c.Damaged()):
			fault = fmt.Errorf("the damaged replicas of chunk %s are not in order", id)
		default:
			fault = errors.Join(l.Nodes.Knows(replicas), l.Nodes.Knows(c.Damaged()))
		}
		return fault == nil
	})
	return fault
}

func ascending(nodes []chunk.NodeNum) bool {
	for i := range nodes {
		if i > 0 && nodes[i-1] >= nodes[i] {
			return false
		}
	}
	return true
}

func (l *ChunkMap) validateUploads() error {
	var fault error
	l.Open.Uploads.Scan(func(id dfs.UploadID, u *upload.Upload) bool {
		fault = l.validateUpload(id, u)
		return fault == nil
	})
	return fault
}

func (l *ChunkMap) validateUpload(id dfs.UploadID, u *upload.Upload) error {
	if id >= l.Open.Next {
		return fmt.Errorf("upload %s is beyond the counter", id)
	}
	if err := dfs.CheckName(u.Name); err != nil {
		return fmt.Errorf("upload %s: %w", id, err)
	}
	for _, a := range u.Allocated {
		// a.Targets is not checked, because those DataNodes may have been forgotten since the allocation.
		if c, ok := l.Chunks.Get(a.ID); !ok || c.Upload != id {
			return fmt.Errorf("upload %s refers to chunk %s, which is not its own", id, a.ID)
		}
	}
	for _, sealed := range slices.Concat(u.Sealed, u.Claimed) {
		c, known := l.Chunks.Get(sealed)
		mayHold := c.Upload == id || mayShareChunks(u)
		if !known || c.Refs == 0 || !mayHold {
			return fmt.Errorf("upload %s refers to chunk %s, which is not its own", id, sealed)
		}
	}
	return nil
}

func (l *ChunkMap) validatePools() error {
	var fault error
	l.Open.Pools.Scan(func(id dfs.UploadID, p *upload.Pool) bool {
		_, taken := l.Open.Uploads.Get(id)
		end := p.First + dfs.ChunkID(p.Reserved)
		overflows := end < p.First
		switch {
		case id >= l.Open.Next:
			fault = fmt.Errorf("pool %s is beyond the counter", id)
		case taken:
			fault = fmt.Errorf("pool %s has the ID of an upload", id)
		case p.First == 0 || overflows || end > l.NextChunk:
			fault = fmt.Errorf("pool %s has chunks beyond the counter", id)
		case p.Left < 1 || p.Left > p.Reserved:
			fault = fmt.Errorf("pool %s has %d chunks left of %d", id, p.Left, p.Reserved)
		}
		return fault == nil
	})
	if fault != nil || l.Open.Pools.Len() == 0 {
		return fault
	}
	return l.validatePooledChunks()
}

// validatePooledChunks makes sure that each chunk still in a pool lies in that pool's range and has no reference.
func (l *ChunkMap) validatePooledChunks() error {
	var fault error
	l.Chunks.Scan(func(id dfs.ChunkID, c *chunk.Chunk) bool {
		if c.Upload == 0 {
			return true
		}
		p, pooled := l.Open.Pools.Get(c.Upload)
		if !pooled {
			return true
		}
		inRange := id >= p.First && id-p.First < dfs.ChunkID(p.Reserved)
		if !inRange || c.Refs > 0 {
			fault = fmt.Errorf("chunk %s is not one that pool %s can have left", id, c.Upload)
		}
		return fault == nil
	})
	return fault
}

// validateReplicas makes sure that each unconfirmed replica is also a replica of its chunk.
func (l *ChunkMap) validateReplicas() error {
	var fault error
	l.Unconfirmed.Scan(func(r Replica) bool {
		if c, ok := l.Chunks.Get(r.Chunk); !ok || !c.HeldBy(r.Node) {
			fault = fmt.Errorf("it waits for DataNode number %d to confirm chunk %s, of which that is no replica", r.Node, r.Chunk)
		}
		return fault == nil
	})
	return fault
}

func (l *ChunkMap) validateOrphans(now Moment) error {
	var fault error
	l.Orphans.Scan(func(o OrphanReplica) bool {
		fault = l.Nodes.Knows([]chunk.NodeNum{o.Node})
		if o.Since > now.Index {
			fault = fmt.Errorf("chunk %s is an orphan since log entry %d and the snapshot ends at %d", o.Chunk, o.Since, now.Index)
		}
		return fault == nil
	})
	if fault != nil {
		return fault
	}
	l.Unissued.Scan(func(id dfs.ChunkID, _ int) bool {
		if _, known := l.Chunks.Get(id); known {
			fault = fmt.Errorf("chunk %s is said never to have been handed out", id)
		}
		return fault == nil
	})
	return fault
}

// validateGarbage makes sure that each chunk listed as garbage is unused and still stored, because it will be deleted.
func (l *ChunkMap) validateGarbage(now Moment) error {
	var fault error
	l.Garbage.Scan(func(id dfs.ChunkID, since uint64) bool {
		c, known := l.Chunks.Get(id)
		switch {
		case !known || !l.Open.Unused(&c) || c.ReplicaCount() == 0:
			fault = fmt.Errorf("chunk %s is said to be garbage and is not", id)
		case since > now.Index:
			fault = fmt.Errorf("chunk %s is garbage since log entry %d and the snapshot ends at %d", id, since, now.Index)
		}
		return fault == nil
	})
	return fault
}
