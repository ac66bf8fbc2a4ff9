package chunk

import (
	"math"
	"slices"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// NodeNum is a DataNode's row in the node table: chunks refer to nodes by this
// small number. Numbers begin at 1. One is used again only when nothing refers
// to it any more and all have been used.
type NodeNum uint32

// MaxNodes is above every NodeNum: a chunk keeps each in 16 bits.
const MaxNodes = 1 << 16

// FewReplicas is how many replicas fit into the Chunk itself. A longer list is allocated apart, in rareChunk.
const FewReplicas = 6

// StuckRefs is the reference count that neither rises nor falls: rather than wrap, it keeps its chunk for ever.
const StuckRefs = math.MaxUint32

// Chunk is a chunk that was allocated. Once it has no reference and its upload is over, it is unused for good.
// An unused chunk is garbage while a DataNode holds it, and is forgotten after that.
//
// A cluster has very many chunks, so they are kept small (40 bytes), and by value. Table.Get returns a copy,
// and the caller must Set it again after a change.
type Chunk struct {
	Upload   dfs.UploadID // the upload or pool (IDs reserved for small files) it came from; 0 once a file took it from a pool
	Size     int32        // bytes, at most dfs.MaxChunkSize
	Checksum dfs.Checksum
	Refs     uint32              // files that use it
	few      [FewReplicas]uint16 // nodes that hold it, sorted, 0 after the last; unused when rare has them
	rare     *rareChunk          // nil for nearly all
}

// rareChunk is what few chunks have. It is never changed, only replaced.
type rareChunk struct {
	replicas []NodeNum   // sorted; all of them when there are more than FewReplicas, else none
	damaged  []NodeNum   // sorted; had a replica that was found damaged, and no new one has taken its place
	content  dfs.Content // zero unless the chunk is compressed or has a digest
}

func (c *Chunk) getRare() rareChunk {
	if c.rare == nil {
		return rareChunk{}
	}
	return *c.rare
}

func (c *Chunk) setRare(r rareChunk) {
	if c.rare = nil; len(r.replicas)+len(r.damaged) > 0 || r.content.Length > 0 {
		c.rare = new(r)
	}
}

// Content is zero unless the chunk is compressed or has a digest. Size and Checksum are those of
// the stored bytes.
func (c *Chunk) Content() dfs.Content {
	if c.rare == nil {
		return dfs.Content{}
	}
	return c.rare.content
}

// SharedContent is Content without a copy, and nil for the zero one. It must not be changed.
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

// Length returns how many bytes readers get.
func (c *Chunk) Length() int32 { return max(c.Size, c.Content().Length) } // Content has length 0 for a plain chunk

// inPlace tells whether few has the replicas.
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

// Replicas returns the nodes that hold the chunk, sorted, as a list of its own;
// nil for none.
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

// SetReplicas makes the sorted nodes, all below MaxNodes, those that hold the
// chunk. They must not be changed after that.
func (c *Chunk) SetReplicas(nodes []NodeNum) {
	r := c.getRare()
	c.few, r.replicas = [FewReplicas]uint16{}, nodes
	if len(nodes) <= FewReplicas {
		for i, num := range nodes {
			c.few[i] = uint16(num)
		}
		r.replicas = nil
	}
	c.setRare(r)
}

// SetDamaged makes the sorted nodes those with a damaged replica. They must not
// be changed after that.
func (c *Chunk) SetDamaged(nodes []NodeNum) {
	r := c.getRare()
	r.damaged = nodes
	c.setRare(r)
}

// AddReplica takes note that the node holds the chunk, and tells whether that
// is new. A new replica takes the place of the node's own damaged one, or else of
// any other.
func (c *Chunk) AddReplica(num NodeNum) bool {
	if c.HeldBy(num) {
		return false
	}
	if count := c.ReplicaCount(); count < FewReplicas {
		for ; count > 0 && NodeNum(c.few[count-1]) > num; count-- { // keeps few sorted
			c.few[count] = c.few[count-1]
		}
		c.few[count] = uint16(num)
	} else {
		nodes := c.Replicas()
		at, _ := slices.BinarySearch(nodes, num)
		c.SetReplicas(slices.Insert(nodes, at, num))
	}
	if damaged := c.Damaged(); len(damaged) > 0 {
		c.SetDamaged(replaced(damaged, num))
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

// replaced returns the nodes with damaged replicas after num got a new one: it
// takes the place of its own or else of any other. The slice it is given stays
// as it is.
func replaced(damaged []NodeNum, num NodeNum) []NodeNum {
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

// Replicas returns what c.Replicas would.
func (b *Slab) Replicas(c *Chunk) []NodeNum {
	begin, count := len(*b), c.ReplicaCount()
	if cap(*b)-begin < count {
		*b, begin = make(Slab, 0, max(slabSize, count)), 0
	}
	*b = c.AppendReplicas(*b)
	return (*b)[begin:len(*b):len(*b)]
}
