package striping

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// motive is why a stripe is to be dissolved. The higher, the more urgent.
type motive uint8

const (
	smaller motive = iota + 1 // its chunks would take less room with another code
	unused                    // some of its chunks were deleted
	larger                    // it does not fit the cluster or the policy, and its chunks will take more room
	raised                    // a chunk needs more protection than it gives
	broken                    // it has lost more shards than it can make up for: the others need replicas
)

// change is a sealed stripe that is to be dissolved.
type change struct {
	stripe dfs.ChunkID
	why    motive
	target dfs.Redundancy // what its chunks are to become
	margin int
}

func (s *scanner) wish(stripe *fsm.Stripe, why motive, target dfs.Redundancy) {
	if known := s.changed[stripe.ID]; stripe.Phase == fsm.Sealed && (known == nil || known.why < why) {
		s.changed[stripe.ID] = &change{stripe: stripe.ID, why: why, target: target}
	}
}

// judgeWhole finds the motives that depend on no file.
func (s *scanner) judgeWhole(stripe *fsm.Stripe, shards []fsm.Chunk) {
	copies := dfs.Copies(stripe.Code().Replication())
	if code := s.fit(stripe.Code()); code != stripe.Code() {
		s.wish(stripe, larger, code)
	}
	if !slices.ContainsFunc(shards, func(c fsm.Chunk) bool { return c.Refs > 0 }) {
		s.wish(stripe, unused, copies)
	}
	lost, expected, leaving := 0, false, false
	for i := range shards {
		if !slices.ContainsFunc(shards[i].Replicas, func(num fsm.NodeNum) bool { return s.nodes[num] != nil && s.nodes[num].live() }) {
			lost, expected = lost+1, expected || len(s.those(shards[i].Replicas, func(n *node) bool { return n.counts })) > 0
		}
	}
	for i := 0; i < len(shards) && lost > int(stripe.Parity); i++ {
		leaving = leaving || len(s.those(shards[i].Replicas, func(n *node) bool { return n.live() && !n.serving() })) > 0
	}
	if lost > int(stripe.Parity) && (leaving || !expected) {
		s.wish(stripe, broken, copies)
	}
}

// extra returns how many bytes more the chunks of a stripe take once they have their replicas.
func (s *site) extra(f *Findings, stripe *fsm.Stripe, shards []fsm.Chunk) (bytes int64) {
	for i, id := range stripe.Data {
		if shards[i].Refs > 0 {
			bytes += shards[i].Size * int64(max(0, f.wantedOf(stripe, id)-len(s.those(shards[i].Replicas, (*node).serving))))
		}
	}
	return bytes
}

// obstacle tells why a stripe cannot be dissolved now, none if it can.
func (s *site) obstacle(f *Findings, c *change, stripe *fsm.Stripe, shards []fsm.Chunk) cause {
	free, spare := s.room()
	extra := s.extra(f, stripe, shards)
	switch {
	case s.Partition && s.margin(stripe, shards) > 0, c.why < raised && c.target.Coded() && !s.possible(c.target):
		return nodesDown
	case extra > free, c.why == larger && extra > spare:
		return noRoom
	}
	serving := s.count((*node).serving)
	for i, id := range stripe.Data {
		if shards[i].Refs > 0 && c.why < raised && !s.canHold(&shards[i], min(serving, f.wantedOf(stripe, id))) {
			return noRoom
		}
	}
	return none
}

// growth returns how many bytes more the chunks of a stripe take in another form than now.
func (s *site) growth(shards []fsm.Chunk, target dfs.Redundancy) (bytes int64) {
	for i := range shards {
		if shards[i].Refs > 0 {
			bytes += int64(target.Cost() * float64(shards[i].Size))
		}
		bytes -= shards[i].Size * int64(len(s.those(shards[i].Replicas, func(n *node) bool { return n.counts })))
	}
	return bytes
}

func (s *scanner) missingRoom() int64 {
	var needed, first int64
	for _, c := range s.changes {
		if c.why == larger {
			stripe := s.State.StripeOf(c.stripe)
			shards := s.State.ShardsOf(stripe)
			needed, first = needed+s.growth(shards, c.target), max(first, s.extra(&s.Findings, stripe, shards))
		}
	}
	_, spare := s.room()
	return max(0, max(needed, first)-spare)
}

// MissingRoomWithout returns how many bytes of free space are lacking to re-encode the stripes
// that would not fit the cluster without a DataNode; 0 when all would fit.
func MissingRoomWithout(v *View, num fsm.NodeNum) int64 {
	s := newSite(v)
	if s.nodes[num] == nil || !s.nodes[num].counts {
		return 0
	}
	s.nodes[num].counts = false
	s.measure()
	var needed int64
	for stripe := range v.State.Stripes {
		if code := s.fit(stripe.Code()); code != stripe.Code() {
			needed += s.growth(v.State.ShardsOf(stripe), code)
		}
	}
	_, spare := s.room()
	return max(0, needed-spare)
}
