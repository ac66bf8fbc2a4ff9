package download

import (
	"bytes"
	"math"
	"sync"

	"github.com/hashicorp/golang-lru/v2/simplelru"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol/byterange"
)

// blockOverhead is about how many bytes the cache takes for a block, besides its data.
const blockOverhead = 256

// blockCache keeps verified blocks, and drops those that were used longest ago. A chunk never
// changes, and which chunks a file has is asked each time it is opened, so the cache is never
// wrong. The nil blockCache keeps nothing.
type blockCache struct {
	mu     sync.Mutex
	free   int64                                // bytes; guarded by mu
	blocks simplelru.LRUCache[blockKey, []byte] // guarded by mu; the bytes never change
}

// blockKey has the size and the checksum too: a client may outlive a rollback of the cluster, which
// gives chunk IDs out again.
type blockKey struct {
	chunk  dfs.ChunkID
	size   int64
	crc32c dfs.Checksum
	offset int64
}

func keyOf(p byterange.Range, at int) blockKey {
	return blockKey{p.ID, p.Size, p.CRC32C, p.From + int64(at)}
}

func newBlockCache(size int64) *blockCache {
	if size == 0 {
		return nil
	}
	c := &blockCache{free: size}
	// It fails only for a count below 1. The bound here is in bytes.
	c.blocks, _ = simplelru.NewLRU(math.MaxInt, func(_ blockKey, data []byte) { c.free += int64(cap(data)) + blockOverhead })
	return c
}

// get fills the buffer with a piece of whole blocks, and tells whether all of it was there.
func (c *blockCache) get(p byterange.Range, buffer []byte) bool {
	for at := 0; c != nil && at < len(buffer); at += dfs.BlockSize {
		c.mu.Lock()
		data, _ := c.blocks.Get(keyOf(p, at))
		c.mu.Unlock()
		if copy(buffer[at:], data) != min(dfs.BlockSize, len(buffer)-at) {
			return false
		}
	}
	return c != nil
}

func (c *blockCache) put(p byterange.Range, buffer []byte) {
	for at := 0; c != nil && at < len(buffer); at += dfs.BlockSize {
		key, data := keyOf(p, at), bytes.Clone(buffer[at:min(at+dfs.BlockSize, len(buffer))])
		c.mu.Lock()
		c.blocks.Remove(key)
		c.blocks.Add(key, data)
		for c.free -= int64(cap(data)) + blockOverhead; c.free < 0; {
			c.blocks.RemoveOldest()
		}
		c.mu.Unlock()
	}
}
