package commands

import (
	"cmp"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// Report updates the commands of a DataNode from its heartbeat, once the heartbeat's chunk report is in the
// state. fenced says that the DataNode knew of this leader's term when it sent the heartbeat, and so has dropped
// the trims of earlier leaders.
func (q *Queue) Report(now time.Time, num fsm.NodeNum, heartbeat *protocol.HeartbeatRequest, fenced bool) {
	resultOf := resultsIn(heartbeat)
	q.mu.Lock()
	defer q.mu.Unlock()
	// Trims of earlier leaders expire trimVoid after this leadership began, or soon after the DataNode is fenced.
	expires := cmp.Or(q.nodes[num].expires, q.began.Add(trimVoid))
	if soon := now.Add(Pause); fenced && soon.Before(expires) { // a removal may have begun just before
		expires = soon
	}
	q.nodes[num] = dataNode{heard: now, expires: expires}
	finished := make(progress)
	for _, e := range q.entries {
		if e.Node != num || e.id == 0 { // of another node, or never sent
			continue
		}
		result := resultOf(e)
		if result != nil && e.expires.After(now) { // this delivery is over, but an earlier one may not be
			e.expires = now
			if e.earlier.After(now) {
				e.expires = e.earlier
			}
		}
		switch {
		case e.state != sent: // no result is awaited
		case e.incarnation != heartbeat.Incarnation:
			e.giveUp(now, "the DataNode has restarted")
		case result != nil:
			if result.Status != protocol.ResultBusy {
				finished.record(e)
			}
			e.respond(now, result)
		case heartbeat.Commands != nil && e.receipt != 0 && e.receipt != heartbeat.Commands.Received: // the response was lost
			e.sendAgain(now)
		default:
			e.receipt = 0 // the response has arrived, and the command is still running
		}
	}
	q.extend(now, finished)
}

// resultsIn returns a function that finds the result of a command in a heartbeat, or nil. DataNodes of level 12
// send no command IDs, so their results are matched by name.
func resultsIn(heartbeat *protocol.HeartbeatRequest) func(*entry) *protocol.CommandResult {
	if heartbeat.Commands != nil {
		byID := make(map[uint64]*protocol.CommandResult, len(heartbeat.Commands.Results))
		for i := range heartbeat.Commands.Results {
			byID[heartbeat.Commands.Results[i].ID] = &heartbeat.Commands.Results[i]
		}
		return func(e *entry) *protocol.CommandResult { return byID[e.id] }
	}
	byName := make(map[name]*protocol.CommandResult, len(heartbeat.Stripes))
	for _, result := range heartbeat.Stripes {
		result.Status = protocol.ResultDone
		if result.Error != "" {
			result.Status = protocol.ResultFailed
		}
		byName[name{result.Kind, result.Stripe, result.Chunk}] = &result
	}
	return func(e *entry) *protocol.CommandResult { return byName[e.name] }
}

// respond moves a sent command to the state that its result calls for.
func (e *entry) respond(now time.Time, result *protocol.CommandResult) {
	switch result.Status {
	case protocol.ResultDone:
		e.state, e.result, e.deadline = done, result, now.Add(Timeout)
	case protocol.ResultBusy:
		e.sendAgain(now)
	default:
		e.fail(now, cmp.Or(result.Error, "see the DataNode's log"))
	}
}

// Waiting tells whether Take may have something for a DataNode.
func (q *Queue) Waiting(now time.Time, num fsm.NodeNum) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.ContainsFunc(q.entries, func(e *entry) bool { return q.due(e, now, num) })
}

// due tells whether a command is to be sent to a node now. Trims wait while those of earlier leaders may still run.
func (q *Queue) due(e *entry, now time.Time, num fsm.NodeNum) bool {
	return e.Node == num && e.state == waiting && !now.Before(e.next) && !(e.trims() && q.Pending().Inherited)
}

// Take returns the commands for the response to a heartbeat, oldest first. The caller has made sure
// that it still leads. A command for which build returns false goes on waiting.
func (q *Queue) Take(now time.Time, num fsm.NodeNum, incarnation uint64, build func(*Command) (protocol.Command, bool)) (commands []protocol.Command) {
	q.mu.Lock()
	defer q.mu.Unlock()
	var taken []*entry
	for _, e := range q.entries {
		if !q.due(e, now, num) {
			continue
		}
		command, ok := build(&e.Command)
		if !ok {
			continue
		}
		q.lastID++
		command.ID = q.lastID
		e.send(now, &command, incarnation)
		commands, taken = append(commands, command), append(taken, e)
	}
	for _, e := range taken {
		e.receipt = q.lastID // the next heartbeat echoes this ID if the response has arrived
	}
	return commands
}

// send records a delivery of the command.
func (e *entry) send(now time.Time, command *protocol.Command, incarnation uint64) {
	if e.id == 0 { // the first delivery
		e.deadline = now.Add(Timeout)
	}
	e.state, e.id, e.incarnation = sent, command.ID, incarnation
	e.name = name{kind: command.Kind, chunk: command.Chunk}
	if command.Stripe != nil {
		e.name.stripe = command.Stripe.ID()
	}
	if e.trims() || e.Kind == protocol.CommandDelete {
		e.earlier, e.expires = e.expires, now.Add(trimVoid)
	}
}
