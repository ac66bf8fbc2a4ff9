package health

import (
	"fmt"
	"slices"
)

// foldDeadServers gives each dead server one main finding for people, or one for its whole rack if that is dead. The
// findings about the server's other roles and its replicas stay for programs and alerts, and are marked with PartOf.
func (e *evaluator) foldDeadServers() {
	inDeadRacks := e.foldDeadRacks()
	for i := range e.servers {
		s := &e.servers[i]
		if e.isDead(s) && !slices.Contains(inDeadRacks, s.Name) {
			e.fold(s)
		}
	}
}

// isDead tells whether a server has gone silent as a whole, so that one finding can cover all its roles.
func (e *evaluator) isDead(s *ServerStatus) bool {
	n := s.DataNode
	switch {
	case n == nil:
		return false
	case n.responds() || n.Refused: // it sends heartbeats
		return false
	case n.Service == "drained": // it may be shut down
		return false
	case e.ofDataNode(n).server == "": // a separate daemon
		return false
	}
	return !s.nameNodeRunsOrConflicts()
}

// fold makes the first finding about a dead server's NameNode or DataNode the main one, and merges the later ones
// into it. It also merges the consequences: the server's maintenance and, if no other DataNode is absent, the
// findings about missing replicas. A finding that is worse than the main one stays separate.
func (e *evaluator) fold(s *ServerStatus) {
	noOtherAbsent := slices.Equal(e.absent(), []string{s.Name})
	var main *Finding
	for i := range e.found {
		f := &e.found[i]
		var aboutRole, consequence bool
		switch f.Cause {
		case NameNodeDown:
			aboutRole = s.NameNode != nil && f.Subject == s.NameNode.ID
		case DataNodeSilent, DataNodeDown, DataNodeHealed:
			aboutRole = f.Subject == s.Name
		case Maintenance:
			consequence = f.Subject == s.Name
		case UnderReplicated, RepairStuck:
			consequence = noOtherAbsent
		}
		switch {
		case main == nil && aboutRole:
			main = f
			main.Reason = e.deadServerReason(s)
		case main == nil: // nothing to merge into yet
		case f.PartOf != "": // merged into another server or a rack already
		case f.State.rank() > main.State.rank(): // worse than the main finding
		case aboutRole || consequence:
			f.PartOf = s.Name
			if consequence {
				main.Reason += " " + f.Reason
			}
			main.includeAdvice(f)
		}
	}
}

// includeAdvice appends the advice of part to that of f, without duplicates.
func (f *Finding) includeAdvice(part *Finding) {
	for _, advice := range part.Advice {
		if !slices.Contains(f.Advice, advice) {
			f.Advice = append(f.Advice, advice)
		}
	}
}

// deadServerReason returns the reason of a dead server's main finding.
func (e *evaluator) deadServerReason(s *ServerStatus) string {
	reason := fmt.Sprintf("Server %s is down.", s.Name)
	switch silence := e.silenceOf(s.NameNode); {
	case silence.what != "":
		reason = fmt.Sprintf("Server %s %s", s.Name, silence.what)
	case s.DataNode.State == "suspect":
		reason = fmt.Sprintf("Server %s does not respond.", s.Name)
	case s.DataNode.Healed:
		reason = fmt.Sprintf("Server %s is down, and its chunks are fully re-replicated.", s.Name)
	}
	if s.Votes() {
		reason += " It is a voter. " + e.voteMargin()
		hasSpare := e.Votes != nil && e.Votes.Replaceable
		if hasSpare && s.DataNode.MaintenanceUntil.IsZero() {
			reason += " A spare server takes its vote once it has been silent for 5 minutes."
		}
	}
	return reason
}
