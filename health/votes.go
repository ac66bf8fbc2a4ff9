package health

import "fmt"

// The causes about the vote of a server.
const (
	SpareCannotJoin Cause = "spare_cannot_join" // at risk: a spare server could not take a vote; a notice while no voter is missing
	ServerKeptOut   Cause = "server_kept_out"   // at risk: a server runs, but was removed from the Raft group by an operator, a recovery or a restore; a notice while no voter is missing
	VoteUnwanted    Cause = "vote_unwanted"     // notice: a voter was started with `--voters 0`, and no spare has taken its vote yet
)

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

// votes reports a Raft group that is too small, and the spares that could not complete it. A spare is a server
// without a vote, which the leader can invite to become a voter.
func (e *evaluator) votes() {
	all, down := e.voters()
	wanted, keptOut := 0, 0
	if e.Votes != nil {
		wanted = e.Votes.Wanted
		state := Healthy
		if all-len(down) < wanted { // a server that cannot take a vote is a risk only while a voter is needed
			state = AtRisk
		}
		e.failedSpares(state)
		keptOut = e.keptOutServers(state)
		e.unwantedVotes()
	}
	switch {
	case keptOut > 0 && all+keptOut >= max(wanted, 3):
		// The servers that are kept out would complete the group, and their findings say how to let them in.
	case all < 3: // fewer than three voters survive no failure
		advice := e.either(e.moreMachines(addMachine), "Start NameNodes with -join until there are three, and add each with `dfs admin join`.")
		if len(e.NameNodes) >= 3 {
			advice = "Stop no machine until three NameNodes vote."
		}
		e.add(FewNameNodes, Healthy, "", fmt.Sprintf("The Raft group has %s, so the loss of one machine stops the cluster.", counted(all, "voting NameNode", "voting NameNodes")), advice)
	case all < wanted:
		e.add(FewNameNodes, Healthy, "", fmt.Sprintf("The Raft group has %d of %d voters.", all, wanted), e.moreMachines(addMachine),
			"A server takes no vote while a voter is unreachable, nor with --voters 0, which it remembers until it is started with --voters 3. `dfs admin config set voters N` changes the number.")
	}
}

// failedSpares adds a finding with the given state for each running spare server that could not take a vote.
func (e *evaluator) failedSpares(state State) {
	for _, failure := range e.Votes.Failures {
		for _, s := range e.servers {
			runs := s.DataNode != nil && s.DataNode.responds()
			if s.Name != failure.Server || !runs {
				continue
			}
			p := e.ofDataNode(s.DataNode)
			e.add(SpareCannotJoin, state, s.Name, fmt.Sprintf("Server %s could not take a vote: %s.", s.Name, noBackticks(failure.Problem)),
				fmt.Sprintf("On %s, find the cause with %s. The leader tries again while it needs a voter, and at once after %s.", p.host, p.log(), p.systemctl("restart")))
		}
	}
}

// keptOutServers adds a finding with the given state for each running server that waits for an operator to let it
// back into the Raft group. It returns how many they are.
func (e *evaluator) keptOutServers(state State) (count int) {
	for _, s := range e.servers {
		if !s.Report.KeptOut || s.NameNode != nil { // it is not kept out, or is a member again
			continue
		}
		if !s.DataNode.responds() || s.DataNode.Service != "in_service" {
			continue
		}
		e.add(ServerKeptOut, state, s.Name, fmt.Sprintf("Server %s takes no vote: it was removed from the Raft group, or the cluster was recovered or restored without it.", s.Name),
			fmt.Sprintf("Run `dfs admin join %s`; the server keeps its old meta-dir as meta.old-TIME. If it is never to vote, start it with --voters 0.", s.Name))
		count++
	}
	return count
}

// unwantedVotes gives notice of each server that is still in the Raft group although it has --voters 0.
func (e *evaluator) unwantedVotes() {
	for i := range e.servers {
		if s := &e.servers[i]; s.GivesUpVote() {
			e.add(VoteUnwanted, Healthy, s.Name, fmt.Sprintf("Server %s has --voters 0, and keeps its vote until a spare server has taken it.", s.Name),
				fmt.Sprintf("That needs a fit spare, fit voters and a finalized upgrade. To go on with one voter fewer, run `dfs admin remove %s`.", s.NameNode.ID))
		}
	}
}
