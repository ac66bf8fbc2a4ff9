package chunk

import (
	"math"
	"slices"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// NodeNum is a DataNode's row in the node table: chunks refer to nodes by this
// small number. Numbers begin at 1. A number is reused only when all numbers
// have been handed out, and nothing refers to this number any more.
type NodeNum uint32

// MaxNodes is above every NodeNum, because a chunk stores a NodeNum in 16 bits.
const MaxNodes = 1 << 16

// FewReplicas is how many replicas fit into the Chunk itself. A longer list is allocated apart, in rareChunk.
const FewReplicas = 6

// StuckRefs is the highest reference count. A count that reaches it never changes again, so that it cannot wrap
// around; its chunk is kept for ever.
const StuckRefs = math.MaxUint32

// Chunk is a chunk that was allocated. Once it has no reference and its upload is over, it is unused for good.
// An unused chunk is garbage while a DataNode holds it, and is forgotten after that.
//
// A cluster has very many chunks, so they are kept small (40 bytes), and by value. Table.Get returns a copy,
// and the caller must Set it again after a change.
type Chunk struct {
	// Upload is the upload that allocated the chunk, or its pool: a stock of IDs that are reserved for small files.
	// It becomes 0 when a file takes the chunk from a pool.
	Upload   dfs.UploadID
	Size     int32 // bytes, at most dfs.MaxChunkSize
	Checksum dfs.Checksum
	Refs     uint32              // files that use it
	few      [FewReplicas]uint16 // the nodes that hold it, sorted, then zeros; unused if rare.replicas is set
	rare     *rareChunk          // nil for nearly all chunks
}

// rareChunk has the fields that most chunks do not need. Copies of a Chunk share it, so it is never changed, only
// replaced.
type rareChunk struct {
	replicas []NodeNum   // all nodes that hold the chunk, sorted, if there are more than FewReplicas; else nil
	damaged  []NodeNum   // the nodes whose replica was found damaged and is not replaced yet, sorted
	content  dfs.Content // zero unless the chunk is compressed or has a digest
}

func (c *Chunk) getRare() rareChunk {
	if c.rare == nil {
		return rareChunk{}
	}
	return *c.rare
}

// setRare stores r, or nil if r is empty.
func (c *Chunk) setRare(r rareChunk) {
	c.rare = nil
	if len(r.replicas)+len(r.damaged) > 0 || r.content.Length > 0 {
		c.rare = new(r)
	}
}

// Content describes the bytes that readers get, whereas Chunk.Size and Chunk.Checksum describe the stored bytes. It
// is zero unless the chunk is compressed or has a digest.
func (c *Chunk) Content() dfs.Content {
	if c.rare == nil {
		return dfs.Content{}
	}
	return c.rare.content
}

// SharedContent is Content without a copy. It returns nil if the content is zero. The result must not be changed.
func (c *Chunk) SharedContent() *dfs.Content {
	if c.rare == nil || c.rare.content.Length == 0 {
		return nil
	}
	return &c.rare.content
}

// SetContent records what readers get of the chunk.
func (c *Chunk) SetContent(content dfs.Content) {
	r := c.getRare()
	r.content = content
	c.setRare(r)
}

// Length returns how many bytes readers get: the length of the content, or Size for a plain chunk, whose Content has
// length 0.
func (c *Chunk) Length() int32 { return max(c.Size, c.Content().Length) }

// inPlace tells whether the replicas are in c.few, and not in c.rare.
func (c *Chunk) inPlace() bool { return c.rare == nil || len(c.rare.replicas) == 0 }

// ReplicaCount returns how many nodes hold the chunk.
func (c *Chunk) ReplicaCount() int {
	if !c.inPlace() {
		return len(c.rare.replicas)
	}
	count := 0
	for count < FewReplicas && c.few[count] != 0 {
		count++
	}
	return count
}

// AppendReplicas appends the nodes that hold the chunk, sorted.
func (c *Chunk) AppendReplicas(nodes []NodeNum) []NodeNum {
	if !c.inPlace() {
		return append(nodes, c.rare.replicas...)
	}
	for _, num := range c.few[:c.ReplicaCount()] {
		nodes = append(nodes, NodeNum(num))
	}
	return nodes
}

// Replicas returns the nodes that hold the chunk, sorted, in a new slice; nil for none.
func (c *Chunk) Replicas() []NodeNum {
	count := c.ReplicaCount()
	if count == 0 {
		return nil
	}
	return c.AppendReplicas(make([]NodeNum, 0, count))
}

// HeldBy tells whether the node is said to hold the chunk.
func (c *Chunk) HeldBy(num NodeNum) bool {
	if !c.inPlace() {
		_, found := slices.BinarySearch(c.rare.replicas, num)
		return found
	}
	for _, known := range c.few {
		if NodeNum(known) == num {
			return num != 0 // 0 marks an unused slot
		}
	}
	return false
}

// Damaged returns the nodes with a damaged replica that was not replaced. The
// slice must not be changed.
func (c *Chunk) Damaged() []NodeNum {
	if c.rare == nil {
		return nil
	}
	return c.rare.damaged
}

// SetReplicas sets the nodes that hold the chunk. They must be sorted and below MaxNodes. The chunk may keep the
// slice, so the caller must not change it afterwards.
func (c *Chunk) SetReplicas(nodes []NodeNum) {
	r := c.getRare()
	c.few = [FewReplicas]uint16{}
	if len(nodes) <= FewReplicas {
		for i, num := range nodes {
			c.few[i] = uint16(num)
		}
		r.replicas = nil
	} else {
		r.replicas = nodes
	}
	c.setRare(r)
}

// SetDamaged sets the nodes with a damaged replica. They must be sorted. The chunk keeps the slice, so the caller
// must not change it afterwards.
func (c *Chunk) SetDamaged(nodes []NodeNum) {
	r := c.getRare()
	r.damaged = nodes
	c.setRare(r)
}

// AddReplica records that the node holds the chunk, and tells whether that is new. A new replica counts as the
// replacement of one damaged replica, so it also removes one node from Damaged.
func (c *Chunk) AddReplica(num NodeNum) bool {
	if c.HeldBy(num) {
		return false
	}
	if count := c.ReplicaCount(); count < FewReplicas {
		at := count // moves down while the larger numbers shift up, so that few stays sorted
		for at > 0 && NodeNum(c.few[at-1]) > num {
			c.few[at] = c.few[at-1]
			at--
		}
		c.few[at] = uint16(num)
	} else {
		nodes := c.Replicas()
		at, _ := slices.BinarySearch(nodes, num)
		c.SetReplicas(slices.Insert(nodes, at, num))
	}
	if damaged := c.Damaged(); len(damaged) > 0 {
		c.SetDamaged(withoutReplaced(damaged, num))
	}
	return true
}

// DropReplica takes note that the node does not hold the chunk any more, and
// tells whether it was known to.
func (c *Chunk) DropReplica(num NodeNum) bool {
	if !c.HeldBy(num) {
		return false
	}
	if !c.inPlace() {
		c.SetReplicas(slices.DeleteFunc(c.Replicas(), func(known NodeNum) bool { return known == num }))
		return true
	}
	at := slices.Index(c.few[:], uint16(num))
	copy(c.few[at:], c.few[at+1:])
	c.few[FewReplicas-1] = 0
	return true
}

// AddDamaged takes note that the node had a damaged replica.
func (c *Chunk) AddDamaged(num NodeNum) {
	at, found := slices.BinarySearch(c.Damaged(), num)
	if !found {
		c.SetDamaged(slices.Insert(slices.Clone(c.Damaged()), at, num))
	}
}

// withoutReplaced returns a copy of damaged without the node whose replica a new replica on the node num replaces.
// That is num itself if it is listed, and else the first node.
func withoutReplaced(damaged []NodeNum, num NodeNum) []NodeNum {
	if len(damaged) <= 1 {
		return nil
	}
	at, found := slices.BinarySearch(damaged, num)
	if !found {
		at = 0
	}
	return slices.Concat(damaged[:at], damaged[at+1:])
}

// Slab allocates many short replica lists from one array. Any list that is kept alive keeps the whole array
// alive, so the array is small.
type Slab []NodeNum

const slabSize = 64

// Replicas returns the nodes that hold a chunk, like c.Replicas, but allocates the list from the slab.
func (b *Slab) Replicas(c *Chunk) []NodeNum {
	begin, count := len(*b), c.ReplicaCount()
	if cap(*b)-begin < count {
		*b = make(Slab, 0, max(slabSize, count))
		begin = 0
	}
	*b = c.AppendReplicas(*b)
	return slices.Clip((*b)[begin:]) // so that an append to this list cannot overwrite the next list
}
