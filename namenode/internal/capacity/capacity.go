package capacity

import (
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Racks is the bytes that each DataNode offers, by its rack.
type Racks map[string][]int64

// Add takes in a DataNode.
func (r Racks) Add(rack string, bytes int64) { r[rack] = append(r[rack], bytes) }

// Holds returns how many bytes of data fit with a redundancy, if no rack may have more than perRack
// shards of a stripe.
//
// Stripes whose shard sizes add up to h can put at most h bytes on a node, and perRack*h on a rack.
// They fit if that leaves room for Width*h bytes.
func (r Racks) Holds(code dfs.Redundancy, perRack int) int64 {
	var low, high float64
	for _, nodes := range r {
		for _, bytes := range nodes {
			high += float64(bytes)
		}
	}
	for range 48 {
		h, room := (low+high)/2, 0.0
		for _, nodes := range r {
			shards := 0.0
			for _, bytes := range nodes {
				shards += min(float64(bytes)/max(h, 1), 1)
			}
			room += min(shards, float64(perRack))
		}
		if room >= float64(code.Width()) {
			low = h
		} else {
			high = h
		}
	}
	return int64(high) * int64(code.Data)
}

// most is Holds for the best code with a parity.
func (r Racks) most(parity uint8, perRack int) (bytes int64) {
	for data := range uint8(dfs.MaxDataShards) {
		bytes = max(bytes, r.Holds(dfs.Redundancy{Data: data + 1, Parity: parity}, perRack))
	}
	return bytes
}

// SpansRacks tells whether the DataNodes can afford stripes that survive the loss of a rack: with those
// they hold about as much as their largest rack would alone. So a small new rack costs no capacity.
func SpansRacks(nodes []fsm.Node, parity uint8) bool {
	const tolerance = 0.9 // disks of one nominal size differ a little
	all := make(Racks)
	for i := range nodes {
		all.Add(nodes[i].Rack, nodes[i].Capacity)
	}
	spread := float64(all.most(parity, int(parity)))
	for name, rack := range all {
		alone := Racks{name: rack}.most(parity, len(rack))
		if spread < tolerance*float64(alone) {
			return false
		}
	}
	return true
}
