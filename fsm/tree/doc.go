// Package tree is the files and directories of the replicated state. It knows chunks only
// by their IDs, and nothing of uploads, nodes and levels. An inode in a tree is replaced and
// never changed, so a tree is copied in O(1). A change that is refused changes nothing.
//
//   - inode.go, tree.go: inodes, and how they are found; link.go: the steps of every change
//   - change.go: making and moving them; discard.go: deleting them, in bounded steps
//   - extent.go: how deep a directory reaches, so that a path leads to everything
//   - usage.go: totals and quotas; trash.go: what can be restored
//   - history.go: snapshots of directories; copy.go: copies of trees, which read from one
//   - read.go: paths and listings, in the present and in snapshots; entry.go: as a reader sees them
//   - find.go: an inode that may have left its path
//   - records.go, validate.go: files.json, and what is checked when it is read
package tree
