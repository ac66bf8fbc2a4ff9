// Package repair finds the chunks that are not as they should be, and decides
// which replicas are to be made and which are too many. It knows no network, no
// Raft and no clock: it is given a view of the state and the time, and returns
// what to do.
//
// A survey is a scan of all chunks. To trim is to remove an excess replica; the victim is the DataNode that loses it,
// and the replica is doomed while its trim is pending. The margin of a chunk is how many more DataNodes it can lose
// and stay readable. A mass loss is so many DataNodes down at once that a network partition is assumed.
//
// A stripe is a group of data chunks with their parity chunks, together its shards; a pair is two shards on one
// DataNode. Limits count batches: a chunk of the default size, or many small ones (dfs.CostOf, dfs.BatchCost).
//
//   - fleet.go: how the replicas of a chunk stand, given the DataNodes
//   - margin.go: how many DataNodes a chunk may still lose, with or without parity; pairs.go: how many disks
//   - survey.go: Survey looks at every chunk of every file and counts what is
//     wrong; the worst are listed. Refresh looks at the listed ones again
//   - backlog.go: all the work that a survey found, planned step by step
//   - plan.go: which copies are made, those with the fewest replicas left first
//   - trim.go: which replicas of chunks with too many go
//   - loads.go: how full the DataNodes will be when what is under way is done
//   - balance.go: Balancer chooses copies that make the DataNodes equally full
//   - copies.go, trims.go: the work of commands, and for how long it is needed
package repair
