// Package maintenance does the background work of a DataNode: it carries out the commands of the leader, searches
// the chunks for damage, and looks after the data directories.
//
// Start reading at Worker, then command.go, with fetch.go, delete.go, trim.go and keep.go,
// and scrub.go and suspicion.go (the search for damage).
//
// # Commands
//
// Responses to heartbeats carry commands of the leader (command.go): to copy a chunk
// from another node (fetch.go), to read one again, to delete chunks that nothing
// uses (delete.go), or to trim: to remove an excess replica (trim.go). A command has the Raft term of its response.
// A response with a lower term than the highest seen so far is ignored, with its commands; the highest term is kept
// in the data directory. Each command is answered in a later heartbeat with done, failed or busy (results.go). This
// package never retries a command: that is up to the leader's queue.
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
// their own, so that no repair waits for them. (An audit checks new parity against the data.) Where a node keeps two
// shards of a stripe, no audit or trim succeeds until that node has confirmed them on two disks (pairs.go).
//
// # Scrubbing
//
// One goroutine for each disk reads its chunks again, in the order of their IDs
// (scrub.go), so that a damaged replica is found and replaced while good replicas exist. A pass is spread over the
// scrub interval, or runs at a fixed rate (scrubpace.go). When a reader reports a bad chunk, the node does not take
// the reader's word, but soon reads the chunk itself (suspicion.go). A scrub that an operator requests begins at
// once, and bypasses the page cache (request.go). Whichever of these finds a chunk damaged, the chunk is put into
// quarantine and reported at once.
//
// # Data directories
//
// Disks that fail while nobody writes are noticed every few seconds; the trash is
// emptied and segments are compacted then, too (directories.go).
//
// # Lock order
//
// No lock of this package is held while another of them is taken, or during I/O.
// scrubber.mu is held while Disk.mu is taken. keep.go explains what keeps.mu guarantees.
package maintenance
