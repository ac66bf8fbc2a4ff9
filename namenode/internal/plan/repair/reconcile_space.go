package repair

import (
	"maps"
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/internal/plan"
)

// reserveShare keeps 1/reserveShare of each DataNode free for users' writes.
const reserveShare = 10

// spacePlanner simulates the placement of missing replicas, to find out whether a higher replication fits.
type spacePlanner struct {
	state  *fsm.State
	spare  map[fsm.NodeNum]int64         // bytes, of the DataNodes in service; nil until it is needed
	placed map[dfs.ChunkID][]fsm.NodeNum // holders of the shared chunks that were given replicas
}

// measure starts from the free space, less what repair still has to copy.
func (r *spacePlanner) measure() {
	r.spare = make(map[fsm.NodeNum]int64)
	r.placed = make(map[dfs.ChunkID][]fsm.NodeNum)
	for _, n := range plan.NodesOf(r.state) {
		switch {
		case n.Absent() || !n.InService(): // neither a holder nor a target
		case n.Writable:
			r.spare[n.Num] = n.Free - (n.Used+n.Free)/reserveShare
		default:
			r.spare[n.Num] = 0 // its replicas count, but it has no space for more
		}
	}
	for file := range r.state.WalkDistinct {
		for i := range file.Contents {
			r.place(&file.Contents[i], file.Replication, r.placed)
		}
	}
}

// admit takes the space for a higher replication of some chunks, or nothing if it is not there.
func (r *spacePlanner) admit(chunks []dfs.ChunkID, replication int) bool {
	if r.spare == nil {
		r.measure()
	}
	before := maps.Clone(r.spare)
	placed := make(map[dfs.ChunkID][]fsm.NodeNum)
	for _, id := range chunks {
		c, _ := r.state.Chunk(id) // its file holds it
		if placed[id] == nil && !r.place(&c, replication, placed) {
			r.spare = before
			return false
		}
	}
	maps.Copy(r.placed, placed)
	return true
}

// place charges the missing replicas of a chunk to the DataNodes with the most space, and tells
// whether they fit. Replicas for which there is no DataNode at all take no space.
func (r *spacePlanner) place(c *fsm.Chunk, replication int, placed map[dfs.ChunkID][]fsm.NodeNum) (fits bool) {
	// A chunk whose parity protects it well enough needs no replicas.
	if stripe := r.state.StripeOf(c.ID); stripe != nil && stripe.Phase == fsm.Sealed && stripe.Code().Replication() >= replication {
		return true
	}
	holders, seen := r.placed[c.ID]
	if !seen {
		holders = c.Replicas
	}
	toPlace := min(replication, len(r.spare))
	for _, num := range holders {
		if _, serving := r.spare[num]; serving {
			toPlace--
		}
	}
	fits = true
	for range toPlace {
		best := r.emptiestBut(holders)
		r.spare[best] -= c.Size
		fits = fits && r.spare[best] >= 0
		holders = append(slices.Clip(holders), best)
	}
	if toPlace > 0 && c.Refs > 1 {
		placed[c.ID] = holders
	}
	return fits
}

// emptiestBut returns the node with the most spare space that is no holder, or 0. A tie goes to the lowest number.
func (r *spacePlanner) emptiestBut(holders []fsm.NodeNum) (best fsm.NodeNum) {
	for num, spare := range r.spare {
		better := best == 0 || spare > r.spare[best] || spare == r.spare[best] && num < best
		if better && !slices.Contains(holders, num) {
			best = num
		}
	}
	return best
}
