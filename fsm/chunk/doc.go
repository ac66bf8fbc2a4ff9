// Package chunk keeps what the replicated state knows of each chunk, in little memory:
// size, checksum, references, and the DataNodes that hold it. It decides nothing: package
// fsm says when a chunk is garbage.
//
//   - chunk.go: one chunk and its replicas
//   - table.go: all chunks by ID, copied in O(1)
//   - range.go: ranges of consecutive IDs
package chunk
