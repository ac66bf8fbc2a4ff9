package striping

import (
	"maps"
	"math"
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/capacity"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/plan"
)

// maxDrives bounds the drives of a DataNode of the world, so that a set of all drives fits into a uint.
const maxDrives = 6

// drives is the disks of a DataNode. The planners never see them. A DataNode without any has one.
type drives struct {
	sizes []int64
	on    map[dfs.ChunkID]int
	heard bool // by the present leader
}

// addServer adds a DataNode with drives of so many chunks each.
func (w *world) addServer(rack string, chunks ...int64) *disk {
	w.addNode(rack)
	d := w.disks[len(w.disks)-1]
	d.capacity = 0
	d.on = make(map[dfs.ChunkID]int)
	for _, count := range chunks {
		d.sizes = append(d.sizes, count*chunkSize+chunkSize/4)
		d.capacity += count*chunkSize + chunkSize/4
	}
	w.report()
	return d
}

func (w *world) setShardsPerServer(value string) {
	values, revision := w.state().Config()
	w.must(&fsm.SetConfig{Revision: revision, Values: clusterconfig.Table(values).Set(clusterconfig.ShardsPerServer, value, false)})
}

func (d *disk) freeByDrive() []int64 {
	free := slices.Clone(d.sizes)
	for id, drive := range d.on {
		free[drive] -= d.chunks[id]
	}
	return free
}

// free leaves out what drives have taken of their reserves.
func (d *disk) free() (bytes int64) {
	if d.sizes == nil {
		return max(0, d.capacity-d.used())
	}
	for _, free := range d.freeByDrive() {
		bytes += max(0, free)
	}
	return bytes
}

// putApart puts a chunk on the emptiest drive with room that does not have its partner, if there is one.
// With a partner, it may use the reserve.
func (d *disk) putApart(id, partner dfs.ChunkID) {
	if d.sizes == nil {
		return
	}
	delete(d.on, id)
	free := d.freeByDrive()
	others := slices.Clone(free)
	if d.chunks[partner] > 0 {
		others[d.on[partner]] = math.MinInt32
	}
	if slices.Max(others)+d.reserve >= d.chunks[id] {
		free = others
	}
	d.on[id] = slices.Index(free, slices.Max(free))
}

// assignDrives follows the chunks that were stored or removed without a word about drives.
func (d *disk) assignDrives() {
	maps.DeleteFunc(d.on, func(id dfs.ChunkID, _ int) bool { return d.chunks[id] == 0 })
	if d.sizes == nil || len(d.on) == len(d.chunks) {
		return
	}
	for _, id := range slices.Sorted(maps.Keys(d.chunks)) {
		if _, assigned := d.on[id]; !assigned {
			d.putApart(id, 0)
		}
	}
}

// loseDrive empties a drive, as its replacement does.
func (d *disk) loseDrive(drive int) {
	maps.DeleteFunc(d.chunks, func(id dfs.ChunkID, _ int64) bool { return d.on[id] == drive })
	d.assignDrives()
}

// separatePairs has the holders of the pairs in an order separate them. It tells whether they were
// apart before, and whether they are now.
func (w *world) separatePairs(s *protocol.Stripe) (were, are bool) {
	were, are = true, true
	for _, shard := range s.Shards {
		if shard.Partner == 0 {
			continue
		}
		d := w.diskOf(shard.Holders[0])
		if d.on[shard.ID] == d.on[shard.Partner] {
			were = false
			d.putApart(shard.ID, shard.Partner)
		}
		are = are && d.on[shard.ID] != d.on[shard.Partner]
	}
	return were, are
}

// sweep returns one chunk of each pair that a DataNode has on one drive. With separate, it moves what it can first.
func (w *world) sweep(d *disk, separate bool) (shared []dfs.ChunkID) {
	for _, s := range SiblingsOf(w.state(), d.num, slices.Sorted(maps.Keys(d.chunks))) {
		together := func() bool { return s.Chunk < s.Partner && d.chunks[s.Partner] > 0 && d.on[s.Chunk] == d.on[s.Partner] }
		if separate && together() {
			d.putApart(s.Chunk, s.Partner)
		}
		if together() {
			shared = append(shared, s.Chunk)
		}
	}
	return shared
}

// pairs returns what the leader knows about pairs, but for those on one drive.
func (w *world) pairs() plan.PairView {
	view := plan.PairViewOf(w.state())
	view.Nodes = make(map[fsm.NodeNum]plan.PairNode)
	for _, d := range w.disks {
		if d.heard {
			report := protocol.PairReport{Slots: min(2, max(1, len(d.sizes))), PairSpace: capacity.PairSpace(d.freeByDrive()), PairsChecked: true}
			view.Nodes[d.num] = plan.PairNode{PairReport: report}
		}
	}
	return view
}

// sweptPairs is pairs once the DataNodes have swept.
func (w *world) sweptPairs() plan.PairView {
	view := w.pairs()
	for _, d := range w.disks {
		if n, heard := view.Nodes[d.num]; heard && !d.down && d.sizes != nil {
			n.Shared = w.sweep(d, false)
			n.SharedPairs = int64(len(n.Shared))
			view.Nodes[d.num] = n
		}
	}
	return view
}

// balanceDrives moves one chunk from the fullest drive to the emptiest, if they differ by over a fifth.
// No chunk joins another shard of its stripe.
func (w *world) balanceDrives(d *disk) {
	if d.down || len(d.sizes) < 2 {
		return
	}
	free := d.freeByDrive()
	shares := make([]float64, len(free))
	for i := range free {
		shares[i] = float64(free[i]) / float64(d.sizes[i])
	}
	from, to := slices.Index(shares, slices.Min(shares)), slices.Index(shares, slices.Max(shares))
	if shares[to]-shares[from] <= 0.2 || free[to] < chunkSize {
		return
	}
	isOnTarget := func(id dfs.ChunkID) bool { return d.chunks[id] > 0 && d.on[id] == to }
	for _, id := range slices.Sorted(maps.Keys(d.chunks)) {
		if d.on[id] != from {
			continue
		}
		siblings := SiblingsOf(w.state(), d.num, []dfs.ChunkID{id})
		if len(siblings) == 0 || !slices.ContainsFunc(siblings[0].Others, isOnTarget) {
			d.on[id] = to
			return
		}
	}
}
