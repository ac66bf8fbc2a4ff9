package striping

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/placement"
)

const (
	maxTasks     = 64        // of a kind, that one DataNode has at a time
	maxTaskBytes = 128 << 20 // of the shards of those; orders to trim are void if they wait long
	maxOrders    = 64        // in one heartbeat's response
	maxPatience  = 10        // times Config.Timeout that an order may wait behind others
)

// task is an order to a DataNode, until it is done or given up.
type task struct {
	kind    string
	node    fsm.NodeNum
	shard   int           // that is reconstructed; the first parity for the others
	victims []int         // shards that are trimmed
	keepers []fsm.NodeNum // of each shard; nil when any holder will do
	keep    int           // of a protocol.OrderTrim: how many holders in service must confirm
	urgent  bool          // see protocol.Order.Urgent
	partner dfs.ChunkID   // of the shard that is reconstructed; 0 for none

	incarnation uint64 // of the node
	planned     time.Time
	delivered   time.Time   // zero before
	chunk       dfs.ChunkID // of its order, once that is delivered
	result      *protocol.OrderResult
}

func (t *task) trims() bool { return len(t.victims) > 0 }

// lacksApart tells whether an audit has ended without confirming the pairs on two disks.
func (t *task) lacksApart() bool {
	return t.kind == protocol.OrderAudit && t.result != nil && !t.result.Apart && len(pairKeepers(t.keepers)) > 0
}

// load is the tasks of a DataNode, by their kind.
type load struct{ count, bytes map[string]int64 }

func (s *step) loadOf(num fsm.NodeNum) *load {
	if s.loads[num] == nil {
		s.loads[num] = &load{make(map[string]int64), make(map[string]int64)}
	}
	return s.loads[num]
}

// busy tells whether a node has enough tasks of a kind.
func (s *step) busy(num fsm.NodeNum, kind string) bool {
	l := s.loadOf(num)
	return l.count[kind] >= maxTasks || l.bytes[kind] >= maxTaskBytes
}

// charge counts a task, and what it will do to its node.
func (s *step) charge(t *task, shards []fsm.Chunk) {
	l := s.loadOf(t.node)
	l.count[t.kind]++
	l.bytes[t.kind] += shards[t.shard].Size
	if t.kind == protocol.OrderReconstruct {
		s.add(t.node, shards[t.shard].Size)
	}
	for _, shard := range t.victims {
		if slices.Contains(shards[shard].Replicas, t.node) {
			s.add(t.node, -shards[shard].Size)
		}
	}
}

// assign gives tasks to a stripe: all of them, or none while one of their nodes is busy.
func (s *step) assign(w *work, shards []fsm.Chunk, tasks ...*task) bool {
	if slices.ContainsFunc(tasks, func(t *task) bool { return s.busy(t.node, t.kind) }) {
		return false
	}
	for _, t := range tasks {
		t.incarnation, t.planned = s.nodes[t.node].Incarnation, s.now
		s.charge(t, shards)
	}
	w.tasks = tasks
	return true
}

// settle ends the tasks of a stripe that are done or hopeless, and counts the others.
func (s *step) settle(id dfs.ChunkID, w *work) {
	stripe := s.stripe(id)
	if stripe == nil {
		return
	}
	shards := s.State.ShardsOf(stripe)
	if s.Outdated || s.Partition {
		w.withdrawTrims()
	}
	w.tasks = slices.DeleteFunc(w.tasks, func(t *task) bool {
		if s.done(t, w, shards) {
			s.progress[t.node] = s.now
			return true
		}
		if failure := s.hopeless(t); failure != "" {
			w.failure, w.rest = failure, s.now.Add(failureRest)
			w.failed = t.node
			if len(s.failures) < maxFailures {
				s.failures = append(s.failures, failure)
			}
			return true
		}
		s.charge(t, shards)
		return false
	})
	if w.failure != "" && stripe.Phase == fsm.Encoding {
		w.tasks = nil // the stripe is dropped, whatever comes of the others
	}
	if slices.ContainsFunc(w.tasks, func(t *task) bool { return !t.trims() }) {
		s.add(w.leaves, -w.leaving) // until its trim is charged
	}
	for i, keeper := range w.keepers {
		charged := slices.ContainsFunc(w.tasks, func(t *task) bool { return t.kind == protocol.OrderReconstruct && t.shard == i })
		if !charged && !slices.Contains(shards[i].Replicas, keeper) {
			s.add(keeper, shards[i].Size)
		}
	}
}

func (s *step) done(t *task, w *work, shards []fsm.Chunk) bool {
	switch t.kind {
	case protocol.OrderReconstruct:
		return s.State.Reported(t.node, shards[t.shard].ID)
	case protocol.OrderEncode:
		return s.lacking(w.keepers, shards) == nil
	case protocol.OrderAudit:
		if t.result != nil && t.result.Error == "" && len(t.result.Parity) == len(shards)-t.shard && !t.lacksApart() {
			w.proved = t.result.Parity
		}
		return w.proved != nil
	}
	return !slices.ContainsFunc(t.victims, func(shard int) bool { return slices.Contains(shards[shard].Replicas, t.node) })
}

// hopeless tells why a task that is not done is not waited for any more, "" if it is.
func (s *step) hopeless(t *task) string {
	n, since := s.nodes[t.node], cmp.Or(t.delivered, t.planned)
	switch waited := s.now.Sub(since); {
	case n == nil || !n.up() || n.Incarnation != t.incarnation:
		return "a DataNode has stopped or restarted"
	case t.result != nil && t.result.Error != "":
		return string(n.ID) + ": " + t.result.Error
	case t.lacksApart():
		return string(n.ID) + " has not confirmed that the shards of each pair are on different disks"
	case t.trims() && waited >= s.config.TrimVoid, waited >= maxPatience*s.config.Timeout,
		waited >= s.config.Timeout && s.now.Sub(s.progress[t.node]) >= s.config.Timeout:
		return string(n.ID) + " took too long to " + t.kind
	}
	return ""
}

