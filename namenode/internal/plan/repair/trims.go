package repair

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/commands"
)

// Trim is a replica that is to go because there are enough others.
type Trim struct {
	Chunk       fsm.Chunk // as it was when the trim was planned
	Wanted      int       // replicas
	Victim      fsm.NodeNum
	Incarnation uint64 // of the victim
}

// TrimCommands returns the queue commands that carry out a plan.
func TrimCommands(plan []Trim) (list []commands.Command) {
	for _, t := range plan {
		list = append(list, commands.Command{Node: t.Victim, Kind: protocol.CommandTrim, Trims: []dfs.ChunkID{t.Chunk.ID}, Work: &t})
	}
	return list
}

// CheckTrims returns the check for the command queue. A trim is needed while its replica exists, its node has not
// restarted, and the chunk has too many replicas, also by the last survey's report. A trim on a node in service
// is canceled if too few other replicas are in service. Waiting for another copy could be in vain, because the
// victim cannot take that copy.
func CheckTrims(view View, report *Report) commands.Check[*Trim] {
	f := newFleet(&view)
	return func(t *Trim, _ *protocol.CommandResult) (needed bool, obstacle string) {
		p, ok := f.evaluateTrim(t)
		if !ok {
			return false, ""
		}
		hasExcess := len(p.Live) > t.Wanted && report.WantedOf[t.Chunk.ID] <= t.Wanted
		victimNeeded := f.node(t.Victim).InService() && len(p.Serving) < t.Wanted
		return hasExcess && !victimNeeded, ""
	}
}

// RetainedIn returns a function that lists the nodes that are to keep their replicas in a trim: the other holders
// that are in service and up, and have reported the replica. The list is cut to what a command may name. It is nil
// if the trim must not go ahead: it is obsolete, there is a mass loss, or too few such holders remain.
func RetainedIn(view View) func(*Trim) []fsm.NodeNum {
	f := newFleet(&view)
	return func(t *Trim) (retained []fsm.NodeNum) {
		p, ok := f.evaluateTrim(t)
		if !ok || f.massLoss() || !slices.Contains(p.Doomed, t.Victim) {
			return nil
		}
		for _, num := range p.Serving {
			if f.node(num).Reliable() && view.Reported(num, t.Chunk.ID) {
				retained = append(retained, num)
			}
		}
		if len(retained) < t.Wanted {
			return nil
		}
		return retained[:min(len(retained), dfs.MaxReplication)]
	}
}

// evaluateTrim evaluates the chunk of a trim as it is now. It returns false if the trim is obsolete: the chunk is
// unused or in a stripe, the replica is gone, or the victim has restarted.
func (f *fleet) evaluateTrim(t *Trim) (Problem, bool) {
	chunk, known := f.view.Chunk(t.Chunk.ID)
	deleted := !known || chunk.Refs == 0
	restarted := f.node(t.Victim).Incarnation != t.Incarnation
	if deleted || restarted || !slices.Contains(chunk.Replicas, t.Victim) {
		return Problem{}, false
	}
	p := Problem{Chunk: chunk, Wanted: t.Wanted}
	f.evaluate(&p)
	return p, p.Stripe == nil
}
