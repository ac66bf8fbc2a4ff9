package capacity

import (
	"math"
	"slices"
)

// NoLimit is the perRack that lets a rack have all shards of a stripe.
const NoLimit = 1 << 16

// Racks is the bytes that each DataNode offers, by its rack.
type Racks map[string][]int64

// Add takes in a DataNode.
func (r Racks) Add(rack string, bytes int64) { r[rack] = append(r[rack], bytes) }

// Node is a DataNode as the status shows it.
type Node struct {
	ID, Rack      string
	State, Reason string
	Writable      bool
	Free          int64 // its share of a file system that others use too
	Garbage       int64 // bytes that count as free
	Slots         int   // 2 if it can keep pairs
	PairSpace     int64 // of Free: see PairSpace
}

// Offered returns the DataNodes that take chunks, or would if they had space. Each offers whole
// chunks only: placement requires free space for one, however small the file turns out to be.
func Offered(nodes []Node) Racks {
	racks := make(Racks)
	for _, n := range nodes {
		switch {
		case n.State != "up":
		case n.Writable: // garbage may lie on another disk than the free bytes, so their remainders do not add up
			racks.Add(n.Rack, wholeChunks(n.Free)+wholeChunks(n.Garbage))
		case n.Reason == "full" || n.Reason == "inodes" || n.Reason == "quota":
			racks.Add(n.Rack, 0)
		}
	}
	return racks
}

// wholeChunks returns the content of as many chunks of the default size as fit, with their checksums, into free bytes.
func wholeChunks(bytes int64) int64 { return max(0, bytes) / usualChunk * wholeChunk }

// Width returns how many shards a stripe can have, with at most perRack on each rack.
func (r Racks) Width(perRack int) (shards int) {
	for _, nodes := range r {
		shards += min(len(nodes), perRack)
	}
	return shards
}

// Fit is how many bytes of files fit, and in what form.
type Fit struct {
	Bytes        int64
	Data, Parity int
}

// Fits is Holds for a cluster that falls back to a narrower code. With too few DataNodes it uses fewer data shards,
// and then fewer replicas. It also narrows the code if more bytes fit that way, because some nodes are too full for
// the wide code.
func (r Racks) Fits(data, parity, perRack int) Fit {
	nodes := r.Width(NoLimit)
	if nodes == 0 {
		return Fit{Data: data, Parity: parity}
	}
	fit := Fit{Data: max(1, min(data, r.Width(perRack)-parity)), Parity: min(parity, nodes-1)}
	fit.Bytes = r.Holds(1, fit.Parity, NoLimit)
	for narrower := 2; narrower <= fit.Data; narrower++ {
		fit.Bytes = max(fit.Bytes, r.Holds(narrower, parity, perRack))
	}
	return fit
}

// codingSpace is what coding needs on each DataNode of a stripe to work in: a chunk is written as
// replicas first, and those stay until its stripe is complete.
const codingSpace = 2 * wholeChunk

// Writable is Fits for files that are yet to be written.
func (r Racks) Writable(data, parity, perRack int) Fit {
	all := max(1, r.Width(NoLimit))
	working := min(all, 2*(data+parity)) // one stripe is encoded while the next fills
	share := codingSpace * int64(working) / int64(all)
	forStripes := make(Racks)
	for rack, nodes := range r {
		for _, bytes := range nodes {
			forStripes.Add(rack, max(0, bytes-share))
		}
	}
	fit := forStripes.Fits(data, parity, perRack)
	fit.Bytes = max(fit.Bytes, r.Fits(1, parity, NoLimit).Bytes)
	return fit
}

// Holds returns how many bytes of data fit with a code, if no rack may have more than perRack
// shards of a stripe.
//
// The height h of some stripes is the sum of their shard sizes, counting one shard of each. They can put at most
// h bytes on a node, and perRack*h on a rack. They fit if the nodes can take (data+parity)*h bytes within those
// bounds. For example, nodes with 10, 10 and 100 free bytes hold 20 bytes at two replicas.
func (r Racks) Holds(data, parity, perRack int) int64 {
	width := data + parity
	height := r.heightOnAnyRack(width)
	if perRack < width {
		height = r.heightWithin(height, width, perRack)
	}
	return min(height, math.MaxInt64/int64(data)) * int64(data)
}

// heightOnAnyRack returns the greatest height without a limit for racks. However large the k largest nodes are,
// each takes only one shard of a stripe, so the other nodes must hold the other width-k shards.
func (r Racks) heightOnAnyRack(width int) int64 {
	var free []int64
	for _, nodes := range r {
		free = append(free, nodes...)
	}
	if len(free) < width {
		return 0
	}
	slices.Sort(free)
	height := int64(math.MaxInt64)
	for k := range width {
		var rest int64
		for _, bytes := range free[:len(free)-k] {
			rest += min(max(bytes, 0), math.MaxInt64-rest)
		}
		height = min(height, rest/int64(width-k))
	}
	return height
}

// heightWithin bisects for the greatest height, up to bound, that fits with at most perRack shards on each rack.
func (r Racks) heightWithin(bound int64, width, perRack int) int64 {
	low, high := 0.0, float64(min(bound, 1<<62))
	for range 48 {
		h, freeSpace := (low+high)/2, 0.0
		for _, nodes := range r {
			shards := 0.0
			for _, bytes := range nodes {
				shards += min(float64(bytes)/max(h, 1), 1)
			}
			freeSpace += min(shards, float64(perRack))
		}
		if freeSpace >= float64(width) {
			low = h
		} else {
			high = h
		}
	}
	return int64(high)
}

// most is Holds for the best code with a parity.
func (r Racks) most(maxData, parity, perRack int) (bytes int64) {
	for data := 1; data <= maxData; data++ {
		bytes = max(bytes, r.Holds(data, parity, perRack))
	}
	return bytes
}

// CanSpan tells whether DataNodes of these sizes can afford stripes that survive the loss of a rack:
// with those they hold about as much as their largest rack would alone. So a small new rack costs
// no capacity.
func (r Racks) CanSpan(maxData, parity int) bool {
	const tolerance = 0.9 // disks of one nominal size differ a little
	spread := float64(r.most(maxData, parity, parity))
	for name, rack := range r {
		alone := Racks{name: rack}.most(maxData, parity, NoLimit)
		if spread < tolerance*float64(alone) {
			return false
		}
	}
	return true
}
