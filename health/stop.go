package health

import (
	"fmt"
	"slices"
	"strings"
)

// Machine says whether a server, or all separate daemons of a host, may be stopped now while all
// others keep running.
type Machine struct {
	Name     string `json:"name"` // of the server, or the host
	MayStop  bool   `json:"may_stop"`
	Obstacle string `json:"obstacle,omitempty"` // why not
}

// QuorumWithout says why the cluster would have no quorum if these NameNodes stopped; "" if it would have one. Only
// voters that are fit to lead count. The result lasting says that waiting will not help: too few members would
// remain even if all of them voted and were fit.
func (s *Status) QuorumWithout(nameNodes []string) (obstacle string, lasting bool) {
	if s.Leader == "" {
		return "there is no leader", false
	}
	if survivor := s.survivor(); survivor != nil {
		return "the cluster was rolled back, and must be recovered from " + survivor.ID, false
	}
	if len(s.witnesses()) > 0 {
		return "the cluster was rolled back, and must be recovered", false
	}
	var voters, stopping, remaining int
	var absent, ineligible, joining []string
	needs := s.needs(nameNodes)
	stopsEligibleVoter := func(n NameNode) bool {
		return slices.Contains(nameNodes, n.ID) && n.Role != "nonvoter" && s.isEligible(&n)
	}
	if !slices.ContainsFunc(s.NameNodes, stopsEligibleVoter) {
		// No voter that could lead is stopping, so the others only have to commit, and need not have the memory or
		// the disk space to lead. Otherwise two voters that are too small could never be restarted with more.
		needs.StateBytes = 0
		needs.SnapshotBytes = 0
	}
	for i := range s.NameNodes {
		n := &s.NameNodes[i]
		stops := slices.Contains(nameNodes, n.ID)
		if n.Role == "nonvoter" {
			if !stops {
				joining = append(joining, n.ID)
			}
			continue
		}
		voters++
		switch lack := s.lacks(needs, n); {
		case stops:
			stopping++
		case lack == "":
			remaining++
		case !s.follows(n) || n.MetaFull || n.Fitness == nil: // listed without a reason
			absent = append(absent, n.ID)
		default:
			ineligible = append(ineligible, fmt.Sprintf("; %s does not count: %s", n.ID, lack))
		}
	}
	if stopping == 0 || remaining > voters/2 {
		return "", false
	}
	obstacle = fmt.Sprintf("%d of %d voting NameNodes would remain, and a majority is %d", remaining, voters, voters/2+1)
	if len(absent) > 0 {
		obstacle += "; down or behind: " + strings.Join(absent, ", ")
	}
	obstacle += strings.Join(ineligible, "")
	if len(joining) > 0 {
		obstacle += "; no vote yet: " + strings.Join(joining, ", ")
	}
	members := voters + len(joining)
	return obstacle, members-stopping <= members/2 // no majority even if all others voted
}

// chunksWithout says why chunks might be unreadable if these DataNodes stopped; "" if none would be. It assumes the
// worst case, because it knows only Status.Margin of the last scan, and not which DataNodes hold which chunks.
func (s *Status) chunksWithout(dataNodes []string) string {
	stopping, unresponsive := 0, s.Chunks.NewlyDown
	for _, n := range s.DataNodes {
		switch {
		case n.Chunks == 0 || n.State == "down" || n.Service == "drained": // it holds nothing that the margin counts on
		case slices.Contains(dataNodes, n.ID):
			stopping++
		case n.State == "suspect" || n.Reason == "reading" || n.Unreported:
			unresponsive++
		}
	}
	switch {
	case stopping == 0: // no replica stops
	case !s.Chunks.Surveyed:
		return "the replicas are not counted yet"
	case s.Margin != nil && *s.Margin < stopping+unresponsive:
		return "some chunks might have no other replica; `dfs admin reboot-check NAME` finds out"
	}
	return ""
}

// machineNodes are the nodes that stop together.
type machineNodes struct {
	nameNodes, dataNodes []string
	running              bool
}

// machines decides for each machine on which something runs whether it may be stopped. The result is sorted by
// name.
func (j *evaluator) machines() (machines []Machine) {
	all := make(map[string]*machineNodes)
	of := func(p process) *machineNodes {
		name := p.either(p.server, p.host)
		if all[name] == nil {
			all[name] = new(machineNodes)
		}
		return all[name]
	}
	for i := range j.NameNodes {
		n := &j.NameNodes[i]
		m := of(j.ofNameNode(n))
		m.nameNodes = append(m.nameNodes, n.ID)
		m.running = m.running || n.Reachable
	}
	for i := range j.DataNodes {
		n := &j.DataNodes[i]
		m := of(j.ofDataNode(n))
		m.dataNodes = append(m.dataNodes, n.ID)
		m.running = m.running || n.responds()
	}
	for name, m := range all {
		if !m.running {
			continue
		}
		obstacle := j.LockedOutByReboot(m.nameNodes, m.dataNodes)
		if count := len(m.nameNodes); obstacle == "" && j.Leader != "" && count > 1 && count == len(j.NameNodes) {
			obstacle = fmt.Sprintf("all %d NameNodes are on %s", count, name)
		}
		if obstacle == "" {
			obstacle, _ = j.QuorumWithout(m.nameNodes)
		}
		if obstacle == "" {
			obstacle = j.chunksWithout(m.dataNodes)
		}
		machines = append(machines, Machine{Name: name, MayStop: obstacle == "", Obstacle: obstacle})
	}
	slices.SortFunc(machines, func(a, b Machine) int { return compareNames(a.Name, b.Name) })
	return machines
}

// writesWithout is the end of the line of MayStop when writes need every DataNode that takes chunks.
func (s *Status) writesWithout() string {
	var writable []string
	for i := range s.DataNodes {
		n := &s.DataNodes[i]
		if n.responds() && n.Writable && n.Service == "in_service" {
			writable = append(writable, n.ID)
		}
	}
	if len(writable) != 2 { // a write with three replicas needs two
		return ""
	}
	return ", but writes need both " + listed(writable)
}

// MayStop says in one line which machines may be stopped now; "" if the leader is of a version that
// does not say.
func (s *Status) MayStop() string {
	kind := "machine"
	if s.Servers {
		kind = "server"
	}
	var stoppable, needed []string
	obstacle := ""
	for _, m := range s.Machines {
		if m.MayStop {
			stoppable = append(stoppable, m.Name)
			continue
		}
		needed = append(needed, m.Name)
		if obstacle == "" {
			obstacle = m.Obstacle
		}
	}
	switch {
	case len(s.Machines) == 0:
		return ""
	case len(needed) == 0:
		return "any one " + kind + s.writesWithout()
	case len(stoppable) == 0:
		return "no " + kind + ": " + obstacle
	}
	return fmt.Sprintf("one %s, but not %s: %s", kind, listed(needed), obstacle)
}
