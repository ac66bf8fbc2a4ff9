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

	// age encrypts pieces of ageChunk bytes, each with a tag, behind a header.
	ageChunk     = 64 << 10
	ageStored    = ageChunk + 16 // with its tag
	maxAgeHeader = 8 << 10
)

// cache lets concurrent callers share one call of load.
type cache[K comparable, V any] struct {
	lru.Cache[K, func() (V, error)]
}

func newCache[K comparable, V any](size int) cache[K, V] {
	return cache[K, V]{lru.New[K, func() (V, error)](size, nil)}
}

func (c cache[K, V]) get(key K, load func() (V, error)) (V, error) {
	shared, ok := c.Get(key)
	if !ok {
		once := sync.OnceValues(load)
		var loading iolock.Mutex // or others would wait for the store on the sync.Mutex inside once
		own := func() (V, error) {
			loading.Lock()
			defer loading.Unlock()
			return once()
		}
		if shared, ok, _ = c.PeekOrAdd(key, own); !ok {
			shared = own
		}
	}
	return shared()
}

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
	return &Reader{a, ctx, packs, newCache[block, []byte](cachedBlocks), newCache[Blob, []byte](cachedBlobs), newCache[string, spans](cachedEnds)}
}

// Read returns verified bytes, which the caller must not change.
func (r *Reader) Read(part Range) ([]byte, error) {
	if part.Size == part.Bytes { // a whole blob is not cached
		return r.blob(&part.Blob)
	}
	data, err := r.blobs.get(part.Blob, func() ([]byte, error) { return r.blob(&part.Blob) })
	return cut(data, part.Skip, part.Size), err
}

func (r *Reader) blob(b *Blob) ([]byte, error) {
	o, ok := r.packs[b.Pack.String()]
	if !ok {
		return nil, missing(Packs, b.Pack.String())
	}
	var frame []byte
	var err error
	if b.Length <= smallFrame {
		frame, err = r.fromBlocks(o, b)
	}
	// Read a large frame directly. Do so also for a small frame whose block is damaged, since the damage may lie
	// elsewhere in the block. But if the request for the block has failed, do not repeat it for each file in it.
	if b.Length > smallFrame || IsDamage(err) && !errors.Is(err, errUnreadable) {
		frame, err = r.content(o, b.Offset, b.Length)
	}
	if err != nil {
		return nil, err
	}
	return b.decode(frame)
}

// fromBlocks returns the frame of a blob from the cached blocks of blockBytes that it lies in.
func (r *Reader) fromBlocks(o Object, b *Blob) (frame []byte, _ error) {
	for at, end := b.Offset, b.Offset+b.Length; at < end; at += blockBytes - at%blockBytes {
		data, err := r.blocks.get(block{b.Pack, at / blockBytes}, func() ([]byte, error) { return r.content(o, at-at%blockBytes, blockBytes) })
		if err != nil {
			return nil, err
		}
		frame = append(frame, cut(data, at%blockBytes, end-at)...)
	}
	return frame, nil
}

// content returns the part of a range that lies within the decrypted pack.
func (r *Reader) content(o Object, offset, length int64) ([]byte, error) {
	if r.archive.Key == nil {
		return r.archive.get(r.ctx, o, offset, length)
	}
	// age reads the header and the last piece first, and then one piece at a time.
	ends, err := r.ends.get(o.Name, func() (spans, error) {
		head, errHead := r.span(o, 0, maxAgeHeader)
		tail, errTail := r.span(o, max(0, o.Size-ageStored), ageStored)
		if errHead != nil {
			return nil, errHead
		}
		return spans{head, tail}, errTail
	})
	if err != nil {
		return nil, err
	}
	first, last := offset/ageChunk, (offset+length-1)/ageChunk
	// The length of the header is not known here, so read maxAgeHeader more to be sure to have the last piece.
	middle, err := r.span(o, first*ageStored, (last-first+1)*ageStored+maxAgeHeader)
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

func (r *Reader) span(o Object, offset, length int64) (span, error) {
	data, err := r.archive.get(r.ctx, o, offset, length)
	return span{offset, data}, err
}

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
	for _, s := range all { // the header is read through a buffer, which a small pack does not fill
		if s.offset == 0 && offset < int64(len(s.data)) {
			return bytes.NewReader(s.data).ReadAt(p, offset)
		}
	}
	return 0, errors.New("its encryption header is too long")
}
