// Package health describes the state of a DFS-Go cluster: whether its data is safe, what is broken,
// and what to do about it.
//
// A program gets a [Status] from Client.Status of package client/admin, or by decoding the output
// of 'dfs status --json'. Its [State] is that of the worst [Finding]. Each finding has a [Cause]
// for programs, and a reason and advice for people.
//
// A cluster is run in one of two ways. A server is one `dfs server` process, which has a DataNode, gateways and
// perhaps a NameNode. A separate daemon is a `dfs namenode` or `dfs datanode` process with only that role.
// A voter is a NameNode with a Raft vote. A notice is a finding that leaves the cluster healthy.
//
// The package does no I/O. A NameNode gathers the facts and calls [Status.Judge], so 'dfs status',
// the dashboard, the metrics and the events all show the same verdict.
package health

// For contributors, the files by topic:
//
//   - status.go: the facts and the verdict, as GET /status sends them
//   - server.go, servers.go: what a server reports, and which nodes make up each one
//   - evaluate.go: the causes, and how findings become a verdict
//   - namenodes.go, datanodes.go, chunks.go, gateways.go: the findings about each
//   - fitness.go: which voters could lead, and what the others lack
//   - silence.go: a name that does not resolve, and a link that is cut
//   - advice.go: the wording for a server, and for a separate daemon
//   - stop.go: which machines may be stopped now
//   - room.go: how much still fits, and for how long
//   - history.go: events and traffic over time
