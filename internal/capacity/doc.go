// Package capacity says how much fits. It is the one home of that rule, for placement, repair,
// drains, the status and every df.
//
//   - disks.go: what the disks of one DataNode take, since no chunk is split between them
//   - capacity.go: what unequal DataNodes take, since each shard or replica needs a node of its own
//   - pairs.go: the same if a DataNode may keep a pair, which is two shards of a stripe on different disks
//   - format.go: a number of bytes, for people
//
// A code has data and parity shards. Replication counts as a code with one data shard: three replicas are 1+2.
// The parameter perRack is how many shards of one stripe a rack may hold.
package capacity
