package health

import (
	"fmt"
	"slices"
	"strings"
)

// A rollback means that most NameNodes have returned to an earlier state, and have lost committed changes. There
// are two kinds of evidence: a NameNode whose log conflicts with the leader's (NameNode.Conflict), and a DataNode
// that has followed a later leader (DataNode.LaterTerm). This file reports a rollback and says how to recover.

// survivor returns the NameNode that still has the changes which the others have lost, or nil if there is no sign
// of one. Of several, it returns the one that has applied most.
//
// A conflict shows only that a NameNode's log differs from the leader's, not which of the two was rolled back. The
// rolled-back side is always the majority, because a minority cannot lose committed changes. So:
//
//   - Normally few voters have a conflict. They are the survivors.
//   - If most voters, but not all, have a conflict, they are the rolled-back side: they went on by themselves, and
//     later elected a survivor as their leader. The survivors are then the voters without a conflict.
func (s *Status) survivor() (best *NameNode) {
	voters, conflicts := 0, 0
	for i := range s.NameNodes {
		if n := &s.NameNodes[i]; n.isVoter() {
			voters++
			if n.Conflict {
				conflicts++
			}
		}
	}
	reversed := 2*conflicts > voters && conflicts < voters
	for i := range s.NameNodes {
		n := &s.NameNodes[i]
		hasChanges := n.Conflict
		if reversed {
			hasChanges = !n.Conflict && n.isVoter()
		}
		appliedMost := best == nil || n.AppliedIndex > best.AppliedIndex
		if hasChanges && appliedMost {
			best = n
		}
	}
	return best
}

// undecided returns the voters that do not respond, if their logs could reverse the result of survivor. That is so
// when the voters with a conflict are no majority, but would be one together with the unresponsive voters.
func (s *Status) undecided() (unresponsive []string) {
	voters, conflicts := 0, 0
	for i := range s.NameNodes {
		n := &s.NameNodes[i]
		if !n.isVoter() {
			continue
		}
		voters++
		if n.Conflict {
			conflicts++
		} else if !n.Reachable {
			unresponsive = append(unresponsive, n.ID)
		}
	}
	isMajority := 2*conflicts > voters
	couldBeMajority := 2*(conflicts+len(unresponsive)) > voters
	if !isMajority && couldBeMajority {
		return unresponsive
	}
	return nil
}

// witnesses returns the DataNodes that have followed a leader which the NameNodes have forgotten.
func (s *Status) witnesses() (ids []string) {
	for i := range s.DataNodes {
		if s.DataNodes[i].LaterTerm {
			ids = append(ids, s.DataNodes[i].ID)
		}
	}
	return ids
}

// rolledBack reports a rollback, if there is evidence of one, and says from which NameNode to continue.
func (e *evaluator) rolledBack() {
	survivor := e.survivor()
	if survivor == nil {
		e.rolledBackWithoutSurvivor()
		return
	}
	state := AtRisk
	if e.Leader == "" {
		state = NoQuorum // as bad as the finding that there is no leader, so that the rollback is listed first
	}
	if unresponsive := e.undecided(); len(unresponsive) > 0 {
		reason := fmt.Sprintf("Acknowledged changes may be MISSING: most NameNodes were rolled back to an earlier state, and the log of %s conflicts with another. Without a response from %s it is not known which has the changes. The cluster is read-only, and no garbage is collected.",
			survivor.ID, strings.Join(unresponsive, ", "))
		e.add(RolledBack, state, "", reason,
			"Do not wipe or remove any NameNode. Copy out what was written since the rollback, and continue from a NameNode whose machine was not rolled back, as docs/runbooks/recovery.md describes.")
		return
	}
	advice := fmt.Sprintf("Do not wipe or remove %s. Copy out what was written since the rollback, and continue from %s, as docs/runbooks/recovery.md describes:", survivor.ID, survivor.ID)
	e.add(RolledBack, state, survivor.ID,
		fmt.Sprintf("Acknowledged changes are MISSING: most NameNodes were rolled back to an earlier state, and only %s still has them. The cluster is read-only, and no garbage is collected.", survivor.ID),
		append([]string{advice}, e.continueFrom(survivor)...)...)
}

// rolledBackWithoutSurvivor reports a rollback for which only DataNodes have evidence. A NameNode that is out of
// touch with the leader may still have the lost changes. If there is no such NameNode, the changes are gone.
func (e *evaluator) rolledBackWithoutSurvivor() {
	witnesses := e.witnesses()
	leader := slices.IndexFunc(e.NameNodes, func(n NameNode) bool { return n.ID == e.Leader })
	if len(witnesses) == 0 || leader < 0 {
		return
	}
	reason := fmt.Sprintf("Acknowledged changes may be MISSING: the NameNodes were rolled back to an earlier state. DataNodes that have followed a later leader take no commands from this one: %s. No garbage is collected.",
		strings.Join(witnesses, ", "))
	for i := range e.NameNodes {
		if n := &e.NameNodes[i]; !n.Reachable || n.Follows != e.Leader {
			e.add(RolledBack, AtRisk, n.ID, reason, fmt.Sprintf("Do not wipe %s: it may still have the changes. Start it, or restore its connection to the others. If it is lost for good, see docs/runbooks/recovery.md.", n.ID))
			return
		}
	}
	advice := "No NameNode has the changes. Restore a namespace backup if one is newer than this state, or else continue from it, as docs/runbooks/recovery.md describes:"
	e.add(RolledBack, AtRisk, e.Leader, reason, append([]string{advice}, e.continueFrom(&e.NameNodes[leader])...)...)
}

// continueFrom returns the steps that rebuild the cluster from the state of source: stop all NameNodes, recover
// source, and let the others rejoin with empty meta-dirs.
func (e *evaluator) continueFrom(source *NameNode) []string {
	var stop, rejoin []string
	for i := range e.NameNodes {
		n := &e.NameNodes[i]
		p := e.ofNameNode(n)
		stop = append(stop, fmt.Sprintf("On %s, run %s.", p.host, p.systemctl("stop")))
		if n == source {
			continue
		}
		move := "move its meta-dir away"
		if n.MetaDir != "" {
			move = fmt.Sprintf("run `mv %s %s`", shellWord(n.MetaDir), shellWord(n.MetaDir+".rolled-back"))
		}
		rejoin = append(rejoin, fmt.Sprintf("Then on %s, %s and %s", p.host, move, p.either(p.systemctl("start")+".", "let it join as a new NameNode.")))
	}
	p := e.ofNameNode(source)
	recovery := fmt.Sprintf("Then on %s, run `%s` and %s.", p.host, e.recoverCommand(source), p.systemctl("start"))
	return slices.Concat(stop, []string{recovery}, rejoin)
}
