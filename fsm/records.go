package fsm

import (
	"cmp"
	"errors"
	"math"
	"slices"

	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/fsm/document"
	"github.com/dfs-go/dfs-go/fsm/ordered"
	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// The records of a snapshot. Each has a method code, which names its fields and goes both
// ways, and one called take, which puts what was read into the state.

// checksumDigits is how long the text of a checksum is.
const checksumDigits = 8

var errNoID = errors.New("it has no ID")

// setOnce puts a record into its tree, which must not hold one of this key.
func setOnce[K cmp.Ordered, V any](tree ordered.Map[K, V], key K, value V) error {
	if _, replaced := tree.Load(key, value); replaced {
		return document.ErrTwice
	}
	return nil
}

// A nodeNum is the number of a DataNode, which is not 0.
func nodeNum(x *document.Coder, name string, v *NodeNum) {
	document.Positive(x, name, v, maxNodes-1)
}

func nodeNums(x *document.Coder, name string, v *[]NodeNum) {
	document.SomeNumbers(x, name, v, maxNodes-1)
}

// chunkRecord is a chunk with what stands elsewhere in the state.
type chunkRecord struct {
	id       dfs.ChunkID
	chunk    chunk.Chunk
	replicas []NodeNum
	damaged  []NodeNum
	since    uint64 // that it is garbage; 0 when it is none
}

func (r *chunkRecord) of(s *State, id dfs.ChunkID, c *chunk.Chunk) *chunkRecord {
	r.id, r.chunk, r.replicas, r.damaged, r.since = id, *c, c.AppendReplicas(r.replicas[:0]), c.Damaged(), 0
	if c.Refs == 0 {
		r.since, _ = s.garbage.Get(id)
	}
	return r
}

func (r *chunkRecord) code(x *document.Coder) {
	for x.Fields() {
		document.ID(x, "id", &r.id)
		document.Number(x, "size", &r.chunk.Size, dfs.MaxChunkSize)
		document.Hex(x, "crc32c", &r.chunk.Checksum, checksumDigits)
		document.Number(x, "refs", &r.chunk.Refs, math.MaxUint32)
		document.Number(x, "upload", &r.chunk.Upload, math.MaxUint64)
		nodeNums(x, "replicas", &r.replicas)
		nodeNums(x, "damaged", &r.damaged)
		document.SomeNumber(x, "garbage_since", &r.since, math.MaxUint64)
	}
}

func (r *chunkRecord) take(s *State) error {
	if r.id == 0 {
		return errNoID
	}
	replicas := r.replicas
	if len(replicas) > chunk.FewReplicas {
		replicas = slices.Clone(replicas) // to stay
	}
	r.chunk.SetReplicas(replicas)
	r.chunk.SetDamaged(r.damaged)
	if r.since > 0 {
		s.garbage.Load(r.id, r.since)
	}
	if s.chunks.Set(r.id, r.chunk) {
		return document.ErrTwice
	}
	return nil
}

// uploadRecord is an upload or a pool. What tells a pool from an upload is its reserved,
// which is never 0. What one of them does not have is zero.
type uploadRecord struct {
	id dfs.UploadID
	upload
	pool pool
}

func (r *uploadRecord) code(x *document.Coder) {
	for x.Fields() {
		document.ID(x, "id", &r.id)
		document.SomeNumber(x, "parent", &r.parent, math.MaxUint64)
		document.SomeText(x, "name", &r.name)
		document.Path(x, "late", &r.late)
		document.SomeNumber(x, "base", &r.base, math.MaxUint64)
		document.SomeBool(x, "overwrite", &r.overwrite)
		document.SomeText(x, "key", &r.key)
		document.SomeNumber(x, "replication", &r.replication, dfs.MaxReplication)
		document.SomeNumber(x, "chunk_size", &r.chunkSize, dfs.MaxChunkSize)
		document.Int(x, "touched_ms", &r.touched)
		document.List(x, "allocated", &r.allocated, (*allocated).code)
		document.IDs(x, "sealed", &r.sealed)
		document.SomeNumber(x, "size", &r.size, tree.MaxFileSize)
		document.ID(x, "first", &r.pool.first)
		document.SomeNumber(x, "reserved", &r.pool.reserved, dfs.MaxChunksPerAllocation)
		document.SomeNumber(x, "left", &r.pool.left, dfs.MaxChunksPerAllocation)
	}
}

func (a *allocated) code(x *document.Coder) {
	for x.Fields() {
		document.ID(x, "id", &a.id)
		document.Numbers(x, "targets", &a.targets, maxNodes-1)
	}
}

func (r *uploadRecord) take(s *State) error {
	switch {
	case r.id == 0:
		return errNoID
	case r.pool.reserved > 0:
		p := r.pool
		p.touched = r.touched
		return setOnce(s.pools, r.id, &p)
	}
	u := r.upload
	return setOnce(s.uploads, r.id, &u)
}

// lostRecord is chunk IDs of a history that was given up.
type lostRecord chunk.Range

func (r *lostRecord) code(x *document.Coder) {
	for x.Fields() {
		document.ID(x, "first", &r.First)
		document.Number(x, "count", &r.Count, math.MaxUint64)
	}
}

func (r *lostRecord) take(s *State) error {
	if r.First == 0 || r.Count == 0 || r.Count > math.MaxUint64-uint64(r.First) {
		return errors.New("it is no range")
	}
	if last := len(s.lost) - 1; last >= 0 && r.First <= s.lost[last].End() {
		return errors.New("it is not in order")
	}
	s.lost = append(s.lost, chunk.Range(*r))
	return nil
}

func (n *node) code(x *document.Coder) {
	for x.Fields() {
		nodeNum(x, "num", &n.num)
		document.Text(x, "id", &n.id)
		document.Text(x, "url", &n.url)
		document.Text(x, "rack", &n.rack)
		document.Text(x, "instance", &n.instance)
		document.Number(x, "incarnation", &n.incarnation, math.MaxUint64)
		document.Number(x, "seq", &n.seq, math.MaxUint64)
		document.Int(x, "capacity", &n.capacity)
		document.Int(x, "used", &n.used)
		document.Int(x, "free", &n.free)
		document.Bool(x, "writable", &n.writable)
		document.Number(x, "liveness", &n.liveness, uint64(Down))
		document.Number(x, "service", &n.service, uint64(Drained))
		document.Int(x, "last_heartbeat_ms", &n.lastHeartbeat)
		document.Int(x, "count", &n.count)
		document.Int(x, "held", &n.held)
		document.Hex(x, "digest", &n.digest, document.IDDigits)
		document.Bool(x, "inventoried", &n.inventoried)
		document.SomeBool(x, "healed", &n.healed)
		document.SomeBool(x, "forgotten", &n.forgotten)
		if x.Reads() || n.forgotten {
			document.Hex(x, "swept", &n.swept, document.IDDigits)
		}
	}
}

func (n *node) take(s *State) error {
	if err := setOnce(s.nodes, n.num, n); err != nil || n.forgotten {
		return err
	}
	return setOnce(s.nodesByID, n.id, n.num)
}

func (r *replica) code(x *document.Coder) {
	for x.Fields() {
		nodeNum(x, "node", &r.node)
		document.ID(x, "chunk", &r.chunk)
		document.Int(x, "since_ms", &r.since)
	}
}

func (r *replica) take(s *State) error {
	if _, twice := s.unconfirmed.Load(*r); twice {
		return document.ErrTwice
	}
	return nil
}

// orphanRecord is an orphan, and whether its ID was never handed out.
type orphanRecord struct {
	orphan
	unissued bool
}

func (r *orphanRecord) code(x *document.Coder) {
	for x.Fields() {
		nodeNum(x, "node", &r.node)
		document.ID(x, "chunk", &r.chunk)
		document.Number(x, "since", &r.since, math.MaxUint64)
		if x.Reads() {
			var clock int64
			document.Int(x, "since_ms", &clock) // of older snapshots, which have no since
		}
		document.SomeBool(x, "unissued", &r.unissued)
	}
}

func (r *orphanRecord) take(s *State) error {
	if r.since == 0 {
		r.since = s.applied // an older snapshot does not say
	}
	if _, twice := s.orphans.Load(r.orphan); twice {
		return document.ErrTwice
	}
	if r.unissued || r.chunk >= s.nextChunk {
		nodes, _ := s.unissued.Get(r.chunk)
		s.unissued.Set(r.chunk, nodes+1)
	}
	return nil
}
