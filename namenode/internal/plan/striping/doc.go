// Package striping decides which chunks become stripes, and everything that happens to the replicas
// of a sealed or dissolving stripe; package repair only counts those. It knows no network, no Raft
// and no clock: it is given the state and the time, adds commands to the queue, and returns proposals.
//
// A stripe is K data chunks and M parity chunks, together its shards. Any K shards give back the
// others. Files are written as replicas and coded later. The data chunks stay as they are, so no file
// changes when its chunks are coded.
//
// # The steps of a stripe
//
//  1. A scan of the namespace finds chunks whose policy asks for a code, and groups K of about one size.
//  2. The planner gives each shard a DataNode, called its retained node: for a data chunk one that holds a
//     replica already, if possible. fsm.BeginStripe issues the IDs of the parity. The stripe is in the
//     phase Encoding, and its parity counts for nothing.
//  3. Retained nodes that lack their data chunk fetch it. Then a retained node computes the parity, and stores it.
//  4. A DataNode that has not encoded audits the parity. It decodes a data chunk from the other data
//     chunks and one parity chunk, which succeeds only with the right parity, and does so for each.
//  5. fsm.SealStripe records the checksums from the audit. The stripe is Sealed, and its parity counts.
//     After any failure before that, the stripe is dropped, and no replica has been touched.
//  6. The other holders trim their replicas, so that one of each shard remains.
//
// What happens to a sealed stripe:
//
//	a shard is lost        a new retained node decodes it from K others; until then a DataNode
//	                       with parity decodes it for readers
//	a chunk is deleted     it stays, since it protects the others, until a new stripe
//	                       over those others is sealed in this one's place
//	the code must change   the stripe becomes Dissolving, its chunks get their replicas
//	                       back, and only then is the parity dropped
//
// # Terms
//
//   - A holder of a shard is a DataNode with a replica of it. To trim is to remove an excess replica.
//   - The margin of a chunk is how many more DataNodes it can lose and stay readable; -1 if it is unreadable.
//   - A sealed stripe is settled if each shard has exactly one live replica, on a node where it may stay.
//   - A DataNode counts if it is in service, and up or expected back. It is working if it can take shards now.
//   - A site is the planner's copy of all DataNodes. The rack limit is how many shards of a stripe a rack may hold.
//   - A slot is a place for one shard of a stripe. A DataNode has one, or two if it may keep a pair.
//   - The reserve of a DataNode is disk space beyond its reported free space, which only some commands may use.
//
// # Pairs
//
// A cluster with fewer than K+M DataNodes may let a DataNode keep a pair: two shards of one stripe, on
// different disks. Three servers then store 4+2, and survive any one server or any two disks. The
// NameNodes know no disks, and the state does not record pairs. Four rules make that safe:
//
//  1. No DataNode keeps more than two shards of a stripe, and never more than M. The state machine
//     checks that at the seal, and a DataNode before it trims.
//  2. No stripe is sealed, and no replica trimmed, before each retained node of a pair has confirmed the pair
//     on two disks. The commands to audit and to trim name the partners.
//  3. No move within a DataNode puts a pair on one disk. The DataNode asks the leader before a move.
//  4. A pair that is on one disk anyway is reported in every heartbeat, until it is separated. A rebuild
//     makes one rather than leave a shard missing. So may a disk that returns, or a copied directory,
//     which is why a DataNode sweeps its chunks after each start and change of disks.
//
// # What holds at any time
//
//   - A chunk has its replicas, or audited parity, or both. Each protection is complete before the
//     other is given up.
//   - A stripe's phase only advances, and no shard is garbage while its stripe exists.
//   - The state records no retained nodes: any choice on distinct disks is as good. A new leader chooses again
//     from the replicas that exist, and drops the stripes that its predecessor has left unsealed.
//   - Safety does not rest on the planner. Apply checks every seal and drop, and a DataNode gives up a
//     replica only after the retained nodes have confirmed a full set of shards to that DataNode.
//
// # Why the simple ways fail
//
// To code during the upload needs K+M DataNodes for each write, and leaves a small file nothing to
// share a stripe with.
//
// To trust the encoder turns one bad bit in its memory into parity with a valid checksum. Nobody would
// notice until a rebuild, when the replicas are long gone. A second encoding would repeat a fault of
// the encoder's code, so the audit decodes.
//
// To free a deleted chunk at once takes a shard from the K-1 chunks that are still in use.
//
// To choose the code by counting DataNodes lets one small new DataNode start a conversion that does not
// fit. So a conversion starts only if the free space holds its result.
//
// # Files
//
//   - site.go: the DataNodes, and which code fits them; freespace.go: their free space; match.go: a DataNode for each shard
//   - racks.go: how many shards a rack may hold
//   - scan.go: what the files ask for; groups.go: which chunks share a stripe
//   - change.go: why a stripe is to be dissolved, and what prevents that
//   - admit.go: whether whole conversions fit; drain.go: whether a drain does
//   - account.go: how the files of a directory stand, for 'dfs policy show'
//   - planner.go: the work that is under way; tasks.go: its commands
//   - encode.go: from replicas to a sealed stripe; mend.go: rebuilding and trimming
//   - dissolve.go: back to replicas; replace.go: new parity without the deleted chunks
//   - lost.go: which chunks are lost, and who can take them again; salvage.go: what is left of them
//   - balance.go: moving shards to emptier DataNodes
//   - pairs.go: which DataNodes may keep two shards; siblings.go: what a DataNode is told of its pairs
//   - choices.go: the redundancies with and without pairs, compared for the user
package striping
