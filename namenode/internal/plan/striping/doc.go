// Package striping decides which chunks become stripes, and everything that happens to the replicas
// of a sealed or dissolving stripe; package repair only counts those. It knows no network, no Raft
// and no clock: it is given the state and the time, adds commands to the queue, and returns proposals.
//
//   - site.go: the DataNodes, and which code fits them; room.go: their free space; match.go: a DataNode for each shard
//   - scan.go: what the files ask for; groups.go: which chunks share a stripe
//   - change.go: why a stripe is to be dissolved, and what prevents that
//   - admit.go: whether whole conversions fit; drain.go: whether a drain does
//   - account.go: how the files of a directory stand, for 'dfs policy show'
//   - planner.go: the work that is under way; tasks.go: its commands
//   - encode.go: from replicas to a sealed stripe; mend.go: rebuilding and trimming
//   - dissolve.go: back to replicas; replace.go: new parity without the deleted chunks
//   - lost.go: which chunks are lost, and who can take them again; salvage.go: what is left of them
//   - balance.go: moving shards to emptier DataNodes
//   - pairs.go: which DataNodes may keep two shards; siblings.go: what they are told; choices.go: what that offers
//
// Safety does not rest on the planner alone: Apply checks every seal and drop, and a DataNode gives
// up a replica only when it has itself been confirmed a full set of shards.
package striping
