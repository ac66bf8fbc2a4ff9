// Package mount shows a directory of a cluster as a local one, through FUSE. It works on Linux.
// docs/connect/mount.md says what programs can rely on.
//
// The kernel knows files and directories as nodes. A node is an inode of the cluster. An open node
// has one writebuffer.Buffer, whose changed bytes close, fsync, unlocking and a timer merge into the file.
// When somebody else has written to it, the kernel's pages are dropped before it learns the new size.
//
// Some terms recur. To commit is to store a write buffer's changes in the cluster. "The file's lock" is the mutex of
// an openfile.File (Take and Give), not a lock of flock or fcntl. The session is the mount's lease in the cluster.
// It pins open files, which keeps them usable after they are moved or deleted. A delegation lets the mount serve a
// subtree without asking the cluster. A key is the identity with which the mount calls the cluster.
//
// fileSystem answers the kernel, and these parts own the state:
//
//   - inodes.Table (internal/inodes): nodes, their names and attributes, and whether those are current
//   - openfile.File (internal/openfile): the write buffer, the locks and the state of an open file, with the rules for writes
//     that are not stored yet. One request at a time holds the file's lock; reads do without it (read.go)
//   - refills (refills.go): the pages of a file that a read may have filled without a write that is under way
//   - backlog (backlog.go): mapped pages that the kernel has written back while the file's lock was taken
//   - barrier (barrier.go): whether such pages are still on their way, before Linux 6.16
//   - session (session.go): the lease, and the files that it pins
//   - doubts (predecessors.go): the sessions that may belong to dead mounts of this machine
//   - fence (fence.go): whether the cluster refuses the mount for good
//   - delegation.Delegator (internal/delegation, delegations.go): the delegations, with what is known of their
//     subtrees and the operations that are not stored yet
//   - uploader (uploads.go): new files of a key that may upload but not edit
//   - registry (registry.go): open files and listings by their handles
//   - retries (retries.go): what each thread has looked up, and the calls that the kernel is about to repeat
//   - pacer (watch.go): whether the polls for the changes of the cluster are pausing
//   - offsetCache (offsets.go): which name each offset of a directory stands for
//   - prefetcher (prefetch.go): small files that a program is about to read
//   - orphans (orphans.go): deleted files that can still be opened
//   - byInode (namespace.go): the requests about names and attributes
//
// Start reading at internal/inodes, paths.go (names), open.go (close-to-open), read.go, data.go (writing) and internal/openfile.
// background.go does what no request asks for, and interrupt.go ends waits for fatal signals and timeouts.
// Commits and unlocks have no timeout: they hold the file's lock until the cluster responds.
//
// Locks are taken in this order: a file's lock (those of two files in the order of their node IDs) or listing.mu,
// session.leaseLock, the mutex of the delegator, and then the mutex of one other part. No mutex of a part is held
// during a request to the cluster. Nobody holds a file's lock while the kernel is told to drop pages of a file in use,
// because the kernel then waits for the reads of those pages.
package mount
