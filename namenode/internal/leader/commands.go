package leader

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/plan"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/commands"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/gc"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/repair"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/striping"
)

// maxCommandBytes bounds the JSON of the copies in the response to one heartbeat, and that of the
// trims. With the deletions they stay below the limit of the route.
const maxCommandBytes = 3 << 20

// maxStripeCommands bounds the commands about stripes in one response.
const maxStripeCommands = 64

// UnderWay returns how many copies and trims have been issued and are not
// reported yet.
func (d *Repair) UnderWay() (copies, trims int) {
	pending := d.queue.Pending()
	return pending.Count(protocol.CommandCopy), pending.Count(protocol.CommandTrim)
}

// Beat returns how long a DataNode may wait before its next heartbeat. Commands travel in heartbeat responses, so
// the interval is shorter while there are commands, or may be some soon.
func (d *Leader) Beat() time.Duration {
	// Ask this before reading the report. A survey stores its report before imminent turns false, so one of the two
	// shows the work.
	imminent := d.Repair.imminent()
	report := d.Repair.Surveyed()
	// Under includes the missing chunks, which cannot be copied.
	copiesNeeded := report != nil && (report.Under > report.Missing || report.Draining > 0)
	queued := len(d.queue.Pending().Open) > 0
	if queued || copiesNeeded || imminent || d.Stripes.busy.Load() {
		return min(d.config.RepairBeat, d.config.HeartbeatInterval)
	}
	return d.config.HeartbeatInterval
}

// RecordResults updates a DataNode's queued commands from its heartbeat. fenced says that the DataNode knew of this
// leader's term when it sent the heartbeat, and so has dropped the trims of earlier leaders.
func (d *Leader) RecordResults(num fsm.NodeNum, heartbeat *protocol.HeartbeatRequest, fenced bool) {
	d.queue.Report(d.running.Now(), num, heartbeat, fenced)
}

// Commands returns the commands for a DataNode's heartbeat response. It returns none unless a quorum confirms that
// this NameNode still leads.
func (d *Leader) Commands(ctx context.Context, target fsm.NodeNum, incarnation uint64) []protocol.Command {
	if !d.queue.Waiting(d.running.Now(), target) {
		return nil
	}
	if d.ReadIndex(ctx) != nil || d.ctx.Err() != nil {
		return nil
	}
	view := d.Repair.view()
	rows := plan.NodeRows(view.Nodes)
	maxCommands := maxCommandBytes / largestCommand(rows)
	r := &response{
		state: d.Freeze(), book: addresses(rows), retainedOf: repair.RetainedIn(view),
		deleted: &d.current.DeletedReplicas, onlyAdds: d.reclaim.paused(),
		mayTrim: !d.Repair.outdated.Load(), mayTrimShards: !d.Stripes.outdated.Load(),
		copiesLeft: maxCommands, trimsLeft: maxCommands, stripesLeft: maxStripeCommands,
	}
	return d.queue.Take(d.running.Now(), target, incarnation, r.build)
}

// response builds the commands for one heartbeat.
type response struct {
	state      *fsm.State
	book       addressBook
	retainedOf func(*repair.Trim) []fsm.NodeNum // the DataNodes whose replicas remain after a trim
	deleted    *atomic.Int64                    // Current.DeletedReplicas

	// onlyAdds withholds the commands that delete. It is set while the state may have been rolled back: a replica
	// that the state does not know may then be the only one of a file in the lost history.
	onlyAdds               bool
	mayTrim, mayTrimShards bool // no replication has changed since the planner's scan began

	copiesLeft, trimsLeft, stripesLeft int // how many more commands of each kind fit into the response
}

// build turns a queued command into its wire form. ok is false if the command must not be sent in this response.
func (r *response) build(c *commands.Command) (command protocol.Command, ok bool) {
	command.Kind = c.Kind
	if r.onlyAdds && !command.Additive() {
		return command, false
	}
	switch work := c.Work.(type) {
	case *repair.Copy:
		command = commandFor(c.Kind, &work.Chunk)
		command.Sources = r.book.of(work.Sources)
		command.Urgent = work.Kind == repair.Under && len(work.Sources) == 1 // the sources are all live replicas
		return command, takeOne(&r.copiesLeft)
	case *repair.Trim:
		command = commandFor(c.Kind, &work.Chunk)
		command.Retained = r.book.of(r.retainedOf(work))
		command.Keep = work.Wanted
		return command, r.mayTrim && len(command.Retained) > 0 && takeOne(&r.trimsLeft)
	case *striping.Task:
		allowed := r.mayTrimShards || len(c.Trims) == 0
		if allowed && takeOne(&r.stripesLeft) {
			return work.Build(r.state)
		}
	case *gc.Command:
		command, ok = work.Build(r.state)
		r.deleted.Add(int64(len(command.Chunks)))
	case *salvage:
		return work.build(), true
	case *verification:
		return commandFor(c.Kind, &work.chunk), true
	}
	return command, ok
}

// takeOne uses up one of the places that are left, and tells whether there was one.
func takeOne(left *int) bool {
	*left--
	return *left >= 0
}

// settle ends the queued commands with work of type W that check finds no longer needed. It logs and returns those
// that have failed for good.
func settle[W any](g *group, nodes []fsm.Node, check commands.Check[W]) []commands.Failure[W] {
	failures := commands.Settle(g.queue, g.running.Now(), nodes, check)
	logFailures(g, failures)
	return failures
}

func logFailures[W any](g *group, failures []commands.Failure[W]) {
	if len(failures) > 0 {
		first := &failures[0]
		g.logger.Warn("commands have failed and will be planned again", "count", len(failures), "kind", first.Kind, "datanode", g.nodeID(first.Node), "reason", first.Reason)
	}
}

// largestCommand bounds the JSON of a command to copy or to trim, in bytes.
func largestCommand(nodes []fsm.Node) int {
	// head is the bytes of JSON that each command has, and target those for each DataNode that it names.
	const head, target = 152, 100 // without the ID and the URL of a target, but with its access token
	longest := 0
	for i := range nodes {
		longest = max(longest, len(nodes[i].ID)+len(nodes[i].URL))
	}
	return head + min(len(nodes), dfs.MaxReplication)*(target+longest)
}

func commandFor(kind string, chunk *fsm.Chunk) protocol.Command {
	return protocol.Command{Kind: kind, Chunk: chunk.ID, Size: chunk.Size, CRC32C: chunk.Checksum}
}

// addressBook maps the number of a DataNode to its ID and URL.
type addressBook map[fsm.NodeNum]protocol.Target

func addresses(nodes []fsm.Node) addressBook {
	book := make(addressBook, len(nodes))
	for i := range nodes {
		book[nodes[i].Num] = protocol.Target{ID: nodes[i].ID, URL: nodes[i].URL}
	}
	return book
}

// of returns the addresses of some DataNodes. It leaves out DataNodes that are no longer known.
func (b addressBook) of(nums []fsm.NodeNum) []protocol.Target {
	targets := make([]protocol.Target, 0, len(nums))
	for _, num := range nums {
		if target, known := b[num]; known {
			targets = append(targets, target)
		}
	}
	return targets
}
