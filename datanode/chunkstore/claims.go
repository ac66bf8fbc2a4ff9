package chunkstore

import (
	"context"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/internal/segment"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// claim takes the lock on one chunk ID, which every put, move and removal holds. Calling release more than once
// is harmless. Claim fails with Unavailable if another goroutine keeps the lock for disk.WriteTimeout.
func (c *catalog) claim(id dfs.ChunkID) (release func(), err error) {
	mine := make(chan struct{})
	var timeout *time.Timer
	for {
		c.mu.Lock()
		other, busy := c.claims[id]
		if !busy {
			c.claims[id] = mine
		}
		c.mu.Unlock()
		if !busy {
			break
		}
		if timeout == nil {
			timeout = time.NewTimer(disk.WriteTimeout)
			defer timeout.Stop()
		}
		select {
		case <-other:
		case <-timeout.C:
			return nil, disk.Unanswered(id)
		}
	}
	return sync.OnceFunc(func() {
		c.mu.Lock()
		delete(c.claims, id)
		c.mu.Unlock()
		close(mine)
	}), nil
}

// claimNew claims the chunks that are neither held nor being changed, and sets the others to
// nil. It waits for nobody, so two batches never wait for each other.
func (c *catalog) claimNew(writes []*segment.Write) (claimed []*segment.Write, release func()) {
	claim := make(chan struct{})
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, w := range writes {
		if w == nil {
			continue
		}
		if _, held := c.inventory.Get(w.ID); held || c.claims[w.ID] != nil {
			writes[i] = nil
			continue
		}
		c.claims[w.ID], claimed = claim, append(claimed, w)
	}
	return claimed, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		for _, w := range claimed {
			delete(c.claims, w.ID)
		}
		close(claim)
	}
}

// takeOut claims the packed chunks among ids, removes them from the catalog, and groups them into one batch per
// volume. The first result is parallel to ids. Where it is nil, errs says why the chunk was not taken.
func (c *catalog) takeOut(ids []dfs.ChunkID, errs []error, set *volumeSet) ([]*leaving, map[uint8]*removalBatch) {
	removals, batches := make([]*leaving, len(ids)), make(map[uint8]*removalBatch)
	c.mu.Lock()
	defer c.mu.Unlock()
	volumes := set.volumes() // under the lock, so that it has the volume of every entry
	for i, id := range ids {
		e, held := c.inventory.Get(id)
		_, busy := c.claims[id]
		switch {
		case c.unready != nil:
			errs[i] = c.unready
			continue
		case busy, held && (!e.Packed() || !volumes[e.Volume].Responds()): // Remove must handle these
			errs[i] = ErrAlone
			continue
		case !held:
			errs[i] = notHeld(id)
			continue
		}
		batch := batches[e.Volume]
		if batch == nil {
			batch = &removalBatch{volume: volumes[e.Volume], claim: make(chan struct{})}
			batches[e.Volume] = batch
		}
		c.claims[id] = batch.claim
		c.inventory.Remove(id)
		removals[i] = &leaving{id: id, entry: e}
		batch.removals = append(batch.removals, removals[i])
	}
	return removals, batches
}

// letGo releases the claims of a batch.
func (c *catalog) letGo(p *removalBatch) {
	c.mu.Lock()
	for _, r := range p.removals {
		delete(c.claims, r.id)
	}
	c.mu.Unlock()
	close(p.claim)
}

// AwaitStat is Stat, but first waits until a running put or removal of the chunk has ended, or ctx has.
func (c *catalog) AwaitStat(ctx context.Context, id dfs.ChunkID) (Info, bool) {
	c.mu.Lock()
	claim := c.claims[id]
	c.mu.Unlock()
	if claim != nil {
		select {
		case <-claim:
		case <-ctx.Done():
		}
	}
	return c.Stat(id)
}
