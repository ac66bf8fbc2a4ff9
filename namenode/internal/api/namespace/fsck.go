package namespace

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/plan"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/repair"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/striping"
)

// enterSurvey takes the single slot for requests that scan all chunks or files. Such a scan costs more as the
// namespace grows, so one runs at a time.
func (n *Namespace) enterSurvey(c *api.Request) (leave func(), err error) {
	select {
	case n.Surveys <- struct{}{}:
		return func() { <-n.Surveys }, nil
	case <-c.Context().Done():
		return nil, dfs.Errorf(dfs.Timeout, "timed out waiting for a replication scan; try again: %w", c.Context().Err())
	}
}

// fsck scans all chunks, and reports their problems and what is being done about each.
func (n *Namespace) fsck(c *api.Request) (api.Reply, error) {
	leave, err := n.enterSurvey(c)
	if err != nil {
		return api.Reply{}, err
	}
	defer leave()
	state := n.State.Freeze()
	view := repair.ViewOf(state)
	d := n.describer(state, &view) // comes first, because it adds the leader's knowledge to the view
	report := repair.Survey(view, protocol.MaxProblems, nil)
	d.report = report
	kept, _ := state.KeptAside()
	miscounted := state.Miscounted()
	response := protocol.FsckReply{
		KeptAside: kept, Open: c.Mode.IsOpen(),
		Healthy: report.Healthy() && miscounted == 0, Miscounted: miscounted, Files: report.Files, Chunks: report.Chunks,
		UnderReplicated: report.Under, OverReplicated: report.Over, Missing: report.Missing,
		Corrupt: report.Corrupt, Misplaced: report.Misplaced, Draining: report.Draining, Orphaned: state.Orphaned(),
		Repairing: d.copies, Truncated: report.Truncated, Unreported: d.locate.ids(report.Unreported),
		Problems: []protocol.Problem{},
	}
	if report.Chunks > 0 {
		response.Margin = &report.Margin // how many more DataNodes may be lost without loss of data
	}
	if view.Pairs.Used {
		addPairs(&response, &view, report)
	}
	if report.Missing > 0 {
		striping.NameDamaged(state, &response, api.PageBytes/8) // in an eighth of the page at most
	}
	size := 0
	for i := range report.Problems {
		problem := d.problem(&report.Problems[i])
		size += problemSize(&problem)
		if size > api.PageBytes && i > 0 {
			response.Truncated = true
			break
		}
		response.Problems = append(response.Problems, problem)
	}
	return api.OK(response), nil
}

// addPairs adds what the DataNodes have reported about pairs: two shards of one stripe on the same server, which must
// lie on different disks. Only the leader knows that.
func addPairs(response *protocol.FsckReply, view *repair.View, report *repair.Report) {
	if report.Chunks > 0 {
		response.DiskMargin = new(view.Pairs.Promise(plan.NodeRows(view.Nodes), report.Margin, report.DiskMargin))
	}
	for i := range view.Nodes {
		n := &view.Nodes[i]
		if view.Pairs.Unchecked(&n.Node) {
			response.PairsUnchecked = append(response.PairsUnchecked, n.ID)
		}
		if !n.Absent() {
			response.SharedPairs += view.Pairs.Nodes[n.Num].SharedPairs
		}
	}
	if response.SharedPairs != 0 || len(response.PairsUnchecked) > 0 {
		response.Healthy = false
	}
}

// problemSize is about how many bytes a problem takes.
func problemSize(p *protocol.Problem) int {
	size := 200 + len(p.Action) + dfs.MaxNodeIDLength*(len(p.Live)+len(p.Lost)) // 200 for the fields of fixed size
	for _, path := range p.Files {
		size += len(path)
	}
	return size
}

// describer puts problems, and what is done about them, into words.
type describer struct {
	report *repair.Report
	locate locator
	random *rand.Rand // for trial placements; its seed is fixed

	// The rest is what only the leader knows. On other NameNodes it is empty.
	nodes    []plan.Node
	targets  map[dfs.ChunkID][]fsm.NodeNum                          // of the copies that are under way
	copies   int64                                                  // how many copies are under way
	obstacle func(*repair.Problem) (repair.Obstacle, []fsm.NodeNum) // what delays the removal of an excess replica
}

