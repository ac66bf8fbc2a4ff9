// Package stripe does the arithmetic of erasure coding on a DataNode: it encodes parity, proves it,
// and decodes shards. It reads shards from this node's store or from others, a window at a time, and
// believes no byte that does not match the namespace's checksum.
//
//   - parity.go: the code, and the layout of a parity chunk
//   - source.go: verified reads of one shard
//   - session.go: reads of any shard, decoded if need be
//   - encode.go: making parity, and proving it
//   - salvage.go: a chunk from the good blocks of damaged replicas and shards
//
// A Session is for one goroutine. The package has no lock of its own.
package stripe
