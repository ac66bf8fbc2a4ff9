package raftport

import (
	"slices"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/member"
)

// A member that was away while the group changed has an outdated configuration. If it is needed for
// a majority, it must vote for a candidate that it does not know as a voter. The Raft algorithm lets
// it: a voter compares only terms and logs, and the candidate counts the votes by its own
// configuration (Ongaro's dissertation, section 4.1). hashicorp/raft refuses such a candidate, so
// that a removed member cannot disturb the group (hashicorp/raft#477 and #526).
//
// So passAsVoter, isVouchedFor and seat.Config.Ahead trust an unknown node if its log is ahead of the log of the
// member that does not know it. A removed member gains nothing by this, because its log is not ahead.

// isAhead tells whether one log is more up to date than another, as an election compares them.
func isAhead(one, other member.Info) bool {
	if one.LastTerm != other.LastTerm {
		return one.LastTerm > other.LastTerm
	}
	return one.LastIndex > other.LastIndex
}

// passAsVoter gets the vote request of an unknown candidate past raft's check of the configuration, if the
// candidate's log is ahead of this one. It does so by replacing the ID in the request with that of a known
// voter. Raft uses the ID for that check alone. It tells candidates apart by their addresses, so it still gives
// one vote in a term, and none while it has a leader.
func (rc *receiver) passAsVoter(header *raft.RPCHeader, lastTerm, lastIndex uint64) {
	voters := rc.view.voters()
	known := slices.ContainsFunc(voters, func(s raft.Server) bool { return string(s.ID) == string(header.ID) })
	candidate := member.Info{LastIndex: lastIndex, LastTerm: lastTerm}
	if !known && len(voters) > 0 && isAhead(candidate, rc.view.Self()) {
		header.ID = []byte(voters[0].ID)
	}
}