// describer returns a describer. On the leader it also adds the leader's own knowledge to the view.
func (n *Namespace) describer(state *fsm.State, view *repair.View) *describer {
	d := &describer{
		locate: newLocator(plan.NodeRows(view.Nodes)), random: rand.New(rand.NewPCG(1, 2)),
		targets: make(map[dfs.ChunkID][]fsm.NodeNum),
	}
	l := n.Leading()
	if l == nil {
		return d
	}
	plans := l.Repair.Plans(state, view)
	d.nodes, d.obstacle, d.copies = view.Nodes, plans.Obstacle, int64(len(plans.Copies))
	for _, c := range plans.Copies {
		d.targets[c.Chunk.ID] = append(d.targets[c.Chunk.ID], c.Target)
	}
	return d
}

func (d *describer) problem(p *repair.Problem) protocol.Problem {
	kinds := map[repair.Kind]string{
		repair.Missing: protocol.ProblemMissing, repair.Under: protocol.ProblemUnderReplicated, repair.Draining: protocol.ProblemDraining,
		repair.Misplaced: protocol.ProblemMisplaced, repair.Over: protocol.ProblemOverReplicated,
	}
	action, stuck := d.action(p)
	return protocol.Problem{
		Kind: kinds[p.Kind], Chunk: p.Chunk.ID, Files: p.Files, Wanted: p.Wanted,
		Live: d.locate.ids(p.Live), Lost: d.locate.ids(p.Lost), Action: action, Stuck: stuck,
	}
}

// action says what is being done about a problem, or what has to be. Stuck means that the repair waits for another
// DataNode.
func (d *describer) action(p *repair.Problem) (action string, stuck bool) {
	switch {
	case p.Delayed:
		return "waiting for the end of the maintenance of " + d.list(p.Lost, " and "), false
	case p.Coded() && p.Kind != repair.Missing:
		return d.coded(p)
	case p.Kind == repair.Over:
		return d.trimming(p), false
	case p.Kind == repair.Missing && len(p.Lost) > 0:
		return "no live replica: bring back " + d.list(p.Lost, " or "), false
	case p.Kind == repair.Missing && d.hasDamagedReplica(p):
		return "no good replica is left: the damaged ones are in quarantine on " + d.list(p.Chunk.Damaged, " and "), false
	case p.Kind == repair.Missing:
		return "no replica is left: restore the file from elsewhere", false
	}
	action, stuck = d.copying(p)
	switch {
	case p.Kind == repair.Draining:
		action = "moving off " + d.list(d.leaving(p), " and ") + "; " + action
	case p.Kind == repair.Under && d.hasDamagedReplica(p):
		action = "a replica on " + d.list(p.Chunk.Damaged, " and ") + " was damaged; " + action
	}
	return action, stuck
}

// hasDamagedReplica tells whether the chunk has a damaged replica on a DataNode that is not forgotten.
func (d *describer) hasDamagedReplica(p *repair.Problem) bool {
	return len(d.locate.ids(p.Chunk.Damaged)) > 0
}

// coded returns the action for an erasure-coded chunk that can still be read. Its margin is how many more DataNodes
// may be lost.
func (d *describer) coded(p *repair.Problem) (action string, stuck bool) {
	urgent := p.Kind == repair.Under && p.Margin <= 0
	action = fmt.Sprintf("coded %s, margin %d: ", p.Stripe.Code(), p.Margin)
	if p.DiskMargin > p.Margin {
		action = fmt.Sprintf("coded %s, margin %d in servers and %d in disks: ", p.Stripe.Code(), p.Margin, p.DiskMargin)
	}
	switch {
	case len(p.OnOneDisk) > 0:
		return action + "two shards of its stripe share a disk on " + d.list(p.OnOneDisk, " and ") + "; they are separated once a second disk there has free space", false
	case len(p.Overloaded) > 0:
		return action + "too many shards of its stripe are on " + d.list(p.Overloaded, " and ") + "; they are moved, or it is re-encoded if there is space; see 'dfs policy show'", false
	case d.nodes == nil: // this NameNode does not lead
		return action + "the leader handles this", false
	case d.report.MassLoss() && !urgent: // during a suspected partition, only urgent repairs go on
		return action + d.partition(), false
	case p.Kind == repair.Over:
		return action + "its excess replicas will be removed soon", false
	case repair.OutlookOf(p, d.nodes, d.random) == repair.Possible:
		return action + "its stripe will be repaired soon", false
	case len(p.Lost) > 0:
		return action + "no DataNode can take the lost shards; bring back " + d.list(p.Lost, " and ") + ", or it is re-encoded after the time of the setting recode-after", true
	}
	return action + "no DataNode can take another shard, so it is re-encoded if there is space; see 'dfs policy show'", p.Kind == repair.Under
}

