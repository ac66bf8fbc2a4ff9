package repair

import (
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// Reconciliation plans how files get the replication of their storage policy, and reports how far
// they are. To raise a file is to give it the higher replication of its policy.
// Reconciliation only computes: package leader proposes the commands, and repair makes the replicas.
//
//   - reconcile.go: which files are raised now, and why others are not
//   - reconcile_space.go: whether the new replicas fit
//   - reconcile_worst.go: the least protected file below a path

const (
	maxCommands = 1024    // commands in one Reconciliation
	commandWork = 1 << 14 // a command takes no further file once its files have this many chunks
)

// Reconciliation is the changes of replication that can be made now.
type Reconciliation struct {
	Commands  []*fsm.ApplyPolicy
	More      bool  // further files can be changed, but did not fit into maxCommands
	Rejection error // why one of the other files cannot be changed

	// Bytes of the files that differ from their policy.
	ready   int64 // they can change now
	refused int64 // their change is rejected, as by a quota
	own     int64 // a user has chosen their replication
	NoSpace int64 // their new replicas would not fit

	work int // in the last command, as counted against commandWork
}

// ReconcileFor plans the changes for the files at and below a path of a frozen state. With fsm.RaiseToPolicies, a
// raise that nobody has just asked for, a file is raised only if its replicas fit.
func ReconcileFor(s *fsm.State, by fsm.RequestInfo, path dfs.Path, mode fsm.PolicyMode) *Reconciliation {
	p := new(Reconciliation)
	view, err := s.As(by.By)
	if err != nil {
		p.Rejection = err
		return p
	}
	space := spacePlanner{state: s}
	view.PolicyGaps(path, mode, func(gap fsm.PolicyGap) bool {
		switch {
		case gap.Own:
			p.own += gap.Bytes()
		case gap.Rejection != nil:
			p.refused += gap.Bytes()
			p.Rejection = gap.Rejection
		case mode == fsm.RaiseToPolicies && !space.admit(gap.Chunks(), gap.Wanted):
			p.NoSpace += gap.Bytes()
		default:
			p.add(path, mode, &gap)
		}
		return true
	})
	return p
}

// add puts a file into the last command, or into a new one if that is full.
func (p *Reconciliation) add(dir dfs.Path, mode fsm.PolicyMode, gap *fsm.PolicyGap) {
	p.ready += gap.Bytes()
	count := len(p.Commands)
	needsCommand := count == 0 || p.work >= commandWork || len(p.Commands[count-1].Records) == fsm.MaxPolicyRecords
	if needsCommand && count == maxCommands {
		p.More = true
		return
	}
	if needsCommand {
		p.Commands = append(p.Commands, &fsm.ApplyPolicy{Dir: dir, Mode: mode})
		p.work = 0
	}
	last := p.Commands[len(p.Commands)-1]
	last.Records = append(last.Records, gap.Record)
	p.work += gap.Work()
}

// Waiting tells why files at and below a path have a lower replication than their policy.
func Waiting(s *fsm.State, path dfs.Path) (all []protocol.PolicyWaiting) {
	p := ReconcileFor(s, fsm.RequestInfo{}, path, fsm.RaiseToPolicies)
	add := func(bytes int64, cause, state, reason string) {
		if bytes > 0 {
			all = append(all, protocol.PolicyWaiting{Cause: cause, State: state, Bytes: bytes, Reason: "these files have a lower replication than their policy" + reason})
		}
	}
	add(p.NoSpace, "raise_no_space", protocol.WaitingBlocked, ", and too few DataNodes have free space: delete files, or add a disk or a DataNode")
	add(p.refused, "raise_over_quota", protocol.WaitingBlocked, ", and more replicas would exceed a quota of raw bytes: delete files, or raise the quota")
	add(p.ready, "raising", protocol.WaitingConverts, ", and are being raised")
	add(p.own, "own_replication", protocol.WaitingNotDue, " because a user chose it; 'dfs setrep' changes it")
	return all
}
