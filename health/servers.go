package health

import (
	"net/url"
	"slices"
	"strings"
)

// ServerStatus is one `dfs server`: a DataNode, and the NameNode beside it. The pointers lead into the Status.
type ServerStatus struct {
	Name     string
	Host     string    // at which the others reach it
	DataNode *DataNode // nil if the cluster knows only its NameNode
	NameNode *NameNode // nil if it has no place in the Raft group

	// Report is empty without a leader, and for a server that has
	// been silent since the last election.
	Report Server
}

// Votes tells whether the server counts for the quorum.
func (s *ServerStatus) Votes() bool { return s.NameNode != nil && s.NameNode.isVoter() }

// GivesUpVote tells whether the server is a member of the Raft group, and was started with --voters 0.
func (s *ServerStatus) GivesUpVote() bool {
	runsMember := s.NameNode != nil && s.Report.NameNode != ""
	startedWithZero := s.Report.Voters == 0 && !s.Report.KeptOut // a server that is kept out reports 0 too
	return runsMember && startedWithZero
}

// nameNodeRunsOrConflicts tells whether the server has a NameNode that must not be reported as down: it responds,
// or it has a Conflict, so that the advice to replace it could destroy changes that only it has.
func (s *ServerStatus) nameNodeRunsOrConflicts() bool {
	return s.NameNode != nil && (s.NameNode.Reachable || s.NameNode.Conflict)
}

// ServerList pairs DataNodes with NameNodes into servers, and returns those sorted by name. Every node is in exactly
// one server. The result is of use only if Status.Servers is set.
func (s *Status) ServerList() []ServerStatus {
	list := make([]ServerStatus, len(s.DataNodes))
	for i := range s.DataNodes {
		node := &s.DataNodes[i]
		list[i] = ServerStatus{Name: node.ID, Host: hostName(node.URL), DataNode: node}
		if node.Server != nil {
			list[i].Report = *node.Server
		}
	}
	var unassigned []*NameNode
	for i := range s.NameNodes {
		unassigned = append(unassigned, &s.NameNodes[i])
	}
	// Try the rules from the most to the least reliable. Each gets the NameNodes that the earlier ones have left.
	for _, together := range []func(*ServerStatus, *NameNode) bool{reportsIt, sharesID, sharesHost} {
		unassigned = slices.DeleteFunc(unassigned, func(n *NameNode) bool { return assign(list, n, together) })
	}
	for _, n := range unassigned {
		list = append(list, ServerStatus{Name: n.ID, Host: hostName(n.URL), NameNode: n})
	}
	slices.SortStableFunc(list, func(a, b ServerStatus) int { return strings.Compare(a.Name, b.Name) })
	return list
}

func reportsIt(s *ServerStatus, n *NameNode) bool { return s.Report.NameNode == n.ID }

func sharesID(s *ServerStatus, n *NameNode) bool { return s.Name == n.ID }

// sharesHost matches a NameNode to a server by their host. A server that took over separate daemons has
// different IDs for its two nodes, so only the host shows that they belong together while it sends no report.
func sharesHost(s *ServerStatus, n *NameNode) bool {
	return s.DataNode.Server == nil && s.Host != "" && s.Host == hostName(n.URL)
}

// assign gives the NameNode to the server that has none yet and for which together is true. It does nothing and
// returns false unless there is exactly one such server.
func assign(list []ServerStatus, n *NameNode, together func(*ServerStatus, *NameNode) bool) bool {
	var fitting []*ServerStatus
	for i := range list {
		if list[i].NameNode == nil && together(&list[i], n) {
			fitting = append(fitting, &list[i])
		}
	}
	if len(fitting) != 1 {
		return false
	}
	fitting[0].NameNode = n
	return true
}

func hostName(baseURL string) string {
	parsed, err := url.Parse(baseURL)
	if err != nil {
		return ""
	}
	return parsed.Hostname()
}