// leaving is the live replicas on nodes that are to be emptied.
func (d *describer) leaving(p *repair.Problem) []fsm.NodeNum {
	return slices.DeleteFunc(slices.Clone(p.Live), func(num fsm.NodeNum) bool { return d.locate.nodes[num].Service == fsm.InService })
}

// copying returns the action for a chunk that has a live replica, and needs another.
func (d *describer) copying(p *repair.Problem) (action string, stuck bool) {
	targets := d.targets[p.Chunk.ID]
	urgent := p.Kind == repair.Under && len(p.Live) <= 1
	switch {
	case len(targets) == 1:
		return "a copy to " + d.list(targets, "") + " is under way", false
	case len(targets) > 1:
		return "copies to " + d.list(targets, " and ") + " are under way", false
	case d.report.MassLoss() && !urgent:
		return d.partition() + "; until it clears only chunks with a single live replica are copied", false
	case d.nodes == nil: // this NameNode does not lead
		return "the leader handles this", false
	}
	switch repair.OutlookOf(p, d.nodes, d.random) {
	case repair.NoNode:
		return "waiting for another DataNode: every responsive one has a replica", true
	case repair.NoSpace:
		return "waiting for a DataNode with free space", true
	case repair.NoRack:
		return "waiting for a DataNode with free space on another rack", true
	}
	return "a copy will be scheduled soon", false
}

func (d *describer) partition() string {
	return fmt.Sprintf("waiting: %d of %d DataNodes are down, which suggests a network partition", d.report.Down, d.report.InService)
}

// trimming describes the removal of a chunk's excess replica, or what that waits for.
func (d *describer) trimming(p *repair.Problem) string {
	if d.obstacle == nil {
		return "the leader handles this"
	}
	obstacle, nodes := d.obstacle(p)
	names := d.list(nodes, " and ")
	switch obstacle {
	case repair.BeingTrimmed:
		return "a replica on " + names + " is being removed"
	case repair.Partition:
		return d.partition() + "; until it clears nothing is removed"
	case repair.Copying:
		return "waiting until the copy to " + names + " is done"
	case repair.Unresponsive:
		return "waiting for " + names + ", which is unresponsive"
	case repair.NoCommands:
		return "waiting for " + names + ", which accepts no commands: it sends only short-form heartbeats"
	case repair.NoInventory:
		return "waiting for the inventory of " + names
	case repair.Unreported:
		return "waiting for the report of " + names
	case repair.Unsteady:
		return "waiting for a while, as " + names + " came up only just now"
	}
	return "a replica will be removed soon"
}

// list names DataNodes in prose, such as "a, b and c".
func (d *describer) list(nums []fsm.NodeNum, conjunction string) string {
	names := make([]string, 0, len(nums))
	for _, id := range d.locate.ids(nums) {
		names = append(names, string(id))
	}
	if last := len(names) - 1; last > 1 {
		return strings.Join(names[:last], ", ") + conjunction + names[last]
	}
	return strings.Join(names, conjunction)
}

// ids turns node numbers into IDs, in order. Those of forgotten nodes are left
// out.
func (l locator) ids(nums []fsm.NodeNum) []dfs.NodeID {
	ids := make([]dfs.NodeID, 0, len(nums))
	for _, num := range nums {
		if node, known := l.nodes[num]; known {
			ids = append(ids, node.ID)
		}
	}
	slices.Sort(ids)
	return ids
}
