// Package health says how a cluster is: whether its data is safe, what is broken, and what
// to do about it. It is pure: a NameNode gathers the facts, and `dfs status`, the
// dashboard, the metrics and the events all show the one judgement made here.
//
//   - status.go: the facts and the verdict, as GET /status sends them
//   - server.go, servers.go: what a server reports, and which nodes make up each one
//   - judge.go: the causes, and how findings become a verdict
//   - namenodes.go, datanodes.go, chunks.go, gateways.go: the findings about each
//   - advice.go: the words for a server, and for a separate daemon
//   - stop.go: which machines may be stopped now
//   - room.go: how much still fits, and for how long
//   - history.go: events and traffic over time
package health
