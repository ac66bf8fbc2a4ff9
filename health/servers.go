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
func (s *ServerStatus) Votes() bool { return s.NameNode != nil && s.NameNode.Role != "nonvoter" }

// GivesUpVote tells whether the server is a member, and was started with --voters 0.
func (s *ServerStatus) GivesUpVote() bool {
	return s.NameNode != nil && s.Report.NameNode != "" && s.Report.Voters == 0 && !s.Report.KeptOut
}

// ServerList joins DataNodes and NameNodes into servers, by name. Each is in exactly one.
// It says nothing useful of separate daemons: see Status.Servers.
func (s *Status) ServerList() []ServerStatus {
	list := make([]ServerStatus, len(s.DataNodes))
	for i := range s.DataNodes {
		node := &s.DataNodes[i]
		list[i] = ServerStatus{Name: node.ID, Host: hostName(node.URL), DataNode: node}
		if node.Server != nil {
			list[i].Report = *node.Server
		}
	}
	var left []*NameNode
	for i := range s.NameNodes {
		left = append(left, &s.NameNodes[i])
	}
	for _, together := range []func(*ServerStatus, *NameNode) bool{reportsIt, sharesID, sharesHost} {
		left = slices.DeleteFunc(left, func(n *NameNode) bool { return assign(list, n, together) })
	}
	for _, n := range left {
		list = append(list, ServerStatus{Name: n.ID, Host: hostName(n.URL), NameNode: n})
	}
	slices.SortStableFunc(list, func(a, b ServerStatus) int { return strings.Compare(a.Name, b.Name) })
	return list
}

func reportsIt(s *ServerStatus, n *NameNode) bool { return s.Report.NameNode == n.ID }

func sharesID(s *ServerStatus, n *NameNode) bool { return s.Name == n.ID }

// sharesHost matches a NameNode to a server by their host. Nothing better is known for a server that took over
// separate daemons, and so has other IDs, while it sends no report.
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
