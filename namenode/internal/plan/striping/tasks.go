package striping

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/plan"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/commands"
)

// This file connects the planner with the command queue (package commands). It limits the tasks of each DataNode,
// checks whether a task is still needed, and builds its command. doc.go explains the terms.

const (
	maxTasks     = 64        // tasks of one kind that a DataNode has at a time
	maxTaskBytes = 128 << 20 // bytes of the shards in those tasks; a command to trim expires in a long queue
)

// Task is the work of a command about a stripe. It does not change once it is assigned.
type Task struct {
	work     *work  // the active stripe that waits for the task
	kind     string // of the protocol.Command
	node     fsm.NodeNum
	shard    int           // the index of the shard to reconstruct or trim; for a whole stripe, the first parity
	victims  []int         // the indexes of the shards that the node trims
	retained []fsm.NodeNum // by shard, or nil when any holder will do; for a CommandTrim, the holders that stay
	keep     int           // of a protocol.CommandTrim: how many holders in service must confirm
	urgent   bool          // see protocol.Command.Urgent
	partner  dfs.ChunkID   // of the shard that is reconstructed; 0 for none

	incarnation uint64 // of the node
	reserve     bool   // see protocol.Command.Reserve
}

func (t *Task) trims() bool { return len(t.victims) > 0 }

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

// charge adds a task to the load of its node, and applies the bytes that it will add or free there.
func (s *step) charge(t *Task, shards []fsm.Chunk) {
	l := s.loadOf(t.node)
	l.count[t.kind]++
	l.bytes[t.kind] += shards[t.shard].Size
	if t.kind == protocol.CommandReconstruct {
		s.addUsed(t.node, shards[t.shard].Size)
	}
	for _, shard := range t.victims {
		if slices.Contains(shards[shard].Replicas, t.node) {
			s.addUsed(t.node, -shards[shard].Size)
		}
	}
}

// assign makes tasks the open tasks of a stripe, charges them to their nodes, and prepares their commands for the
// queue. If one of the nodes is busy, it assigns none of the tasks and returns false.
func (s *step) assign(w *work, shards []fsm.Chunk, tasks ...*Task) bool {
	if slices.ContainsFunc(tasks, func(t *Task) bool { return s.busy(t.node, t.kind) }) {
		return false
	}
	for _, t := range tasks {
		t.work, t.reserve = w, w.reserve
		t.incarnation = s.nodes[t.node].Incarnation
		s.charge(t, shards)
		command := commands.Command{Node: t.node, Kind: t.kind, Work: t}
		for _, shard := range t.victims {
			command.Trims = append(command.Trims, shards[shard].ID)
		}
		s.assigned = append(s.assigned, command)
	}
	w.tasks = tasks
	return true
}

// settleTasks ends the tasks that are done or have failed, and gives each stripe those that are left.
func (s *step) settleTasks() {
	nodes := s.State.Nodes()
	s.failures = commands.Settle(s.queue, s.now, nodes, s.check)
	for _, failure := range s.failures {
		w := failure.Work.work
		w.failure, w.failedNode = failure.Reason, failure.Node
		if n := s.nodes[failure.Node]; n != nil {
			w.failure = string(n.ID) + ": " + failure.Reason
		}
	}
	if len(s.failures) > 0 { // check cancels the other tasks of a stripe whose encoding has failed
		commands.Settle(s.queue, s.now, nodes, s.check)
	}
	s.replicationChanged = false
	s.pending = s.queue.Pending()
	for _, w := range s.active {
		w.tasks = nil
	}
	for t := range commands.WorkOf[*Task](s.pending.Open) {
		t.work.tasks = append(t.work.tasks, t)
	}
}

// check is the commands.Check of tasks: it tells whether a task is still needed, and what makes it fail, if
// anything. It also records the result of an audit.
func (s *step) check(t *Task, result *protocol.CommandResult) (needed bool, obstacle string) {
	w, stripe := t.work, s.stripe(t.work.stripe)
	switch {
	case s.active[w.stripe] != w, !t.suits(stripe): // the work has ended, or the stripe has moved on
		return false, ""
	case w.failure != "" && stripe.Phase == fsm.Encoding: // the stripe is dropped
		return false, ""
	case t.trims() && (s.Outdated || s.replicationChanged || s.Partition): // the replicas may be needed after all
		return false, ""
	}
	shards := s.State.ShardsOf(stripe)
	switch t.kind {
	case protocol.CommandReconstruct:
		needed = !s.State.Reported(t.node, shards[t.shard].ID)
	case protocol.CommandEncode:
		// Only the parity is checked: an encoder does not bring back a data replica that was trimmed meanwhile.
		data := len(stripe.Data)
		needed = s.lacking(t.retained[data:], shards[data:]) != nil
	case protocol.CommandAudit:
		parityShards := len(shards) - t.shard
		obstacle = t.recordAudit(result, parityShards)
		needed = w.proved == nil
	default:
		// A trim is needed while the state lists one of its replicas.
		needed = slices.ContainsFunc(t.victims, func(shard int) bool { return slices.Contains(shards[shard].Replicas, t.node) })
	}
	if n := s.nodes[t.node]; n == nil || !n.Up() || n.Incarnation != t.incarnation {
		obstacle = "the DataNode has stopped or restarted"
	}
	return needed, obstacle
}

// suits tells whether the task makes sense for its stripe, which is nil if it is gone.
func (t *Task) suits(stripe *fsm.Stripe) bool {
	if stripe == nil {
		return false
	}
	unsafeTrim := t.kind == protocol.CommandTrimShards && stripe.Phase != fsm.Sealed // the chunks need their replicas
	return !unsafeTrim
}

