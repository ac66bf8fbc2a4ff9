package offsite

import (
	"sync"

	"github.com/dfs-go/dfs-go/offsite/archive"
)

// Extent is Size bytes that lie at the offset At in a file, and at the offset From in a chunk.
type Extent struct {
	At         int64
	Chunk      archive.Chunk
	From, Size int32
}

// index is a run's in-memory table of which extents the files consist of, and which blobs hold them. Its rows are
// small and have no pointers, since there are some for every file. It is safe for concurrent use.
//
// A goroutine claims a blob before it sends it, so that no other sends the same bytes. A claimed blob has pack 0
// until recordStored notes where it was stored.
//
// A blob is filed under the ID, size and checksum of its chunk. A blob that is filed under the ID alone is
// unverified: it may hold the bytes of another chunk that had this ID before a rollback of the cluster. No point
// uses it until the source has been read and compared with it.
type index struct {
	mu      sync.Mutex
	files   map[uint64]fileRow // by version
	extents []Extent
	chunks  map[archive.Chunk]int32 // the head of the chunk's list of blobs, which blobRow.next links
	blobs   []blobRow               // row 0 is unused, so that 0 means no blob
	packs   []packRow               // 0 stands for the packs that this run has yet to store
	numbers map[archive.Hash]int32  // the row in packs, by the pack's name
}

type fileRow struct {
	size         int64
	first, count uint32 // in extents
}

type blobRow struct {
	sum            archive.Hash
	next           int32 // the chunk's next row in blobs, or 0
	pack           int32 // its row in packs
	from, bytes    int32 // its range in the chunk
	offset, length int32 // its range in the pack
	live           bool  // the snapshot still needs it; see markLive
}

type packRow struct {
	name     archive.Hash
	size     int64
	live     int64 // the bytes of the blobs that the snapshot still needs
	unusable bool  // its chunks are sent again
	locked   bool  // until the LockUntil of the archive
	used     bool  // by the new point
}

func newIndex() *index {
	return &index{
		files: make(map[uint64]fileRow), chunks: make(map[archive.Chunk]int32), numbers: make(map[archive.Hash]int32),
		blobs: make([]blobRow, 1), packs: make([]packRow, 1),
	}
}

// extentsOf returns the extents of a file, if its version is in the index. An empty file is always known.
func (x *index) extentsOf(e *archive.Entry) (_ []Extent, known bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	row, known := x.files[e.Version]
	if !known || row.size != e.Size {
		return nil, e.Size == 0
	}
	return x.extents[row.first : row.first+row.count], true
}

// addFile records the extents of a file version unless it has some already, and returns the recorded extents. So
// of two hard links the first wins, and both refer to the blobs that are sent.
func (x *index) addFile(e *archive.Entry, extents []Extent) []Extent {
	x.mu.Lock()
	defer x.mu.Unlock()
	row, known := x.files[e.Version]
	if !known || row.size != e.Size {
		row = fileRow{e.Size, uint32(len(x.extents)), uint32(len(extents))}
		x.files[e.Version] = row
		x.extents = append(x.extents, extents...)
	}
	return x.extents[row.first : row.first+row.count]
}

// addBlob records a blob that the archive already has, unless the index knows it. locked is for packRow.locked.
func (x *index) addBlob(b *archive.Blob, locked bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	row := x.rowOf(b, locked)
	for i := x.chunks[b.Source()]; i != 0; i = x.blobs[i].next {
		if x.blobs[i].pack == row.pack && x.blobs[i].offset == row.offset {
			return
		}
	}
	x.link(b.Source(), row)
}

// rowOf returns the row for a blob, and adds its pack to the index if that is new. The caller holds mu.
func (x *index) rowOf(b *archive.Blob, locked bool) blobRow {
	pack, known := x.numbers[b.Pack]
	if !known {
		pack = int32(len(x.packs))
		x.numbers[b.Pack] = pack
		x.packs = append(x.packs, packRow{name: b.Pack, size: b.PackSize, locked: locked})
	}
	return blobRow{
		sum: b.SHA256, pack: pack,
		from: int32(b.From), bytes: int32(b.Bytes), offset: int32(b.Offset), length: int32(b.Length),
	}
}

// link adds a blob at the head of its chunk's list, and returns its number. The caller holds mu.
func (x *index) link(chunk archive.Chunk, row blobRow) int32 {
	row.next = x.chunks[chunk]
	number := int32(len(x.blobs))
	x.blobs = append(x.blobs, row)
	x.chunks[chunk] = number
	return number
}

