// Package mount shows a directory of a cluster as a local one, through FUSE. It works on Linux.
// docs/connect/mount.md says what programs can rely on.
//
// The kernel knows files and directories as nodes. The node of a file is one version of it,
// with the changes that were made through this mount. When somebody else commits, the name gets
// another node, and whoever has the old one open keeps it. So the kernel's cache of a node is
// never wrong, and no reader mixes two versions. An open node has one client.Draft, which
// close and fsync commit on the condition that the file still has that version.
//
// Start reading at node.go (the table of nodes), open.go (close-to-open) and data.go (reading,
// writing, committing). names.go and listing.go are directories, attributes.go the rest of what
// the kernel asks, keeper.go the session that pins open files, and serve.go mounts and unmounts.
//
// Locks are taken in this order: node.using (never two) or listing.mu, fileSystem.moving,
// fileSystem.mu. The last is never held during a call.
//
// Interrupts of the kernel are not heeded: a Go program gets signals all the time, and what was
// sent to the cluster cannot be called back. The client's timeout bounds each call.
package mount
