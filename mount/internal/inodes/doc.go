// Package inodes is the table of the nodes that the kernel knows of a mount: their names and attributes, and
// whether those are current. It knows nothing of FUSE. The Table makes no requests; a Client makes those that
// only a mount needs (client.go, client_sessions.go, client_delegations.go).
//
// table.go takes in responses, cache.go decides how long attributes are valid, paths.go does that for names, and
// edits.go keeps a node in step with the write buffer of its open file. uploads.go is for "queued" nodes: new files
// that the mount spools locally and uploads whole. namespace.go is the mount's interface to the cluster.
package inodes
