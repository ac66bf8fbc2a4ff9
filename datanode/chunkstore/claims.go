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
	var timeout *time.Timer // made at the first wait, and shared by all further waits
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

// claimNew claims the chunks of those writes that are neither held nor claimed, and returns these writes. In the
// caller's slice it sets the other writes to nil. It never waits, so two batches cannot deadlock.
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
		c.claims[w.ID] = claim
		claimed = append(claimed, w)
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

// claimForRemoval claims the packed chunks among ids, removes them from the catalog, and groups them into one batch
// per volume. The first result is parallel to ids. Where it is nil, claimForRemoval stores the reason in errs.
func (c *catalog) claimForRemoval(ids []dfs.ChunkID, errs []error, set *volumeSet) (
	removals []*packedRemoval, batches map[uint8]*removalBatch) {
	removals = make([]*packedRemoval, len(ids))
	batches = make(map[uint8]*removalBatch)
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
		case busy:
			errs[i] = ErrAlone
			continue
		case !held:
			errs[i] = notHeld(id)
			continue
		case !e.Packed() || !volumes[e.Volume].Responds():
			errs[i] = ErrAlone
			continue
		}
		batch := batches[e.Volume]
		if batch == nil {
			batch = &removalBatch{volume: volumes[e.Volume], claim: make(chan struct{})}
			batches[e.Volume] = batch
		}
		c.claims[id] = batch.claim
		c.inventory.Remove(id)
		removals[i] = &packedRemoval{id: id, entry: e}
		batch.removals = append(batch.removals, removals[i])
	}
	return removals, batches
}

// releaseBatch releases the claims of a batch.
func (c *catalog) releaseBatch(batch *removalBatch) {
	c.mu.Lock()
	for _, r := range batch.removals {
		delete(c.claims, r.id)
	}
	c.mu.Unlock()
	close(batch.claim)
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
