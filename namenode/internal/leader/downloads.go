package leader

import (
	"hash/maphash"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file remembers, in the memory of a leader, which chunks it has located for readers.
// That lets a download finish even if its file is replaced: its chunks are held back from garbage
// collection, and its reader gets new access tokens for them.

const (
	// DownloadPeriod is for how long a download is remembered at least. It is forgotten after twice that.
	DownloadPeriod = time.Hour

	// readAtOnce is the size in bytes up to which a client fetches a file with its first read.
	readAtOnce = 4 * dfs.BlockSize
	// maxReaderBlocks bounds the memory for the readers of one period to about 10 MB. Further
	// downloads keep their chunks, but end when their access tokens expire.
	maxReaderBlocks = 1 << 18
)

// Downloader is who has asked for a file, and at which path.
type Downloader struct {
	Key  dfs.KeyID
	Path string
}

// Downloads is the downloads of the current period and of the one before. It is safe for concurrent use.
type Downloads struct {
	seed      maphash.Seed
	created   time.Time
	inherited dfs.ChunkID // the chunks below this ID are older than this leader; see newDownloads

	mu                sync.Mutex // guards the rest
	period            int64      // the number of the current one, from 0 on
	current, previous located
}

// located is the chunks that were located in one period, as a bitmap for each block of 64 IDs. The
// IDs of a file mostly follow each other.
type located struct {
	chunks  map[dfs.ChunkID]uint64 // by block: the chunks that were located for anybody
	readers map[readerBlock]uint64 // the same for each reader, of large files only
}

type readerBlock struct {
	reader uint64 // the hash of a Downloader
	block  dfs.ChunkID
}

func newLocated() located {
	return located{chunks: make(map[dfs.ChunkID]uint64), readers: make(map[readerBlock]uint64)}
}

// bitOf returns the block of 64 IDs that a chunk lies in, and its bit there.
func bitOf(id dfs.ChunkID) (block dfs.ChunkID, bit uint64) { return id / 64, 1 << (id % 64) }

// newDownloads returns the table of a new leader. For one DownloadPeriod, every chunk below nextChunk counts
// as being downloaded, because an earlier leader may have located it.
func newDownloads(nextChunk dfs.ChunkID) *Downloads {
	return &Downloads{seed: maphash.MakeSeed(), created: time.Now(), inherited: nextChunk, current: newLocated()}
}

// advance forgets the periods that are over. The caller holds mu.
func (t *Downloads) advance() {
	now := int64(time.Since(t.created) / DownloadPeriod)
	for ; t.period < now; t.period++ {
		t.previous = t.current
		t.current = newLocated()
	}
}

// Record notes that the chunks of a file, or of a part of it, were located for the reader with this access key.
func (t *Downloads) Record(key dfs.KeyID, file *fsm.File) {
	if file.Size <= readAtOnce { // its download is over at once
		return
	}
	reader := maphash.Comparable(t.seed, Downloader{key, file.Path})
	mayOutlastTokens := file.Size > dfs.DefaultChunkSize
	t.mu.Lock()
	defer t.mu.Unlock()
	t.advance()
	for i := range file.Contents {
		block, bit := bitOf(file.Contents[i].ID)
		t.current.chunks[block] |= bit
		if mayOutlastTokens && len(t.current.readers) < maxReaderBlocks {
			t.current.readers[readerBlock{reader, block}] |= bit
		}
	}
}

// MayNeed tells whether any download may still need a chunk.
func (t *Downloads) MayNeed(id dfs.ChunkID) bool {
	block, bit := bitOf(id)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.advance()
	if t.period == 0 && id < t.inherited {
		return true
	}
	return (t.current.chunks[block]|t.previous.chunks[block])&bit != 0
}

// WasLocatedFor tells whether this leader has located a chunk for a reader.
func (t *Downloads) WasLocatedFor(reader Downloader, id dfs.ChunkID) bool {
	block, bit := bitOf(id)
	at := readerBlock{maphash.Comparable(t.seed, reader), block}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.advance()
	return (t.current.readers[at]|t.previous.readers[at])&bit != 0
}