// recordAudit stores the parity checksums from the result of an audit, which may be nil. It returns why the result
// is not sufficient, or "".
func (t *Task) recordAudit(result *protocol.CommandResult, parity int) (obstacle string) {
	switch {
	case result == nil: // the audit is still running
	case len(result.Parity) != parity:
		return "the audit has not proved all parity"
	case !result.Apart && len(pairRetained(t.retained)) > 0:
		return "the audit has not confirmed that the shards of each pair are on different disks"
	default:
		t.work.proved = result.Parity
	}
	return ""
}

// chargeWork counts the tasks of a stripe, and the space that it will take or free.
func (s *step) chargeWork(w *work) {
	stripe := s.stripe(w.stripe)
	if stripe == nil {
		return
	}
	shards := s.State.ShardsOf(stripe)
	for _, t := range w.tasks {
		s.charge(t, shards)
	}
	// A move frees space on its source. While the shard is still being copied, no trim accounts for that.
	if slices.ContainsFunc(w.tasks, func(t *Task) bool { return !t.trims() }) {
		s.addUsed(w.moveFrom, -w.moveBytes)
	}
	// An unsealed stripe needs space for each shard that its retained node lacks and that no task is fetching.
	for i, retainedNode := range w.retained {
		charged := slices.ContainsFunc(w.tasks, func(t *Task) bool { return t.kind == protocol.CommandReconstruct && t.shard == i })
		if !charged && !slices.Contains(shards[i].Replicas, retainedNode) {
			s.addUsed(retainedNode, shards[i].Size)
		}
	}
}

// lacking returns the shards that their retained nodes have not reported.
func (s *site) lacking(retained []fsm.NodeNum, shards []fsm.Chunk) (indexes []int) {
	for i, retainedNode := range retained {
		if retainedNode != 0 && !s.State.Reported(retainedNode, shards[i].ID) {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// Build returns the command for the task's DataNode. The state must not be stale.
func (t *Task) Build(state *fsm.State) (protocol.Command, bool) {
	stripe := state.StripeOf(t.work.stripe)
	if !t.suits(stripe) {
		return protocol.Command{}, false
	}
	return t.command(state, stripe), true
}

// anyLiveness makes targets accept every node, since no liveness is worse.
const anyLiveness = fsm.Down

// command builds the DataNode's command.
func (t *Task) command(state *fsm.State, stripe *fsm.Stripe) protocol.Command {
	shards := state.ShardsOf(stripe)
	subject := &shards[t.shard]
	command := protocol.Command{Kind: t.kind, Chunk: subject.ID, Urgent: t.urgent, Reserve: t.reserve}
	if t.kind == protocol.CommandTrim {
		command.Size, command.CRC32C, command.Keep = subject.Size, subject.Checksum, t.keep
		command.Retained = targets(state, t.retained, fsm.Up, dfs.MaxReplication)
		return command
	}
	for _, shard := range t.victims {
		command.Chunks = append(command.Chunks, shards[shard].ID)
	}
	if stripe.Replaces != 0 && t.kind == protocol.CommandReconstruct {
		stripe = state.StripeOf(stripe.Replaces) // decode from the old stripe: the new one has no parity yet
	}
	command.Stripe = Layout(state, stripe, fsm.Suspect)
	for i, retainedNode := range t.retained {
		// Each shard names only its retained node, except that an encoder may read the data from any holder.
		anyHolder := t.kind == protocol.CommandEncode && i < len(stripe.Data)
		if !anyHolder {
			command.Stripe.Shards[i].Holders = targets(state, []fsm.NodeNum{retainedNode}, anyLiveness, 1)
		}
		if partner := partnerOf(t.retained, i); partner >= 0 {
			command.Stripe.Shards[i].Partner = shards[partner].ID
		}
	}
	if t.partner != 0 { // the shard is found by its ID, because the layout may be that of the old stripe
		at := slices.IndexFunc(command.Stripe.Shards, func(shard protocol.Shard) bool { return shard.ID == subject.ID })
		command.Stripe.Shards[at].Partner = t.partner
	}
	if t.kind == protocol.CommandAudit {
		command.Retained = targets(state, pairRetained(t.retained), anyLiveness, len(t.retained))
	}
	return command
}

// Layout describes a stripe to a DataNode, with the holders whose liveness is no worse than worst.
func Layout(state *fsm.State, stripe *fsm.Stripe, worst fsm.Liveness) *protocol.Stripe {
	layout := &protocol.Stripe{Data: len(stripe.Data)}
	for _, c := range state.ShardsOf(stripe) {
		layout.Shards = append(layout.Shards, protocol.Shard{
			ID: c.ID, Size: c.Size, CRC32C: c.Checksum,
			Holders: targets(state, plan.ByLot(c.Replicas, uint64(c.ID)), worst, protocol.MaxShardHolders),
		})
	}
	return layout
}

// targets returns the addresses of at most limit of the nodes, those that are up first. It leaves out nodes whose
// liveness is worse than worst.
func targets(state *fsm.State, nums []fsm.NodeNum, worst fsm.Liveness, limit int) (found []protocol.Target) {
	for liveness := fsm.Up; liveness <= worst; liveness++ {
		for _, num := range nums {
			n, known := state.NodeByNum(num)
			hasAddress := known && n.URL != ""
			if hasAddress && n.Liveness == liveness && len(found) < limit {
				found = append(found, protocol.Target{ID: n.ID, URL: n.URL})
			}
		}
	}
	return found
}
