// Package chunkfile keeps chunks that have files of their own, in the directories
// chunks/00 to chunks/ff of a data directory. Start reading at Files; Writer is the way
// in. It does not know which chunks are held: Writer.Publish leaves that to a callback.
//
// In this package a shard is one of those 256 directories, not a part of an erasure-coded stripe.
//
// # A chunk file
//
// The data comes first, so that the kernel can send a file's beginning
// straight from the page cache. The footer follows; its length depends only on
// that of the data. Integers are unsigned and little-endian.
//
//	offset        bytes  what
//	0             S      data, S from 1 to 67108864
//	S             4 x B  CRC-32C of each block of 65536 bytes of data; B is
//	                     S / 65536 rounded up, and the last block may be shorter
//	S + 4B        8      "DFSCHUNK"
//	S + 4B + 8    4      format version: 1
//	S + 4B + 12   4      block size: 65536
//	S + 4B + 16   8      chunk ID, not zero
//	S + 4B + 24   8      S
//	S + 4B + 32   4      CRC-32C of the data
//	S + 4B + 36   4      CRC-32C of the footer up to here, from offset S
//
// A file of any other length, or whose ID is not its name, is damaged, and goes
// into quarantine. One of another format version or block size is of a newer
// version of DFS-Go, and the directory is not used. One that cannot be read
// says nothing of its content: it stays where it is and is not held.
//
// # Order of writing
//
// Create in tmp, allocate, write data and footer, fsync the file, rename it
// into its place without replacing anything, fsync the directory, and only
// then show the chunk to anyone. A failed fsync is final: the kernel may have
// dropped the pages and will report success when asked again, so the chunk is
// dropped and the volume takes no more chunks until it is opened anew. A disk
// that is merely full, or a directory that could not be opened for its fsync,
// costs only the chunk.
//
// Loading fsyncs each directory before it counts the chunks there as held: the
// last process may have died between a rename and its fsync.
//
// # Locks
//
// syncGroup.mu guards who waits for which fsync of a directory. Nothing is taken under it.
package chunkfile
