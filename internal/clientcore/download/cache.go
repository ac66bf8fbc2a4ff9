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

// blockCache is an LRU cache of verified blocks of chunks. It needs no invalidation: a chunk never changes, and each
// open of a file asks the NameNode which chunks the file has. The nil blockCache keeps nothing.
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

// keyOf returns the key of the block that begins at byte at of the piece p.
func keyOf(p byterange.Range, at int) blockKey {
	return blockKey{p.ID, p.Size, p.CRC32C, p.From + int64(at)}
}

func newBlockCache(size int64) *blockCache {
	if size == 0 {
		return nil
	}
	c := &blockCache{free: size}
	onRemoval := func(_ blockKey, data []byte) { c.free += int64(cap(data)) + blockOverhead }
	// The LRU gets no limit on its entries, since put enforces one on bytes. NewLRU fails only for a limit below 1.
	c.blocks, _ = simplelru.NewLRU(math.MaxInt, onRemoval)
	return c
}

// get fills the buffer with a piece of whole blocks, and tells whether all of it was there.
func (c *blockCache) get(p byterange.Range, buffer []byte) bool {
	if c == nil {
		return false
	}
	for at := 0; at < len(buffer); at += dfs.BlockSize {
		c.mu.Lock()
		data, _ := c.blocks.Get(keyOf(p, at)) // nil on a miss
		c.mu.Unlock()
		copied := copy(buffer[at:], data)
		if copied != min(dfs.BlockSize, len(buffer)-at) {
			return false
		}
	}
	return true
}

// put stores copies of the blocks of a piece, whose bytes are in buffer.
func (c *blockCache) put(p byterange.Range, buffer []byte) {
	if c == nil {
		return
	}
	for at := 0; at < len(buffer); at += dfs.BlockSize {
		key := keyOf(p, at)
		data := bytes.Clone(buffer[at:min(at+dfs.BlockSize, len(buffer))])
		c.mu.Lock()
		c.blocks.Remove(key) // Add would replace an old entry without calling onRemoval
		c.blocks.Add(key, data)
		c.free -= int64(cap(data)) + blockOverhead
		for c.free < 0 {
			c.blocks.RemoveOldest() // raises c.free through onRemoval
		}
		c.mu.Unlock()
	}
}