// find returns a usable blob that holds an extent, 0 for none. Of several it takes the largest, and then the one
// that begins first. So the choice does not depend on their order, and an unchanged file gets the same line of a page
// in each run. The caller holds mu.
func (x *index) find(e Extent) (best int32) {
	for i := x.chunks[e.Chunk]; i != 0; i = x.blobs[i].next {
		b := &x.blobs[i]
		holdsExtent := b.from <= e.From && e.From+e.Size <= b.from+b.bytes
		if !holdsExtent || x.packs[b.pack].unusable {
			continue
		}
		bestRow := &x.blobs[best] // at first row 0, which has no bytes
		winsTie := b.bytes == bestRow.bytes && b.from < bestRow.from
		if b.bytes > bestRow.bytes || winsTie {
			best = i
		}
	}
	return best
}

// findUnverified returns a usable unverified blob of exactly this extent, 0 for none. The caller holds mu.
func (x *index) findUnverified(e Extent) int32 {
	for i := x.chunks[archive.Chunk{ID: e.Chunk.ID}]; i != 0; i = x.blobs[i].next {
		if b := &x.blobs[i]; b.from == e.From && b.bytes == e.Size && !x.packs[b.pack].unusable {
			return i
		}
	}
	return 0
}

// unverifiedBlob returns an unverified blob that may hold an extent. The result has the size and checksum of the
// extent's chunk filled in, so the caller can use it unchanged once it has compared the bytes.
func (x *index) unverifiedBlob(e Extent) (_ archive.Blob, found bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	i := x.findUnverified(e)
	return x.blobOf(&x.blobs[i], e.Chunk), i != 0
}

func (x *index) blobOf(b *blobRow, chunk archive.Chunk) archive.Blob {
	pack := &x.packs[b.pack]
	blob := archive.Blob{
		From: int64(b.from), Bytes: int64(b.bytes), SHA256: b.sum,
		Pack: pack.name, PackSize: pack.size, Offset: int64(b.offset), Length: int64(b.length),
	}
	blob.SetSource(chunk)
	return blob
}

// markLive adds the blobs that a file needs to the live bytes of their packs. That includes the blobs with the
// unused parts of its chunks (unused.go).
func (x *index) markLive(extents []Extent) {
	x.mu.Lock()
	defer x.mu.Unlock()
	mark := func(i int32) {
		if i != 0 && !x.blobs[i].live {
			x.blobs[i].live = true
			x.packs[x.blobs[i].pack].live += int64(x.blobs[i].length)
		}
	}
	for _, e := range extents {
		i := x.find(e)
		if i == 0 {
			i = x.findUnverified(e)
		}
		mark(i)
	}
	unused, _ := x.unusedParts(extents)
	for _, listed := range unused {
		mark(listed.blob)
	}
}

// eachPack calls visit with the stored packs. It may change them.
func (x *index) eachPack(visit func(*packRow)) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for i := range x.packs[1:] {
		visit(&x.packs[i+1])
	}
}

// covers tells whether all extents are stored or claimed.
func (x *index) covers(extents []Extent) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, e := range extents {
		if x.find(e) == 0 {
			return false
		}
	}
	return true
}

// claim adds a blob for an extent and returns its number. The caller then has to store the blob. claim returns 0 if
// the extent is stored or claimed already.
func (x *index) claim(e Extent) int32 {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.find(e) != 0 {
		return 0
	}
	return x.link(e.Chunk, blobRow{from: e.From, bytes: e.Size})
}

// recordStored notes where claimed blobs were stored: blobs[i] is the result of claims[i].
func (x *index) recordStored(claims []int32, blobs []archive.Blob) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for i, claim := range claims {
		row := x.rowOf(&blobs[i], true) // a pack of this run was locked when it was written
		row.next = x.blobs[claim].next
		x.blobs[claim] = row
	}
}

// useContent returns the content of a file for the new point, and marks its packs as used. ok is false if an extent
// is not stored.
func (x *index) useContent(extents []Extent) (content []archive.Range, ok bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, e := range extents {
		b := &x.blobs[x.find(e)]
		if b.pack == 0 { // no blob, or only a claim
			return nil, false
		}
		x.packs[b.pack].used = true
		part := archive.Range{At: e.At, Size: int64(e.Size), Skip: int64(e.From - b.from), Blob: x.blobOf(b, e.Chunk)}
		content = append(content, part)
	}
	return content, true
}
