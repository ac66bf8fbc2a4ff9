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
func (e *evaluator) foldDeadRacks() (folded []string) {
	racks := e.byRack()
	if len(racks) < 2 || e.Leader == "" {
		return nil
	}
	for _, name := range slices.SortedFunc(maps.Keys(racks), compareNames) {
		if name != "" && e.isDeadRack(racks[name]) {
			folded = append(folded, e.foldRack(name, racks[name])...)
		}
	}
	return folded
}

// isDeadRack tells whether the servers of a rack get one finding together: all of them are down, and not all for
// maintenance.
func (e *evaluator) isDeadRack(servers []*ServerStatus) bool {
	allInMaintenance := true
	for _, s := range servers {
		if s.DataNode.State != "down" || s.DataNode.Refused || s.nameNodeRunsOrConflicts() {
			return false
		}
		if s.DataNode.MaintenanceUntil.IsZero() {
			allInMaintenance = false
		}
	}
	if allInMaintenance {
		return false
	}
	if len(servers) > 1 {
		return true
	}
	// For a rack with one server, the finding about that server says more. The rack is reported only when that
	// finding would be a mere notice: the server's chunks are re-replicated, and it has no vote.
	return servers[0].DataNode.Healed && !servers[0].Votes()
}

// foldRack adds the main finding of a dead rack, and marks the findings that it covers as PartOf the rack. It
// returns the names of the rack's servers.
func (e *evaluator) foldRack(name string, servers []*ServerStatus) (names []string) {
	var nameNodes []string
	votes := 0
	healed := true // the chunks of all its servers are re-replicated
	for _, s := range servers {
		names = append(names, s.Name)
		if !s.DataNode.Healed {
			healed = false
		}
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
		main.Reason += fmt.Sprintf(" It has %s. %s", counted(votes, "voter", "voters"), e.voteMargin())
	}
	main.Advice = []string{
		fmt.Sprintf("Check the power and the network of rack %s; `dfs nodes` shows when its machines are back.", name),
		"If they are permanently lost, remove each with " + e.either("`dfs admin server remove NAME`.", "`dfs admin forget NAME`."),
	}
	// The rack explains missing replicas only if no DataNode outside it could be their cause.
	absentElsewhere := slices.ContainsFunc(e.absent(), func(id string) bool { return !slices.Contains(names, id) })
	explainsMissingReplicas := !healed && !absentElsewhere
	for i := range e.found {
		f := &e.found[i]
		if f.PartOf != "" { // folded into another rack already
			continue
		}
		var aboutServer, consequence bool
		switch f.Cause {
		case NameNodeDown:
			aboutServer = slices.Contains(nameNodes, f.Subject)
		case DataNodeDown, DataNodeHealed, Maintenance:
			aboutServer = slices.Contains(names, f.Subject)
		case UnderReplicated, RepairStuck, Partition:
			consequence = explainsMissingReplicas
		case Misplaced:
			consequence = f.State == AtRisk
		}
		if aboutServer || consequence {
			f.PartOf = name
		}
		if consequence {
			main.Reason += " " + f.Reason
			main.includeAdvice(f)
		}
	}
	// The main finding comes after those that threaten data, and before all that follow from the dead rack.
	at := slices.IndexFunc(e.found, func(f Finding) bool {
		return !slices.Contains([]Cause{RolledBack, KeyLost, ChunksMissing, RackDown}, f.Cause)
	})
	if at < 0 {
		at = len(e.found)
	}
	e.found = slices.Insert(e.found, at, main)
	return names
}
