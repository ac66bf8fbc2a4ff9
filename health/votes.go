package health

import "fmt"

// SpareCannotJoin is the cause of a finding about a server that the leader has invited to take a vote.
const SpareCannotJoin Cause = "spare_cannot_join" // at risk: a spare server could not take a vote; a notice while no voter is missing

// Votes is how the leader keeps the Raft group of a cluster of servers complete.
type Votes struct {
	Wanted      int           `json:"wanted"`                // how many voters the group should have
	Invited     string        `json:"invited,omitempty"`     // the spare server that is asked to join it
	Replaceable bool          `json:"replaceable,omitempty"` // a spare would take the vote of a voter that stays down
	Failures    []JoinFailure `json:"failures,omitempty"`
}

// JoinFailure says why a spare server could not take a vote when it was last invited.
type JoinFailure struct {
	Server  string `json:"server"`
	Problem string `json:"problem"`
}

// votes reports a Raft group that is too small, and the spares that could not complete it.
func (j *judge) votes() {
	all, down := j.voters()
	wanted := 0
	if j.Votes != nil {
		wanted = j.Votes.Wanted
		j.failedSpares(all-len(down) < wanted)
	}
	switch {
	case all < 3:
		advice := j.either(addMachine, "Start NameNodes with -join until there are three, and add each with `dfs admin join`.")
		if len(j.NameNodes) >= 3 {
			advice = "Stop no machine until three NameNodes vote."
		}
		j.add(FewNameNodes, Healthy, "", fmt.Sprintf("The Raft group has %s, so the loss of one machine stops the cluster.", counted(all, "voting NameNode", "voting NameNodes")), advice)
	case all < wanted:
		j.add(FewNameNodes, Healthy, "", fmt.Sprintf("The Raft group has %d of %d voters.", all, wanted), addMachine,
			"A server takes no vote with `--voters 0`, nor after `dfs admin remove` until its meta-dir is deleted. `dfs admin config set voters N` changes the number.")
	}
}

func (j *judge) failedSpares(needed bool) {
	state := Healthy
	if needed {
		state = AtRisk
	}
	for _, failure := range j.Votes.Failures {
		for _, s := range j.servers {
			if s.Name != failure.Server || s.DataNode == nil || !s.DataNode.answers() {
				continue
			}
			p := j.ofDataNode(s.DataNode)
			j.add(SpareCannotJoin, state, s.Name, fmt.Sprintf("Server %s could not take a vote: %s.", s.Name, quoted(failure.Problem)),
				fmt.Sprintf("On %s, find the cause with %s. The leader tries again while it needs a voter, and at once after %s.", p.host, p.log(), p.systemctl("restart")))
		}
	}
}
