package striping

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// DrainOutlook says why a drain cannot finish. The zero value means that it can.
type DrainOutlook struct {
	// Replicas is the highest replication for which too few DataNodes would remain, and Nodes how many would.
	Replicas, Nodes int
	// MissingSpace is about how many bytes find no DataNode that may hold them and has space.
	MissingSpace int64
}

// drainCheck simulates the placement of all chunks that must leave the draining nodes.
type drainCheck struct {
	DrainOutlook
	*site
}

// newDrainCheck changes the site's nodes to how they will be in the end: writable, and without garbage.
func newDrainCheck(s *site) *drainCheck {
	const usable = 0.9 // of the free space: the planners will not pack it as tightly as the simulation does
	for _, n := range s.all {
		n.Used -= s.Garbage[n.Num]
		n.Free += s.Garbage[n.Num]
		n.Usable = int64(usable * float64(n.Free))
		n.EmptiestDisk = 0 // means unknown: the reported value says what fits now, not in the end
		n.Writable = true  // a node that is starting will become writable
	}
	return &drainCheck{site: s}
}

// CheckDrain finds out whether the other DataNodes can take the chunks of node num, besides what other drains
// and repair will bring them. It looks at all files, as Scan does.
func CheckDrain(v *View, num fsm.NodeNum) DrainOutlook {
	s := newScanner(v)
	leaving := s.nodes[num]
	if leaving == nil || !leaving.Live() {
		return DrainOutlook{}
	}
	leaving.counts = false
	leaving.Service = fsm.Draining
	d := newDrainCheck(s.site)
	holdsAnything := false // without chunks on the node, its drain always finishes
	const alsoUncodable = true
	s.walkChunks(func(c *fsm.Chunk, want wantedStorage) {
		if slices.Contains(c.Replicas, num) {
			holdsAnything = true
		}
		if stripe := s.State.StripeOf(c.ID); stripe != nil && stripe.Phase != fsm.Encoding {
			s.wanted[c.ID] = want.replication // for replicasOf; the chunk is placed with its stripe, below
		} else if s.hasLiveReplica(c) {
			d.replicate([]fsm.Chunk{*c}, []int{int(want.replication)})
		}
	}, alsoUncodable)
	var narrower []*fsm.Stripe // stripes that must be re-encoded with fewer shards
	for stripe := range s.State.Stripes {
		shards := s.State.ShardsOf(stripe)
		if !holdsAnything {
			holdsAnything = s.heldBy(shards, func(n *node) bool { return n == leaving })
		}
		switch counts := s.replicasOf(stripe, shards); {
		case stripe.Phase == fsm.Encoding: // its chunks were counted as replicas above
		case stripe.Phase == fsm.Dissolving, slices.Max(counts) > stripe.Code().Replication():
			d.replicate(shards, counts) // its chunks will get their replicas back
		case !s.settled(stripe, shards):
			relocated := d.tryRelocate(stripe, shards)
			if !relocated && s.heldBy(shards, (*node).leaving) {
				narrower = append(narrower, stripe)
			}
		}
	}
	if !holdsAnything {
		return DrainOutlook{}
	}
	d.recode(&s.Findings, narrower)
	return d.DrainOutlook
}

// enoughNodes tells whether enough nodes remain for so many replicas. If not, it records that in the outlook.
func (d *drainCheck) enoughNodes(replicas int) bool {
	nodes := d.count((*node).working)
	if nodes < replicas {
		d.Replicas = max(d.Replicas, replicas)
		d.Nodes = nodes
	}
	return nodes >= replicas
}

// replicate simulates giving chunks their counts of replicas, and adds what does not fit to MissingSpace.
// Only chunks that a draining node holds can add to it: the others do not hold up a drain.
func (d *drainCheck) replicate(chunks []fsm.Chunk, counts []int) {
	targets, _ := d.placeReplicas(chunks, counts)
	for i, c := range chunks {
		for _, num := range targets[i] {
			d.addUsed(num, c.Size)
		}
		lacking := counts[i] - len(d.filter(c.Replicas, (*node).Serving)) - len(targets[i])
		if lacking > 0 && d.heldBy(chunks, (*node).leaving) && d.enoughNodes(counts[i]) {
			d.MissingSpace += int64(lacking) * c.Size
		}
	}
}

// tryRelocate simulates moving the shards of a stripe to the remaining nodes, and charges the shards to those
// nodes. It returns false, and charges nothing, if the stripe cannot keep its code there.
func (d *drainCheck) tryRelocate(stripe *fsm.Stripe, shards []fsm.Chunk) bool {
	retained := d.eventualRetained(shards, stripe.Parity, (*node).takes)
	for i, retainedNode := range retained {
		if !slices.Contains(shards[i].Replicas, retainedNode) {
			d.addUsed(retainedNode, shards[i].Size)
		}
	}
	return retained != nil
}

// recode adds to MissingSpace what is lacking to re-encode stripes with a narrower code. That needs space for the
// new stripes, and also for the temporary replicas of one stripe at a time.
func (d *drainCheck) recode(f *Findings, stripes []*fsm.Stripe) {
	var all conversion
	var temporary int64 // bytes: the data of the largest stripe
	// All stripes are estimated with one code: the fewest data shards and the most parity of any of them.
	target := dfs.Redundancy{Data: dfs.MaxDataShards}
	for _, stripe := range stripes {
		shards := d.State.ShardsOf(stripe)
		if !d.enoughNodes(slices.Max(f.replicasOf(stripe, shards))) {
			continue
		}
		all.add(shards)
		temporary = max(temporary, int64(len(stripe.Data))*largestShard(shards))
		target.Data = min(target.Data, stripe.Code().Data)
		target.Parity = max(target.Parity, stripe.Parity)
		if !d.replicasFit(f, stripe, shards) {
			d.MissingSpace = max(d.MissingSpace, d.extraBytes(f, stripe, shards))
		}
	}
	if all.bytes > 0 {
		all.bytes += temporary
		d.MissingSpace += d.leastShortfall(&all, d.widest(target, all.largest))
	}
}
