package storage

import (
	"errors"
	"math"
	"slices"

	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/fsm/internal/document"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// CodeChunks writes the chunks into a snapshot, or reads them into an empty ChunkMap.
func (l *ChunkMap) CodeChunks(x *document.Coder) {
	write := func() {
		r := new(chunkRecord) // reused for every record
		l.Chunks.Scan(func(id dfs.ChunkID, c *chunk.Chunk) bool {
			r.fill(l, id, c)
			r.code(x)
			return x.Good()
		})
	}
	parse := func(r *chunkRecord) {
		*r = chunkRecord{replicas: r.replicas[:0]}
		r.code(x)
	}
	take := func(r *chunkRecord) error { return r.take(l) }
	document.Pipelined(x, "chunks", write, parse, take)
}

// CodeLost writes or reads the chunk IDs of histories that were given up.
func (l *ChunkMap) CodeLost(x *document.Coder) {
	x.Section("lost", func() {
		for _, r := range l.Lost {
			(*lostRecord)(&r).code(x)
		}
	}, func() error { return readRecord(x, l, new(lostRecord)) })
}

// CodeReplicas writes or reads the unconfirmed replicas and the orphans.
func (l *ChunkMap) CodeReplicas(x *document.Coder, now Moment) {
	replica, orphan := new(Replica), new(orphanRecord) // reused for every record: there may be millions
	x.Section("unconfirmed", func() {
		l.Unconfirmed.Scan(func(r Replica) bool {
			r.code(x)
			return x.Good()
		})
	}, func() error {
		*replica = Replica{}
		return readRecord(x, l, replica)
	})
	x.Section("orphans", func() {
		l.Orphans.Scan(func(o OrphanReplica) bool {
			_, unissued := l.Unissued.Get(o.Chunk)
			*orphan = orphanRecord{OrphanReplica: o, unissued: unissued}
			orphan.code(x)
			return x.Good()
		})
	}, func() error {
		*orphan = orphanRecord{applied: now.Index}
		return readRecord(x, l, orphan)
	})
}

// record is a record of a snapshot.
type record interface {
	code(*document.Coder) // writes or reads the fields
	take(*ChunkMap) error // puts what was read into the chunk map
}

// readRecord reads a record and puts it into the chunk map.
func readRecord(x *document.Coder, l *ChunkMap, r record) error {
	r.code(x)
	if !x.Good() {
		return nil // x has the fault
	}
	return r.take(l)
}

// checksumDigits is how long the text of a checksum is.
const checksumDigits = 8

func nodeNums(x *document.Coder, name string, v *[]chunk.NodeNum) {
	document.SomeNumbers(x, name, v, chunk.MaxNodes-1)
}

// chunkRecord is a chunk with what stands elsewhere in the chunk map.
type chunkRecord struct {
	id       dfs.ChunkID
	chunk    chunk.Chunk
	replicas []chunk.NodeNum
	damaged  []chunk.NodeNum
	since    uint64 // log index at which it became garbage; 0 if it is not garbage
	content  dfs.Content
	replaced uint64 // log index at which compaction took it out of a file; 0 except at level 8
}

// fill sets r to a chunk that is to be written.
func (r *chunkRecord) fill(l *ChunkMap, id dfs.ChunkID, c *chunk.Chunk) {
	r.id = id
	r.chunk = *c
	r.replicas = c.AppendReplicas(r.replicas[:0])
	r.damaged = c.Damaged()
	r.content = c.Content()
	r.since = 0
	if c.Refs == 0 { // only such a chunk can be garbage
		r.since, _ = l.Garbage.Get(id)
	}
	r.replaced, _ = l.backups.replaced.Get(id)
}

func (r *chunkRecord) code(x *document.Coder) {
	for x.Fields() {
		document.ID(x, "id", &r.id)
		document.Number(x, "size", &r.chunk.Size, dfs.MaxChunkSize)
		document.Hex(x, "crc32c", &r.chunk.Checksum, checksumDigits)
		document.Number(x, "refs", &r.chunk.Refs, math.MaxUint32)
		document.Number(x, "upload", &r.chunk.Upload, math.MaxUint64)
		nodeNums(x, "replicas", &r.replicas)
		if !x.More() { // most chunks have none of the other fields
			continue
		}
		nodeNums(x, "damaged", &r.damaged)
		document.SomeNumber(x, "garbage_since", &r.since, math.MaxUint64)
		document.SomeNumber(x, "length", &r.content.Length, dfs.MaxChunkSize)
		document.SomeHex(x, "content_crc32c", &r.content.Checksum, checksumDigits)
		document.SHA256(x, "sha256", &r.content.Digest)
		document.SomeNumber(x, "replaced_at", &r.replaced, math.MaxUint64)
	}
}

func (r *chunkRecord) take(l *ChunkMap) error {
	if r.id == 0 {
		return document.ErrNoID
	}
	replicas := r.replicas
	if len(replicas) > chunk.FewReplicas {
		replicas = slices.Clone(replicas) // SetReplicas keeps a list this long, and the record's array is reused
	}
	r.chunk.SetReplicas(replicas)
	r.chunk.SetDamaged(r.damaged)
	r.chunk.SetContent(r.content)
	if r.replaced > 0 {
		l.backups.replaced.Load(r.id, r.replaced)
	}
	if r.since > 0 {
		l.Garbage.Load(r.id, r.since)
	}
	if twice := l.Chunks.Set(r.id, r.chunk); twice {
		return document.ErrTwice
	}
	return nil
}

// lostRecord is chunk IDs of a history that was given up.
type lostRecord chunk.Range

func (r *lostRecord) code(x *document.Coder) {
	for x.Fields() {
		document.ID(x, "first", &r.First)
		document.Number(x, "count", &r.Count, math.MaxUint64)
	}
}

func (r *lostRecord) take(l *ChunkMap) error {
	overflows := r.Count > math.MaxUint64-uint64(r.First)
	if r.First == 0 || r.Count == 0 || overflows {
		return errors.New("it is no range")
	}
	if last := len(l.Lost) - 1; last >= 0 && r.First <= l.Lost[last].End() {
		return errors.New("it is not in order")
	}
	l.Lost = append(l.Lost, chunk.Range(*r))
	return nil
}

func (r *Replica) code(x *document.Coder) {
	for x.Fields() {
		document.Positive(x, "node", &r.Node, chunk.MaxNodes-1)
		document.ID(x, "chunk", &r.Chunk)
		document.Int(x, "since_ms", &r.Since)
	}
}

func (r *Replica) take(l *ChunkMap) error {
	if _, twice := l.Unconfirmed.Load(*r); twice {
		return document.ErrTwice
	}
	return nil
}

// orphanRecord is an orphan, and whether its ID was never handed out.
type orphanRecord struct {
	OrphanReplica
	unissued bool
	applied  uint64 // log index of the snapshot that is read
}

func (r *orphanRecord) code(x *document.Coder) {
	for x.Fields() {
		document.Positive(x, "node", &r.Node, chunk.MaxNodes-1)
		document.ID(x, "chunk", &r.Chunk)
		document.Number(x, "since", &r.Since, math.MaxUint64)
		if x.Reads() {
			var ignored int64
			document.Int(x, "since_ms", &ignored) // older snapshots have this field instead of "since"
		}
		document.SomeBool(x, "unissued", &r.unissued)
	}
}

func (r *orphanRecord) take(l *ChunkMap) error {
	if r.Since == 0 {
		r.Since = r.applied // an older snapshot does not say
	}
	if _, twice := l.Orphans.Load(r.OrphanReplica); twice {
		return document.ErrTwice
	}
	if r.unissued || r.Chunk >= l.NextChunk {
		nodes, _ := l.Unissued.Get(r.Chunk)
		l.Unissued.Set(r.Chunk, nodes+1)
	}
	return nil
}
