package commands

import (
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

const (
	// Pause is the time between two tries of a command.
	Pause = 2 * time.Second
	// Timeout is how long a command may go without progress.
	Timeout = time.Minute
	// trimVoid is how long after its delivery a DataNode may carry out a trim or a delete.
	trimVoid = protocol.CommandLifetime + 5*time.Second
)

// Command is something for a DataNode to do. It never changes.
type Command struct {
	Node  fsm.NodeNum
	Kind  string        // as in protocol.Command
	Adds  int64         // bytes that it takes of the DataNode's free space, unless its planner has reserved them
	Trims []dfs.ChunkID // chunks in use whose replicas it removes
	Work  any           // the planner's own record of it; its type identifies the planner
}

func (c *Command) trims() bool { return len(c.Trims) > 0 }

type state uint8

const (
	waiting state = iota // to be sent, not before entry.next
	sent                 // and without a result so far
	done                 // the DataNode has reported success; the state is yet to show the effect
	failed               // for good; its planner is told at entry.next
	closed               // kept only as a pending trim, or until entry.next as an abandoned copy
)

// entry is a command, and how far it has come.
type entry struct {
	Command
	state    state
	next     time.Time               // when the next step is due; see the states
	deadline time.Time               // when it is given up for lack of progress
	retried  bool                    // after a failure
	reason   string                  // of the last failure
	result   *protocol.CommandResult // nil unless it is done

	// Of the last delivery:
	id          uint64    // 0 before the first
	name        name      // by which a DataNode of level 12 reports its result
	receipt     uint64    // the last command ID in its heartbeat response; 0 once that has arrived
	incarnation uint64    // of the DataNode
	expires     time.Time // of a trim or a delete: when the DataNode no longer carries it out
	earlier     time.Time // when the deliveries before the last expire
}

// name identifies a command in a result that has no ID.
type name struct {
	kind          string
	stripe, chunk dfs.ChunkID
}

// dataNode is what the queue knows of a DataNode.
type dataNode struct {
	heard   time.Time // when its last report was in the state
	expires time.Time // when it no longer carries out the trims of earlier leaders
}

// Queue is the commands of one leader. It is safe for concurrent use. All times that it is given
// are readings of one monotonic clock.
type Queue struct {
	began   time.Time
	pending atomic.Pointer[Pending]

	mu      sync.Mutex
	entries []*entry // oldest first
	nodes   map[fsm.NodeNum]dataNode
	lastID  uint64 // of the last delivery; it begins at random, so that no result for another leader matches
}

// New returns the queue of a leadership that begins now.
func New(now time.Time) *Queue {
	q := &Queue{began: now, nodes: make(map[fsm.NodeNum]dataNode), lastID: rand.Uint64N(1 << 52)}
	q.publish(true) // Pending.Inherited: trims of earlier leaders may still run
	return q
}

// Add takes in what a planner has planned.
func (q *Queue) Add(now time.Time, list ...Command) {
	if len(list) == 0 {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, c := range list {
		q.entries = append(q.entries, &entry{Command: c, deadline: now.Add(Timeout)})
	}
	q.publish(q.Pending().Inherited)
}

// Check tells whether work is still needed, and if so, why it cannot succeed; "" if it can. The
// result is nil unless the DataNode has said that the command is done.
type Check[W any] func(work W, result *protocol.CommandResult) (needed bool, obstacle string)

// Failure is work that has failed for good.
type Failure[W any] struct {
	Work   W
	Node   fsm.NodeNum
	Kind   string
	Reason string
}

// Settle ends the commands with work of the type W that are no longer needed, and returns those
// that have failed for good. The DataNodes are those of the state that check looks at.
func Settle[W any](q *Queue, now time.Time, nodes []fsm.Node, check Check[W]) (failures []Failure[W]) {
	byNum := make(map[fsm.NodeNum]*fsm.Node, len(nodes))
	for i := range nodes {
		byNum[nodes[i].Num] = &nodes[i]
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	finished := make(progress)
	q.entries = slices.DeleteFunc(q.entries, func(e *entry) bool {
		if e.state == closed && e.trims() { // whoever has planned it
			return q.showsResult(byNum[e.Node], e.expires)
		}
		work, ours := e.Work.(W)
		if !ours {
			return false
		}
		node := byNum[e.Node]
		needed, obstacle := check(work, e.result)
		switch {
		case !needed:
			finished.record(e)
			e.state, e.next = closed, now
		case e.state < failed: // waiting, sent or done
			e.review(now, node, obstacle)
		case e.state == failed && !now.Before(e.next):
			failures = append(failures, Failure[W]{work, e.Node, e.Kind, e.reason})
			e.state = closed
			if e.Kind == protocol.CommandCopy { // its replica may still arrive, so it stays known as abandoned
				e.next = now.Add(Timeout)
			}
		}
		if e.trims() {
			return e.state == closed && (e.id == 0 || q.showsResult(node, e.expires)) // id 0: it was never sent
		}
		return e.state == closed && !now.Before(e.next)
	})
	q.extend(now, finished)
	// Pending.Inherited stays set while a DataNode that is up has not reported since the earlier leaders' trims expired.
	q.publish(slices.ContainsFunc(nodes, func(n fsm.Node) bool {
		known, heard := q.nodes[n.Num]
		return n.Liveness == fsm.Up && (!heard || !known.heard.After(known.expires))
	}))
	return failures
}

// showsResult tells whether a trim that expires at a given time can stop being pending. It can if its DataNode is
// forgotten (nil) or down, or has reported after that time and agrees with the state.
func (q *Queue) showsResult(node *fsm.Node, expires time.Time) bool {
	return node == nil || node.Liveness == fsm.Down || node.Inventoried && q.nodes[node.Num].heard.After(expires)
}

// review gives up on a command that is needed, if there is a reason.
func (e *entry) review(now time.Time, node *fsm.Node, obstacle string) {
	switch {
	case node == nil || node.Liveness == fsm.Down:
		e.giveUp(now, "the DataNode is down")
	case obstacle != "":
		e.giveUp(now, obstacle)
	case !now.Before(e.deadline):
		e.giveUp(now, "it took too long")
	case e.state == sent && !e.expires.IsZero() && !now.Before(e.expires):
		e.fail(now, "it has expired without a result")
	}
}

// fail has a command sent again after its first failure, and gives up after the second.
func (e *entry) fail(now time.Time, reason string) {
	if e.retried {
		e.giveUp(now, reason)
		return
	}
	e.retried = true
	e.sendAgain(now)
}

func (e *entry) sendAgain(now time.Time) { e.state, e.next = waiting, now.Add(Pause) }

func (e *entry) giveUp(now time.Time, reason string) {
	if e.state != waiting || e.id == 0 { // otherwise sendAgain has begun the pause already
		e.next = now.Add(Pause)
	}
	e.state, e.reason = failed, reason
}

// progress is, for each DataNode, the lowest ID of the commands that it has just finished.
type progress map[fsm.NodeNum]uint64

func (p progress) record(e *entry) {
	if lowest, known := p[e.Node]; e.state == sent && (!known || e.id < lowest) {
		p[e.Node] = e.id
	}
}

// extend moves the deadlines of the commands that were sent after a finished one.
func (q *Queue) extend(now time.Time, finished progress) {
	for _, e := range q.entries {
		if lowest, known := finished[e.Node]; known && e.state == sent && e.id > lowest {
			e.deadline = now.Add(Timeout)
		}
	}
}
