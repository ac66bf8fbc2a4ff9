// Package maintenance looks after the chunks of a DataNode while others are served: it
// carries out the commands of the leader, searches for damage, and sees to the data
// directories.
//
// Start reading at Worker, then command.go, with fetch.go, delete.go, trim.go and keep.go,
// and scrub.go and suspicion.go (the search for damage).
//
// # Commands
//
// Responses to heartbeats carry commands of the leader (command.go): to copy a chunk
// from another node (fetch.go), to read one again, to delete chunks that nothing
// uses (delete.go), or to trim: to give up a replica too many (trim.go). They
// have the term of the response, and a response of a lower term than any seen
// before is not believed, commands and all; the highest term is kept in the data
// directory. Each command is answered in a later heartbeat with done, failed or busy
// (results.go). None is repeated here: that is up to the leader's queue.
//
// Each kind waits in a lane, a queue with its own workers (lane.go), and leaves it in batches of about
// 4 MiB that share requests and fsyncs (fetchbatch.go). While clients keep the node
// busy, a lane works a sixth of the time (pace.go). Commands that remove data
// expire after a while, and their term is checked again right before the removal (the
// fence). For a trim the leader's word is not enough: the node asks the nodes that are
// to keep their replicas, and these reread them first. keep.go explains why two nodes
// never both remove their replicas, each relying on the other.
//
// Of the commands about stripes (stripes.go), encoding and auditing have a lane of
// their own, so that no repair waits for them. Where a node keeps two shards of a stripe, no audit or
// trim succeeds until that node has confirmed them on two disks (pairs.go).
//
// # Scrubbing
//
// One goroutine for each disk reads its chunks again, in the order of their IDs
// (scrub.go) and within the interval or at a fixed rate (scrubpace.go), so that a replica that the disk has damaged is found
// and replaced while there are good ones. What a reader found bad is read again
// soon (suspicion.go), but not believed. What an operator asks for is read at once,
// from the disk itself (request.go). A chunk found damaged, by whomever, is
// put into quarantine and reported at once.
//
// # Data directories
//
// Disks that fail while nobody writes are noticed every few seconds; the trash is
// emptied and segments are compacted then, too (directories.go).
//
// # Lock order
//
// No lock of this package is held while another of them is taken, or during I/O.
// scrubber.mu is held while Disk.mu is taken. What follows from keeps.mu is in keep.go.
package maintenance
