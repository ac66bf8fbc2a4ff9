package fsm

import (
	"cmp"

	"github.com/dfs-go/dfs-go/fsm/lease"
	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/codec"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file has two commands for files that edits have fragmented into extents. Compact merges ranges into a new
// chunk. Flatten builds a plain copy: the content of one layout (one arrangement of a file's extents) as a list of
// whole chunks, for clients that cannot read extents.

// MaxMoves is how many ranges one chunk of a Compact may be made of.
const MaxMoves = 4096

// CompressedCompactionLevel is the level from which the chunk of a Compact may be compressed.
const CompressedCompactionLevel uint64 = dfs.CompressedCompactionLevel

// Compact merges ranges of a file into a new chunk of a pool. The chunk has the bytes of the Moves one after the other,
// with zeros for a hole. A range that a Write has changed since it was copied stays as it is, so a Compact neither
// undoes a Write nor fails because of one.
//
// A Compact without a chunk only turns an extent map that consists of whole chunks into a plain list.
type Compact struct {
	Inode uint64
	Moves []dfs.Extent // the file's ranges, in order, each with the place that it is read from now
	Pool  dfs.UploadID // of Chunk; 0 if there is no chunk
	Chunk StoredChunk
}

func (c *Compact) code(x *codec.Coder) {
	x.Uint(&c.Inode)
	codec.List(x, &c.Moves, func(e *dfs.Extent, x *codec.Coder) {
		x.Int(&e.Offset)
		x.ChunkID(&e.Chunk)
		skip, length := int(e.Skip), int(e.Length)
		codec.UpTo(x, &skip, dfs.MaxChunkSize)
		codec.UpTo(x, &length, dfs.MaxChunkSize)
		if x.Reads() {
			e.Skip, e.Length = int32(skip), int32(length)
		}
	})
	x.UploadID(&c.Pool)
	if c.Pool != 0 {
		c.Chunk.Code(x)
	}
}

func (c *Compact) apply(tx *transaction) (Result, error) {
	old := tx.tree.Fragmented(c.Inode)
	if old == nil {
		return Result{}, dfs.Errorf(dfs.NotFound, "inode %d is gone, or has nothing to compact", c.Inode)
	}
	if err := c.check(tx, old); err != nil {
		return Result{}, err
	}
	hasChunk := c.Pool != 0
	chunkSizes := func(id dfs.ChunkID) int32 {
		if hasChunk && id == c.Chunk.ID { // the new chunk is not committed yet
			return int32(tx.store.Length(&c.Chunk))
		}
		return tx.chunkSize(id)
	}
	e := tree.Edit(old, chunkSizes)
	var offsetInChunk int32
	for _, move := range c.Moves {
		e.Relocate(move, c.Chunk.ID, offsetInChunk)
		offsetInChunk += move.Length
	}
	file := *old
	e.Into(&file, !hasChunk) // without a chunk, always try to make a plain list
	if err := cmp.Or(checkExtentCount("the file", old, file.ChunkCount()), tx.tree.CheckChange(old, &file)); err != nil {
		return Result{}, err
	}
	// Validation ends here, and the changes begin.
	var sealed []dfs.ChunkID
	if hasChunk {
		sealed = tx.store.Put(tx.now(), c.Pool, &c.Chunk)
	}
	// Only at this one level does the state record which chunks compaction has replaced; the next level drops those
	// records. They are still made so that every version replays such an entry to the same state.
	if tx.level == dfs.RestoreLevel {
		for _, move := range c.Moves {
			tx.store.RecordReplaced(tx.now(), move.Chunk)
		}
	}
	tx.tree.Rearrange(e, &file)
	// The file has taken its own references to the new chunk, so drop the one that the pool held.
	tx.store.HandOver(sealed)
	tx.store.Release(tx.now(), sealed)
	return Result{ID: file.Layout()}, nil // the new layout
}

func (c *Compact) check(tx *transaction, file *tree.Inode) error {
	var size, end int64
	for _, move := range c.Moves {
		if move.Length < 1 || move.Offset < end || move.Offset > tree.MaxFileSize {
			return dfs.Errorf(dfs.Invalid, "the ranges of a compaction must be in order, and not be empty")
		}
		size += int64(move.Length)
		end = move.End()
	}
	if c.Pool == 0 && size == 0 { // no chunk and no moves: only make the list plain
		return nil
	}
	if !c.chunkFits(tx, size) || len(c.Moves) > MaxMoves {
		return dfs.Errorf(dfs.Invalid, "a compaction needs a chunk as long as its ranges, of which it has at most %d", MaxMoves)
	}
	return tx.checkReserved(c.Pool, &c.Chunk, file)
}

// chunkFits tells whether there is a chunk, and its content is size bytes long.
func (c *Compact) chunkFits(tx *transaction, size int64) bool {
	if c.Pool == 0 || tx.store.Length(&c.Chunk) != size {
		return false
	}
	compressed := c.Chunk.Size != size
	return !compressed || tx.level >= CompressedCompactionLevel
}

// MaxPlainCopies is how many plain copies there can be. Each is a lease, and most leases must remain for other
// uses.
const MaxPlainCopies = lease.Max / 4

// Flatten adds chunks to the plain copy of a layout, and renews the lease that keeps the copy. If the layout has no
// plain copy, Flatten begins one. Result.ID is the token of the lease.
type Flatten struct {
	Layout      uint64
	Replication int
	ChunkSize   int64
	Seconds     int         // the duration of the lease
	Position    int         // how many chunks the copy must have already
	Parts       []PlainPart // the chunks to add, in order
}

// PlainPart is a new chunk of a pool or, if Pool is 0, an existing chunk that the copy shares with a file.
type PlainPart struct {
	Pool  dfs.UploadID
	Chunk StoredChunk // without a pool, only its ID counts
}

func (c *Flatten) code(x *codec.Coder) {
	x.Uint(&c.Layout)
	x.Small(&c.Replication)
	x.Int(&c.ChunkSize)
	x.Small(&c.Seconds)
	codec.UpTo(x, &c.Position, dfs.MaxChunksPerFile)
	codec.List(x, &c.Parts, func(p *PlainPart, x *codec.Coder) {
		x.UploadID(&p.Pool)
		p.Chunk.Code(x)
	})
}

func (c *Flatten) apply(tx *transaction) (Result, error) {
	plain, token := tx.tree.PlainCopy(c.Layout)
	if err := c.check(tx, plain); err != nil {
		return Result{}, err
	}
	if plain == nil {
		l := &lease.Lease{Seconds: c.Seconds}
		if err := tx.leases.Admit(l, tx.tenant); err != nil {
			return Result{}, err
		}
		plain, token = tx.tree.BeginPlainCopy(c.Layout, c.Replication, c.ChunkSize)
		l.Token = token
		tx.leases.Set(token, l)
	} else if err := tx.renewLease(token, nil); err != nil {
		return Result{}, err
	}
	var ids []dfs.ChunkID
	var size int64
	for i := range c.Parts {
		p := &c.Parts[i]
		// The copy needs a reference to the chunk: an additional one, or that of the pool.
		if p.Pool == 0 {
			tx.store.Chunks.Retain([]dfs.ChunkID{p.Chunk.ID})
		} else {
			sealed := tx.store.Put(tx.now(), p.Pool, &p.Chunk)
			tx.store.HandOver(sealed)
		}
		ids = append(ids, p.Chunk.ID)
		size += int64(tx.chunkSize(p.Chunk.ID))
	}
	if len(ids) > 0 {
		tx.tree.ExtendPlainCopy(plain, ids, size)
	}
	return Result{ID: token}, nil
}

func (c *Flatten) check(tx *transaction, plain *tree.Inode) error {
	if err := cmp.Or(dfs.CheckReplication(c.Replication), dfs.CheckChunkSize(c.ChunkSize)); err != nil {
		return err
	}
	if plain == nil { // check against the empty copy that would be begun
		plain = &tree.Inode{Replication: uint8(c.Replication), ChunkSize: int32(c.ChunkSize)}
	}
	layoutIssued := c.Layout != 0 && c.Layout < tx.tree.NextID
	switch {
	case !layoutIssued || c.Position+len(c.Parts) > dfs.MaxChunksPerFile:
		return dfs.Errorf(dfs.Invalid, "there can be no plain copy of version %d with %d chunks", c.Layout, c.Position+len(c.Parts))
	case c.Position != plain.ChunkCount():
		return dfs.Errorf(dfs.Conflict, "the plain copy of version %d has %d chunks, not %d", c.Layout, plain.ChunkCount(), c.Position)
	}
	named := make(map[dfs.ChunkID]bool, len(c.Parts))
	for i := range c.Parts {
		p := &c.Parts[i]
		gone := p.Pool == 0 && !tx.store.Committed(p.Chunk.ID)
		if named[p.Chunk.ID] || gone {
			return dfs.Errorf(dfs.Conflict, "chunk %s is named twice, or in no file any more", p.Chunk.ID)
		}
		named[p.Chunk.ID] = true
		if p.Pool != 0 {
			if err := tx.checkReserved(p.Pool, &p.Chunk, plain); err != nil {
				return err
			}
		}
	}
	return nil
}

// plainList returns the chunks that clients without extents are told of: those of the file, or
// else those of its plain copy, if that is complete.
func (s *tables) plainList(n *tree.Inode) ([]dfs.ChunkID, bool) {
	if ids, ok := n.PlainList(s.chunkSize); ok {
		return ids, true
	}
	if plain, _ := s.tree.PlainCopy(n.Layout()); plain != nil && plain.Size == n.Size {
		return plain.Chunks(), true
	}
	return nil, false
}

// PlainCopy is how far the plain copy of a layout has come.
type PlainCopy struct {
	Token, Layout uint64
	Size          int64
	Chunks        int
}

// PlainCopies returns all plain copies, complete or not.
func (s *State) PlainCopies() (all []PlainCopy) {
	for token, plain := range s.tree.PlainCopies {
		all = append(all, PlainCopy{token, plain.Layout(), plain.Size, plain.ChunkCount()})
	}
	return all
}

// HasPlainCopy tells whether a layout has a plain copy, complete or not.
func (s *State) HasPlainCopy(layout uint64) bool {
	plain, _ := s.tree.PlainCopy(layout)
	return plain != nil
}

// PlainChunks returns the chunks of the plain copy of a layout, if it has all size bytes.
func (s *State) PlainChunks(layout uint64, size int64) (chunks []Chunk, complete bool) {
	plain, _ := s.tree.PlainCopy(layout)
	if plain == nil || plain.Size != size {
		return nil, false
	}
	for _, id := range plain.Chunks() {
		c, _ := s.store.Chunks.Get(id) // the copy holds it
		chunks = append(chunks, s.readable(id, &c))
	}
	return chunks, true
}

// AllFragmented calls fn with each file that has an extent map or many short chunks, until it
// returns false. The entries have no path.
func (s *State) AllFragmented(fn func(Entry) bool) {
	s.tree.AllFragmented(func(n *tree.Inode) bool { return fn(n.Entry("")) })
}

// Fragments returns the extents of a file that AllFragmented has named.
func (s *State) Fragments(inode uint64) (extents []dfs.Extent) {
	if n := s.tree.Fragmented(inode); n != nil {
		extents = make([]dfs.Extent, 0, n.ChunkCount())
		n.Extents(0, s.chunkSize, func(x dfs.Extent) bool {
			extents = append(extents, x)
			return true
		})
	}
	return extents
}

// SurplusRefs returns, for the chunks of a file that AllFragmented has named, the references that are due only to how
// the tree stores the file's extents. A chunk is shared with other files if its Refs, less this surplus, exceed the
// number of the file's extents in that chunk.
func (s *State) SurplusRefs(inode uint64) map[dfs.ChunkID]int {
	if n := s.tree.Fragmented(inode); n != nil {
		return s.tree.SurplusRefs(n)
	}
	return nil
}

// FragmentedIsNoncurrent tells whether a file that AllFragmented has named is a noncurrent version.
func (s *State) FragmentedIsNoncurrent(inode uint64) bool {
	n := s.tree.Fragmented(inode)
	return n != nil && n.IsNoncurrent()
}

// FragmentedLayout returns the layout of a file that AllFragmented would name, else 0.
func (s *State) FragmentedLayout(inode uint64) uint64 {
	if n := s.tree.Fragmented(inode); n != nil {
		return n.Layout()
	}
	return 0
}

// CouldBePlain tells whether a Compact without a chunk would give a file a plain list.
func (s *State) CouldBePlain(inode uint64) bool {
	n := s.tree.Fragmented(inode)
	if n == nil || !n.Mapped() {
		return false
	}
	_, plain := n.PlainList(s.chunkSize)
	return plain
}

// FragmentedPolicy returns the storage policy of a file that AllFragmented has named.
func (s *State) FragmentedPolicy(inode uint64) (policy dfs.StoragePolicy) {
	if n := s.tree.Fragmented(inode); n != nil {
		policy, _ = s.PolicyIn(s.tree.HomeOf(n))
	}
	return policy
}