// lacking returns the shards that their keepers have not reported.
func (s *site) lacking(keepers []fsm.NodeNum, shards []fsm.Chunk) (indexes []int) {
	for i, keeper := range keepers {
		if keeper != 0 && !s.State.Reported(keeper, shards[i].ID) {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// Waiting tells whether there is an order that a DataNode has not been given.
func (p *Planner) Waiting(num fsm.NodeNum) bool {
	for _, w := range p.active {
		if slices.ContainsFunc(w.tasks, func(t *task) bool { return t.node == num && t.delivered.IsZero() }) {
			return true
		}
	}
	return false
}

// Take returns the orders that a DataNode has not been given; none is given twice. The state must not
// be stale. Unless mayTrim, those that take replicas away wait.
func (p *Planner) Take(state *fsm.State, num fsm.NodeNum, mayTrim bool, now time.Time) (orders []protocol.Order) {
	for _, id := range slices.Sorted(maps.Keys(p.active)) {
		stripe := state.StripeOf(id)
		for _, t := range p.active[id].tasks {
			if stripe == nil || t.node != num || !t.delivered.IsZero() || len(orders) == maxOrders || t.trims() && !mayTrim {
				continue
			}
			if t.kind == protocol.OrderTrimShards && stripe.Phase != fsm.Sealed {
				continue
			}
			if t.delivered = now; t.trims() {
				p.trimmed[id] = now
			}
			order := t.order(state, stripe)
			t.chunk = order.Chunk
			order.Reserve = p.active[id].reserve
			orders = append(orders, order)
		}
	}
	return orders
}

func (t *task) order(state *fsm.State, stripe *fsm.Stripe) protocol.Order {
	shards := state.ShardsOf(stripe)
	own := &shards[t.shard]
	order := protocol.Order{Kind: t.kind, Chunk: own.ID, Urgent: t.urgent}
	if t.kind == protocol.OrderTrim {
		order.Size, order.CRC32C, order.Keep = own.Size, own.Checksum, t.keep
		order.Keepers = targets(state, t.keepers, fsm.Up, dfs.MaxReplication)
		return order
	}
	for _, shard := range t.victims {
		order.Chunks = append(order.Chunks, shards[shard].ID)
	}
	if stripe.Replaces != 0 && t.kind == protocol.OrderReconstruct {
		stripe = state.StripeOf(stripe.Replaces) // only that has parity yet
	}
	order.Stripe = Layout(state, stripe, fsm.Suspect)
	for i, keeper := range t.keepers {
		if t.kind != protocol.OrderEncode || i >= len(stripe.Data) {
			order.Stripe.Shards[i].Holders = targets(state, []fsm.NodeNum{keeper}, fsm.Down, 1)
		}
		if partner := partnerOf(t.keepers, i); partner >= 0 {
			order.Stripe.Shards[i].Partner = shards[partner].ID
		}
	}
	if t.partner != 0 {
		at := slices.IndexFunc(order.Stripe.Shards, func(shard protocol.Shard) bool { return shard.ID == own.ID })
		order.Stripe.Shards[at].Partner = t.partner
	}
	if t.kind == protocol.OrderAudit {
		order.Keepers = targets(state, pairKeepers(t.keepers), fsm.Down, len(t.keepers))
	}
	return order
}

// Layout describes a stripe to a DataNode, with the holders whose liveness is no worse than one.
func Layout(state *fsm.State, stripe *fsm.Stripe, worst fsm.Liveness) *protocol.Stripe {
	layout := &protocol.Stripe{Data: len(stripe.Data)}
	for _, c := range state.ShardsOf(stripe) {
		layout.Shards = append(layout.Shards, protocol.Shard{
			ChunkInfo: protocol.ChunkInfo{ID: c.ID, Size: c.Size, CRC32C: c.Checksum},
			Holders:   targets(state, placement.ByLot(c.Replicas, uint64(c.ID)), worst, protocol.MaxShardHolders),
		})
	}
	return layout
}

// targets returns where at most limit of some nodes are, those that are up first.
func targets(state *fsm.State, nums []fsm.NodeNum, worst fsm.Liveness, limit int) (found []protocol.Target) {
	for liveness := fsm.Up; liveness <= worst; liveness++ {
		for _, num := range nums {
			if n, known := state.NodeByNum(num); known && n.URL != "" && n.Liveness == liveness && len(found) < limit {
				found = append(found, protocol.Target{ID: n.ID, URL: n.URL})
			}
		}
	}
	return found
}

// Note takes in what a DataNode says has come of its orders. Only the node that was given an order
// can answer it.
func (p *Planner) Note(num fsm.NodeNum, results []protocol.OrderResult) {
	for i, result := range results {
		if w := p.workOn(result.Stripe); w != nil {
			at := slices.IndexFunc(w.tasks, func(t *task) bool {
				return t.node == num && t.kind == result.Kind && t.chunk == result.Chunk && !t.delivered.IsZero() && t.result == nil
			})
			if at >= 0 {
				w.tasks[at].result = &results[i]
			}
		}
	}
}

// workOn returns the work on a stripe, or on its replacement.
func (p *Planner) workOn(stripe dfs.ChunkID) *work {
	if w := p.active[stripe]; w != nil {
		return w
	}
	for _, w := range p.active {
		if w.replaces == stripe {
			return w
		}
	}
	return nil
}
