package health

import (
	"fmt"
	"maps"
	"slices"
)

// RackDown is the cause of a finding whose subject is a rack.
const RackDown Cause = "rack_down" // at risk: all servers of a rack are down, and not for maintenance; the subject is the rack

// foldDeadRacks gives each dead rack one main finding. The findings about the rack's servers and their replicas
// stay for programs and alerts, and are marked as PartOf the rack. It returns the names of those servers.
func (j *evaluator) foldDeadRacks() (folded []string) {
	racks := j.byRack()
	if len(racks) < 2 || j.Leader == "" {
		return nil
	}
	for _, name := range slices.SortedFunc(maps.Keys(racks), compareNames) {
		if name != "" && j.isDeadRack(racks[name]) {
			folded = append(folded, j.foldRack(name, racks[name])...)
		}
	}
	return folded
}

// isDeadRack tells whether the servers of a rack get one finding together: all of them are down, and not all for
// maintenance.
func (j *evaluator) isDeadRack(servers []*ServerStatus) bool {
	planned := true
	for _, s := range servers {
		n := s.DataNode
		if n.State != "down" || n.Refused || s.NameNode != nil && (s.NameNode.Reachable || s.NameNode.Conflict) {
			return false
		}
		planned = planned && !n.MaintenanceUntil.IsZero()
	}
	// For a rack with one server, the finding about that server says more. The rack is reported only when that
	// finding would be a mere notice: the server's chunks are re-replicated, and it has no vote.
	return !planned && (len(servers) > 1 || servers[0].DataNode.Healed && !servers[0].Votes())
}

// foldRack adds the main finding of a dead rack, and returns the names of its servers. Findings about missing
// replicas become part of it only if no DataNode outside the rack could be their cause.
func (j *evaluator) foldRack(name string, servers []*ServerStatus) (names []string) {
	var nameNodes []string
	votes, healed := 0, true
	for _, s := range servers {
		names = append(names, s.Name)
		healed = healed && s.DataNode.Healed
		if s.NameNode != nil {
			nameNodes = append(nameNodes, s.NameNode.ID)
		}
		if s.Votes() {
			votes++
		}
	}
	slices.SortFunc(names, compareNames)
	main := Finding{Cause: RackDown, State: AtRisk, Subject: name, Reason: fmt.Sprintf("Rack %s is down, with %s.", name, listed(names))}
	if healed {
		main.Reason += " Its chunks are fully re-replicated."
	}
	if votes > 0 {
		main.Reason += fmt.Sprintf(" It has %s. %s", counted(votes, "voter", "voters"), j.voteMargin())
	}
	main.Advice = []string{
		fmt.Sprintf("Check the power and the network of rack %s; `dfs nodes` shows when its machines are back.", name),
		"If they are permanently lost, remove each with " + j.either("`dfs admin server remove NAME`.", "`dfs admin forget NAME`."),
	}
	onlyThisRack := !slices.ContainsFunc(j.absent(), func(id string) bool { return !slices.Contains(names, id) })
	for i := range j.found {
		f := &j.found[i]
		ofServer := f.Cause == NameNodeDown && slices.Contains(nameNodes, f.Subject) ||
			slices.Contains(names, f.Subject) && slices.Contains([]Cause{DataNodeDown, DataNodeHealed, Maintenance}, f.Cause)
		consequence := onlyThisRack && !healed && slices.Contains([]Cause{UnderReplicated, RepairStuck, Partition}, f.Cause) ||
			f.Cause == Misplaced && f.State == AtRisk
		if f.PartOf != "" || !ofServer && !consequence { // folded already, or unrelated
			continue
		}
		f.PartOf = name
		if consequence {
			main.include(f, true)
		}
	}
	// The main finding comes after those that threaten data, and before all that follow from the dead rack.
	at := slices.IndexFunc(j.found, func(f Finding) bool {
		return !slices.Contains([]Cause{RolledBack, KeyLost, ChunksMissing, RackDown}, f.Cause)
	})
	if at < 0 {
		at = len(j.found)
	}
	j.found = slices.Insert(j.found, at, main)
	return names
}
