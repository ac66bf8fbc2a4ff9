// Package fleet is what the replicated state knows of DataNodes: where each is, whether it is up,
// what the operator wants of it, and the sums of what it has reported. Which chunks those are,
// package storage knows. A clock is a time of the replicated state, in Unix milliseconds, and a level is one of
// its feature levels. A meta-dir is the directory in which a NameNode keeps its Raft log and its votes.
//
//   - row.go: one DataNode; table.go: all of them, by number and by ID
//   - register.go: how one gets its number; change.go: what becomes of it
//   - snapshot.go: their records in nodes.json
//
// roster.go keeps the NameNodes: the addresses of each, its meta-dir, its running process, and how much of the log
// it has acknowledged. Raft's configuration says who votes. The roster prevents a process that runs on a copied or
// outdated meta-dir from acting as that voter.
package fleet
