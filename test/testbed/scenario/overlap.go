package scenario

import (
	"context"
	"fmt"
	"slices"
	"time"
)

const (
	overlapping  = 3 // faults at a time, at most
	overlapSteps = 8
)

// namedFault is a fault that can overlap with others.
type namedFault struct {
	name  string
	begin fault
}

var overlappingFaults = []namedFault{
	{"kill", kill}, {"power cut", cutPower}, {"pause", pause}, {"partition", partition},
	{"one-way cut", cutOneWay}, {"firewall", firewall}, {"slow link", delay}, {"slow disks", slowDisks}, {"full disks", fillDisks},
}

// activeFault is one that has begun on a server, and has not ended.
type activeFault struct {
	victim string
	undo   []func()
}

// overlapFaults begins and ends faults out of step with each other. No server has two at once.
func overlapFaults(r *run) {
	pauses := []time.Duration{50 * time.Millisecond, 500 * time.Millisecond, 2 * time.Second, 7 * time.Second, r.DownAfter + 5*time.Second}
	r.settleVotes()
	voters := r.voters()
	leader := r.leader()
	defer r.startSharedLoad()()
	r.troubled = true

	var active []activeFault // the oldest first
	isUndisturbed := func(id string) bool {
		return !slices.ContainsFunc(active, func(f activeFault) bool { return f.victim == id })
	}
	for range overlapSteps {
		if len(active) == min(overlapping, len(r.bed.Servers())) || len(active) > 0 && r.random.IntN(2) == 0 {
			r.end(active[0])
			active = active[1:]
		}
		victim := pick(r.random, filter(r.bed.Servers(), isUndisturbed))
		if isUndisturbed(leader) && r.random.IntN(3) == 0 {
			victim = leader
		}
		active = append(active, r.begin(pick(r.random, overlappingFaults), victim))
		if len(active) == overlapping {
			r.did("had faults on %s, %s and %s at once", active[0].victim, active[1].victim, active[2].victim)
		}
		time.Sleep(pick(r.random, pauses))
		if len(filter(voters, isUndisturbed)) > len(voters)/2 {
			expectChange(r)
			leader = r.leader()
		}
	}
	for _, f := range active {
		r.end(f)
	}
	expectChange(r)
}

// begin takes the end of a fault out of the run's undo, so that it can come before that of an earlier one.
func (r *run) begin(f namedFault, victim string) activeFault {
	r.record("== the fault hits %s: %s", victim, f.name)
	f.begin(r, []string{victim})
	begun := activeFault{victim: victim, undo: r.undo}
	r.undo = nil
	return begun
}

func (r *run) end(f activeFault) {
	r.record("== the fault of %s ends", f.victim)
	for _, undo := range slices.Backward(f.undo) {
		undo()
	}
	r.bed.Start(f.victim)
}

// expectChange needs no DataNode, since too few of those may be left.
func expectChange(r *run) {
	r.names++
	dir := fmt.Sprint("/users/alive", r.names)
	ctx, cancel := context.WithTimeout(r.t.Context(), writeBound)
	defer cancel()
	if err := r.library.Mkdir(ctx, dir); err != nil {
		r.violate(availability, "fault", "no change within %s, although a quorum is undisturbed: %v", writeBound, err)
	}
}
