package health

import (
	"fmt"
	"slices"
)

// foldDeadServers gives each dead server one main finding that says it all. The findings about the server's other
// roles and its replicas stay for programs and alerts, and are marked as PartOf the server.
func (j *evaluator) foldDeadServers() {
	inDeadRacks := j.foldDeadRacks()
	for i := range j.servers {
		s := &j.servers[i]
		if j.isDead(s) && !slices.Contains(inDeadRacks, s.Name) {
			j.fold(s)
		}
	}
}

func (j *evaluator) isDead(s *ServerStatus) bool {
	n := s.DataNode
	if n == nil || n.responds() || n.Refused || n.Service == "drained" || j.ofDataNode(n).server == "" {
		return false
	}
	return s.NameNode == nil || !s.NameNode.Reachable && !s.NameNode.Conflict
}

// fold makes the first finding about a dead server's NameNode or DataNode the main one, and merges the later ones
// into it. It also merges the consequences: the server's maintenance and, if no other DataNode is absent, the
// findings about missing replicas. A finding that is worse than the main one stays separate.
func (j *evaluator) fold(s *ServerStatus) {
	alone := slices.Equal(j.absent(), []string{s.Name})
	var main *Finding
	for i := range j.found {
		f := &j.found[i]
		ofRole := f.Cause == NameNodeDown && s.NameNode != nil && f.Subject == s.NameNode.ID ||
			f.Subject == s.Name && slices.Contains([]Cause{DataNodeSilent, DataNodeDown, DataNodeHealed}, f.Cause)
		follows := f.Cause == Maintenance && f.Subject == s.Name || alone && (f.Cause == UnderReplicated || f.Cause == RepairStuck)
		switch {
		case main == nil && ofRole:
			main = f
			main.Reason = j.deathOf(s)
		case main == nil || f.PartOf != "" || !ofRole && !follows || f.State.rank() > main.State.rank():
		default:
			f.PartOf = s.Name
			main.include(f, follows)
		}
	}
}

// include takes over the advice of another finding and, if withReason is set, its reason.
func (f *Finding) include(part *Finding, withReason bool) {
	if withReason {
		f.Reason += " " + part.Reason
	}
	for _, advice := range part.Advice {
		if !slices.Contains(f.Advice, advice) {
			f.Advice = append(f.Advice, advice)
		}
	}
}

// deathOf returns the reason of a dead server's main finding.
func (j *evaluator) deathOf(s *ServerStatus) string {
	reason := fmt.Sprintf("Server %s is down.", s.Name)
	switch silence := j.silenceOf(s.NameNode); {
	case silence.what != "":
		reason = fmt.Sprintf("Server %s %s", s.Name, silence.what)
	case s.DataNode.State == "suspect":
		reason = fmt.Sprintf("Server %s does not respond.", s.Name)
	case s.DataNode.Healed:
		reason = fmt.Sprintf("Server %s is down, and its chunks are fully re-replicated.", s.Name)
	}
	if s.Votes() {
		reason += " It is a voter. " + j.voteMargin()
		if j.Votes != nil && j.Votes.Replaceable && s.DataNode.MaintenanceUntil.IsZero() {
			reason += " A spare server takes its vote once it has been silent for 5 minutes."
		}
	}
	return reason
}
