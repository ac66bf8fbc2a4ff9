package health

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/internal/eligibility"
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
	needs := s.needsOfRemaining(nameNodes)
	var voters, stopping, remaining int
	var absent []string  // the IDs of the voters that are reported as "down or behind"
	var unfit []string   // for each other voter that does not count, a clause that says why
	var joining []string // the IDs of the members that keep running, and have no vote yet
	for i := range s.NameNodes {
		n := &s.NameNodes[i]
		stops := slices.Contains(nameNodes, n.ID)
		if !n.isVoter() {
			if !stops {
				joining = append(joining, n.ID)
			}
			continue
		}
		voters++
		switch lack := s.whyUnfit(needs, n); {
		case stops:
			stopping++
		case lack == "":
			remaining++
		case !s.follows(n) || n.MetaFull || n.Fitness == nil:
			absent = append(absent, n.ID)
		default:
			unfit = append(unfit, fmt.Sprintf("; %s does not count: %s", n.ID, lack))
		}
	}
	if stopping == 0 || remaining > voters/2 {
		return "", false
	}
	obstacle = fmt.Sprintf("%d of %d voting NameNodes would remain, and a majority is %d", remaining, voters, voters/2+1)
	if len(absent) > 0 {
		obstacle += "; down or behind: " + strings.Join(absent, ", ")
	}
	obstacle += strings.Join(unfit, "")
	if len(joining) > 0 {
		obstacle += "; no vote yet: " + strings.Join(joining, ", ")
	}
	members := voters + len(joining)
	lasting = members-stopping <= members/2 // no majority even if all other members voted
	return obstacle, lasting
}

// needsOfRemaining returns the requirements that a voter must meet to count for the quorum once the NameNodes in
// stopping have stopped.
func (s *Status) needsOfRemaining(stopping []string) eligibility.Needs {
	needs := s.needs(stopping)
	isFitAndStops := func(n NameNode) bool { return slices.Contains(stopping, n.ID) && n.isVoter() && s.isFit(&n) }
	if !slices.ContainsFunc(s.NameNodes, isFitAndStops) {
		// Every voter that could lead keeps running. So the remaining voters only have to commit, and need neither
		// the memory nor the disk space to lead. Without this rule, two voters that are both too small would block
		// each other's restart with more memory or space.
		needs.StateBytes = 0
		needs.SnapshotBytes = 0
	}
	return needs
}

// chunksWithout says why chunks might be unreadable if these DataNodes stopped; "" if none would be. It assumes the
// worst case, because it knows only Status.Margin of the last scan, and not which DataNodes hold which chunks.
func (s *Status) chunksWithout(dataNodes []string) string {
	stopping := 0
	unavailable := s.Chunks.NewlyDown // DataNodes that the margin still counts on, but that may not serve their chunks
	for _, n := range s.DataNodes {
		switch {
		case n.Chunks == 0 || n.State == "down" || n.Service == "drained": // it holds nothing that the margin counts on
		case slices.Contains(dataNodes, n.ID):
			stopping++
		case n.State == "suspect" || n.Reason == "reading" || n.Unreported: // "reading": it is starting
			unavailable++
		}
	}
	switch {
	case stopping == 0: // no replica stops
	case !s.Chunks.Surveyed:
		return "the replicas are not counted yet"
	case s.Margin != nil && *s.Margin < stopping+unavailable:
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
func (e *evaluator) machines() (machines []Machine) {
	all := make(map[string]*machineNodes)
	machineOf := func(p process) *machineNodes {
		name := p.either(p.server, p.host)
		if all[name] == nil {
			all[name] = new(machineNodes)
		}
		return all[name]
	}
	for i := range e.NameNodes {
		n := &e.NameNodes[i]
		m := machineOf(e.ofNameNode(n))
		m.nameNodes = append(m.nameNodes, n.ID)
		if n.Reachable {
			m.running = true
		}
	}
	for i := range e.DataNodes {
		n := &e.DataNodes[i]
		m := machineOf(e.ofDataNode(n))
		m.dataNodes = append(m.dataNodes, n.ID)
		if n.responds() {
			m.running = true
		}
	}
	for name, m := range all {
		if !m.running {
			continue
		}
		obstacle := e.obstacleToStop(name, m)
		machines = append(machines, Machine{Name: name, MayStop: obstacle == "", Obstacle: obstacle})
	}
	slices.SortFunc(machines, func(a, b Machine) int { return compareNames(a.Name, b.Name) })
	return machines
}

// obstacleToStop returns the first reason why a machine must not be stopped now, or "" if it may be.
func (e *evaluator) obstacleToStop(name string, m *machineNodes) string {
	if obstacle := e.LockedOutByReboot(m.nameNodes, m.dataNodes); obstacle != "" {
		return obstacle
	}
	// QuorumWithout would refuse this case too, but in words that are less clear.
	count := len(m.nameNodes)
	hasWholeGroup := count > 1 && count == len(e.NameNodes)
	if hasWholeGroup && e.Leader != "" {
		return fmt.Sprintf("all %d NameNodes are on %s", count, name)
	}
	if obstacle, _ := e.QuorumWithout(m.nameNodes); obstacle != "" {
		return obstacle
	}
	return e.chunksWithout(m.dataNodes)
}

// writesCaveat returns a clause for MayStop if only two DataNodes take chunks, so that stopping either of them would
// make writes fail. Otherwise it returns "".
func (s *Status) writesCaveat() string {
	var writable []string
	for i := range s.DataNodes {
		n := &s.DataNodes[i]
		if n.responds() && n.Writable && n.Service == "in_service" {
			writable = append(writable, n.ID)
		}
	}
	if len(writable) != 2 { // a write with three replicas succeeds once two are stored
		return ""
	}
	return ", but writes need both " + listed(writable)
}

// MayStop says in one line which machines may be stopped now. It returns "" if Machines is empty, as in the status
// of a leader whose version does not report them.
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
		return "any one " + kind + s.writesCaveat()
	case len(stoppable) == 0:
		return "no " + kind + ": " + obstacle
	}
	return fmt.Sprintf("one %s, but not %s: %s", kind, listed(needed), obstacle)
}
