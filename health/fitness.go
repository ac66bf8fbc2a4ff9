package health

import (
	"fmt"
	"slices"

	"github.com/dfs-go/dfs-go/internal/eligibility"
)

// A voter is a NameNode with a vote in the Raft group. It counts toward the failures that the cluster can survive
// only if it is fit, which means that it could become the leader. Package eligibility has that rule; this file
// feeds it from a Status, and turns its result into findings.

// NameNodeUnfit is the cause of a finding about a voter that runs, but is not fit.
const NameNodeUnfit Cause = "namenode_unfit" // at risk: a voter could not lead: it lacks memory for the namespace, space for two snapshots, or a link to another voter

// Fitness is what a NameNode reports to show whether it is eligible to lead.
type Fitness struct {
	Applied       uint64   `json:"applied_index"`  // of the last log entry that has changed its state
	Settled       uint64   `json:"settled_index"`  // the same, two to three seconds ago; all members should have come that far
	StateBytes    int64    `json:"state_bytes"`    // of memory that its namespace takes
	StateLimit    int64    `json:"state_limit"`    // of memory that it has for the namespace; 0 if unknown
	SnapshotBytes int64    `json:"snapshot_bytes"` // of its last Raft snapshot
	Free          int64    `json:"free"`           // on the disk of its meta-dir; 0 if unknown
	Reaches       []string `json:"reaches"`        // the other members whose Raft ports have responded to it in the last seconds
}

// Lacks says why a server could not be the next leader, in words that begin with "it". It returns "" for a fit
// server. For a server without a NameNode, it checks only the memory and the free space.
func (s *Status) Lacks(server *ServerStatus) string {
	needs := s.needs(nil)
	if server.NameNode != nil {
		return s.whyUnfit(needs, server.NameNode)
	}
	needs.Applied = 0 // a server without a NameNode has no log and no Raft links yet
	needs.Voters = nil
	facts := &eligibility.Facts{StateLimit: server.Report.StateLimit, Free: server.Report.Free}
	return needs.Explain(eligibility.Member{Facts: facts})
}

// follows tells whether a NameNode works, and is the leader or hears it.
func (s *Status) follows(n *NameNode) bool {
	cutOff := n.Term > 0 && n.Follows != s.Leader // term 0: it has seen no election yet
	return n.Reachable && n.Problem == "" && !cutOff
}

// takesNoConnections tells whether no other NameNode can open a new connection to the voter n, although n may
// still respond on an old connection. At least two other NameNodes must have failed to reach n: with only one, the
// fault could be on either side.
func (s *Status) takesNoConnections(n *NameNode) bool {
	witnesses := 0
	for _, other := range s.NameNodes {
		if other.ID == n.ID || !other.Reachable || other.Fitness == nil {
			continue
		}
		if slices.Contains(other.Fitness.Reaches, n.ID) {
			return false
		}
		witnesses++
	}
	return witnesses >= 2 && n.isVoter()
}

// needs returns the requirements that a member must meet to be fit, once the NameNodes in stopping have stopped.
// The working voters set them: a member must keep up with their log and their sizes, and must reach those that stay.
func (s *Status) needs(stopping []string) (needs eligibility.Needs) {
	for _, l := range s.Limits {
		if l.Name == NamespaceMemory {
			needs.StateLimit = l.Max
		}
	}
	for i := range s.NameNodes {
		n := &s.NameNodes[i]
		isWorkingVoter := n.isVoter() && s.follows(n) && !n.Conflict
		if !isWorkingVoter {
			continue
		}
		needs.Include((*eligibility.Facts)(n.Fitness))
		if !slices.Contains(stopping, n.ID) && !s.takesNoConnections(n) {
			needs.Voters = append(needs.Voters, n.ID)
		}
	}
	return needs
}

