// Package fleet is what the replicated state knows of DataNodes: where each is, whether it is up,
// what the operator wants of it, and the sums of what it has reported. Which chunks those are,
// package storage knows. A clock is a time of the replicated state, in Unix milliseconds, and a level is one of
// its feature levels. A meta-dir is the directory in which a NameNode keeps its Raft log and its votes.
//
//   - row.go: one DataNode; table.go: all of them, by number and by ID
//   - register.go: how one gets its number; change.go: what becomes of it
//   - snapshot.go: their records in nodes.json
//
// roster.go is the same for NameNodes: where each is, which meta-dir and which process it is, and how
// much it has acknowledged. Raft's configuration says who votes; the roster keeps a copy or an old
// meta-dir from passing for a voter.
package fleet
