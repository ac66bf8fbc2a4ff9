// Package inodes is the table of the nodes that the kernel knows of a mount: their names and attributes, and
// whether those are current. It makes no requests and knows nothing of FUSE.
//
// table.go takes in responses, cache.go decides how long they are believed, paths.go does that for names, and edits.go
// keeps a node in step with the draft of its open file. namespace.go is the interface through which a mount asks the cluster.
package inodes
