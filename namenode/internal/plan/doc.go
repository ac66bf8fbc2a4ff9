// Package plan and the packages below it decide where chunks belong. A planner is a function of the
// replicated state, the DataNodes and a time that it is given. It knows no network, no Raft and no
// clock, so its tests need none. Package leader runs the planners, and carries out their plans.
//
// A stripe is a group of data chunks with their parity chunks, together its shards. To trim is to remove an excess
// replica. A margin is how many more DataNodes, or disks, data can lose and stay readable.
//
// Start with node.go, the one record by which all planners know a DataNode. Then:
//
//   - placement.go: which DataNodes get a new chunk
//   - compaction.go: which parts of a fragmented file are rewritten
//   - pairs.go: two shards of one stripe on one DataNode
//   - package commands: the queue through which a plan reaches the DataNodes
//   - package repair: replicas that are missing or in excess, balancing, and storage policies
//   - package striping: erasure coding
//   - package gc: garbage collection
//
// Lock order: a planner takes no lock but that of the command queue. The task that runs a planner
// holds its own lock, which comes first; see package leader.
package plan
