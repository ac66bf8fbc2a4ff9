// Package stripe does the arithmetic of erasure coding on a DataNode: it encodes parity, proves it,
// and decodes shards. It reads shards from this node's store or from others, a window at a time, and
// believes no byte that does not match the namespace's checksum.
//
// A stripe is K data chunks and the M parity chunks over them; each of these is a shard. A holder is a
// DataNode that has a shard, or is to store it. To prove parity is to check it against the data. A block is
// dfs.BlockSize bytes of a chunk, and has a checksum of its own. The block checksums of a chunk combine into the
// checksum of the whole chunk, which the namespace knows, so they can be verified too.
//
//   - parity.go: the code, and the layout of a parity chunk
//   - source.go: verified reads of one shard
//   - session.go: reads of any shard, decoded if need be
//   - encode.go: making parity, and proving it
//   - salvage.go: a chunk from the good blocks of damaged replicas and shards
//   - adopt.go: recognizing a stripe from the description at the end of a parity chunk
//
// A Session is for one goroutine. The package has no lock of its own.
package stripe