// eligibilityInputs returns the needs that apply to a NameNode, and the NameNode as a Member. The leader is exempt
// from the check of its links, because it reaches all NameNodes that follow it.
func (s *Status) eligibilityInputs(needs eligibility.Needs, n *NameNode) (eligibility.Needs, eligibility.Member) {
	if n.ID == s.Leader {
		needs.Voters = nil
	}
	return needs, eligibility.Member{ID: n.ID, Full: n.MetaFull, Facts: (*eligibility.Facts)(n.Fitness)}
}

// whyUnfit says why a NameNode could not become the leader. It returns "" for a fit NameNode.
func (s *Status) whyUnfit(needs eligibility.Needs, n *NameNode) string {
	switch {
	case !n.Reachable:
		return "it does not respond"
	case n.Loading:
		return n.Problem
	case !s.follows(n):
		return "it does not follow the leader"
	case s.takesNoConnections(n):
		return "no other NameNode can connect to it"
	case n.Fitness == nil && n.Lag > maxLag:
		return fmt.Sprintf("it is %d log entries behind", n.Lag)
	}
	needs, member := s.eligibilityInputs(needs, n)
	return needs.Explain(member)
}

func (s *Status) isFit(n *NameNode) bool { return s.whyUnfit(s.needs(nil), n) == "" }

// fitness adds a finding if a NameNode that follows the leader is behind, has no vote yet, or is not fit to lead.
func (e *evaluator) fitness(n *NameNode) {
	p := e.ofNameNode(n)
	needs, member := e.eligibilityInputs(e.needs(nil), n)
	lack := needs.Lack(member)
	var advice string // stays "" unless an operator has to remove the lack; a full disk has a finding of its own
	switch lack {
	case eligibility.Memory:
		advice = fmt.Sprintf("On %s, raise %s, and run %s.", p.host, p.setting("memory"), p.systemctl("restart"))
	case eligibility.SnapshotSpace:
		advice = p.freeMetaDir(n)
	case eligibility.Link:
		advice = fmt.Sprintf("They all run. Check the network and the firewall from %s to %s.", p.host, listed(e.raftAddrs(needs.Unreached(member))))
	}
	switch {
	case isBehind(n, lack):
		e.add(NameNodeBehind, Repairing, n.ID, fmt.Sprintf("NameNode %s is %d log entries behind.", n.ID, n.Lag),
			fmt.Sprintf("It catches up by itself. If the lag in `dfs admin members` does not shrink, check the disk and the network of %s.", p.host))
	case !n.isVoter() && advice != "":
		e.add(NameNodeJoining, Healthy, n.ID, fmt.Sprintf("NameNode %s gets no vote: %s.", n.ID, needs.Explain(member)), advice)
	case !n.isVoter():
		e.add(NameNodeJoining, Healthy, n.ID, fmt.Sprintf("NameNode %s is not a voter yet.", n.ID),
			"It gets its vote when it has caught up; `dfs admin members` shows its lag.")
	case advice != "":
		e.add(NameNodeUnfit, AtRisk, n.ID, fmt.Sprintf("NameNode %s is not fit to lead: %s.", n.ID, needs.Explain(member)), advice)
	}
}

// isBehind tells whether the lag of a NameNode is worth a finding.
func isBehind(n *NameNode, lack eligibility.Lack) bool {
	farBehind := n.Lag > maxLag
	if lack == eligibility.Progress {
		return n.isVoter() || farBehind // a new member may lag a little while it catches up
	}
	return n.Fitness == nil && farBehind // without a report, only the lag shows its progress
}

func (s *Status) raftAddrs(ids []string) (addresses []string) {
	for _, n := range s.NameNodes {
		if slices.Contains(ids, n.ID) {
			addresses = append(addresses, n.RaftAddr)
		}
	}
	return addresses
}

// freeMetaDir returns the advice to free space on the disk of a NameNode's meta-dir.
func (p process) freeMetaDir(n *NameNode) string {
	return fmt.Sprintf("On %s, free some space on the disk that %s shows; delete nothing in the meta-dir.", p.host, df("-h", n.MetaDir))
}
