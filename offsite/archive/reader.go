package archive

import (
	"bytes"
	"context"
	"errors"
	"io"
	"sync"

	"filippo.io/age"

	"github.com/dfs-go/dfs-go/internal/iolock"
	"github.com/dfs-go/dfs-go/internal/lru"
)

const (
	// Small frames are read in blocks, since their neighbors are mostly wanted next.
	blockBytes   = 1 << 20
	smallFrame   = 256 << 10
	cachedBlocks = 64
	cachedBlobs  = 8  // decoded blobs, for ranges that use only a part of one
	cachedEnds   = 64 // encrypted packs; see Reader.ends

	// An object that age has encrypted is a header, followed by pieces of ageChunk bytes that each have a tag.
	ageChunk     = 64 << 10
	ageStored    = ageChunk + 16 // with its tag
	maxAgeHeader = 8 << 10
)

// cache is an LRU cache in which concurrent callers share one load of a value. It holds a function for each key,
// which loads on its first call and then repeats the result, even an error.
type cache[K comparable, V any] struct {
	lru.Cache[K, func() (V, error)]
}

func newCache[K comparable, V any](size int) cache[K, V] {
	return cache[K, V]{lru.New[K, func() (V, error)](size, nil)}
}

func (c cache[K, V]) get(key K, load func() (V, error)) (V, error) {
	if cached, ok := c.Get(key); ok {
		return cached()
	}
	once := sync.OnceValues(load)
	// Other callers wait on this lock instead of the sync.Mutex inside once, which would stop the virtual clock of a
	// test during the load (see iolock).
	var loading iolock.Mutex
	loadOnce := func() (V, error) {
		loading.Lock()
		defer loading.Unlock()
		return once()
	}
	if cached, ok, _ := c.PeekOrAdd(key, loadOnce); ok { // another caller was faster
		return cached()
	}
	return loadOnce()
}

// block identifies blockBytes of a decrypted pack, from the offset number*blockBytes on.
type block struct {
	pack   Hash
	number int64
}

// Reader reads ranges of files from packs. It is safe for concurrent use.
type Reader struct {
	archive *Archive
	ctx     context.Context // of all reads, since callers share them
	packs   Listing
	blocks  cache[block, []byte]
	blobs   cache[Blob, []byte]
	ends    cache[string, spans] // the first and last bytes of encrypted packs, which each decryption needs
}

// NewReader returns a Reader of the listed packs, which works until ctx ends.
func (a *Archive) NewReader(ctx context.Context, packs Listing) *Reader {
	return &Reader{
		archive: a, ctx: ctx, packs: packs,
		blocks: newCache[block, []byte](cachedBlocks),
		blobs:  newCache[Blob, []byte](cachedBlobs),
		ends:   newCache[string, spans](cachedEnds),
	}
}

// Read returns the bytes of a range, after checking the hash of its blob. The caller must not change them.
func (r *Reader) Read(part Range) ([]byte, error) {
	if part.Size == part.Bytes { // a whole blob is not cached
		return r.blob(&part.Blob)
	}
	data, err := r.blobs.get(part.Blob, func() ([]byte, error) { return r.blob(&part.Blob) })
	return cut(data, part.Skip, part.Size), err
}

// blob returns the decompressed and verified bytes of a whole blob.
func (r *Reader) blob(b *Blob) ([]byte, error) {
	o, ok := r.packs[b.Pack.String()]
	if !ok {
		return nil, missing(Packs, b.Pack.String())
	}
	frame, err := r.frame(o, b)
	if err != nil {
		return nil, err
	}
	return b.decode(frame)
}

// frame returns the compressed bytes of a blob in the pack o.
func (r *Reader) frame(o Object, b *Blob) ([]byte, error) {
	if b.Length > smallFrame {
		return r.content(o, b.Offset, b.Length)
	}
	frame, err := r.fromBlocks(o, b)
	// The damage of a block may lie outside this frame, so try the frame alone. But if the store has failed to
	// return the block, do not repeat the request for each file in it.
	if IsDamage(err) && !errors.Is(err, errUnreadable) {
		return r.content(o, b.Offset, b.Length)
	}
	return frame, err
}

// fromBlocks returns the frame of a blob from the cached blocks of blockBytes that it lies in.
func (r *Reader) fromBlocks(o Object, b *Blob) (frame []byte, _ error) {
	end := b.Offset + b.Length
	for at := b.Offset; at < end; {
		number := at / blockBytes
		start := number * blockBytes
		load := func() ([]byte, error) { return r.content(o, start, blockBytes) }
		data, err := r.blocks.get(block{b.Pack, number}, load)
		if err != nil {
			return nil, err
		}
		frame = append(frame, cut(data, at-start, end-at)...)
		at = start + blockBytes
	}
	return frame, nil
}

// content returns the part of a range that lies within the decrypted pack.
func (r *Reader) content(o Object, offset, length int64) ([]byte, error) {
	if r.archive.Key == nil {
		return r.archive.get(r.ctx, o, offset, length)
	}
	// age reads the header and the last piece of the pack first, and then the pieces of the range one at a time.
	// To save requests, fetch the two ends and the range beforehand, and let age read from memory.
	ends, err := r.ends.get(o.Name, func() (spans, error) {
		head, errHead := r.fetchSpan(o, 0, maxAgeHeader)
		tail, errTail := r.fetchSpan(o, max(0, o.Size-ageStored), ageStored)
		if errHead != nil {
			return nil, errHead
		}
		return spans{head, tail}, errTail
	})
	if err != nil {
		return nil, err
	}
	first, last := offset/ageChunk, (offset+length-1)/ageChunk
	// The header shifts the pieces by an unknown length. Read maxAgeHeader more bytes to be sure to get them all.
	middle, err := r.fetchSpan(o, first*ageStored, (last-first+1)*ageStored+maxAgeHeader)
	if err != nil {
		return nil, err
	}
	plain, size, err := age.DecryptReaderAt(append(spans{middle}, ends...), o.Size, r.archive.Key.identities...)
	if err != nil {
		return nil, damaged(o, "%.200s", err)
	}
	data := make([]byte, max(0, min(length, size-offset)))
	if _, err := io.ReadFull(io.NewSectionReader(plain, offset, int64(len(data))), data); err != nil {
		return nil, damaged(o, "%.200s", err)
	}
	return data, nil
}

func (r *Reader) fetchSpan(o Object, offset, length int64) (span, error) {
	data, err := r.archive.get(r.ctx, o, offset, length)
	return span{offset, data}, err
}

// span is stored bytes of an object, from an offset on.
type span struct {
	offset int64
	data   []byte
}

// spans is an io.ReaderAt for the parts of an object that were fetched.
type spans []span

func (all spans) ReadAt(p []byte, offset int64) (int, error) {
	for _, s := range all {
		if within(offset-s.offset, int64(len(p)), int64(len(s.data))) {
			return copy(p, s.data[offset-s.offset:]), nil
		}
	}
	// No span has all the bytes. That is normal when age fills its buffer for the header from a pack that is
	// smaller than the buffer, so answer with a short read from the first bytes of the pack.
	for _, s := range all {
		if s.offset == 0 && offset < int64(len(s.data)) {
			return bytes.NewReader(s.data).ReadAt(p, offset)
		}
	}
	return 0, errors.New("its encryption header is too long")
}
