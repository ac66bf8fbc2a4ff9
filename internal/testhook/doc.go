// Package testhook has the places where a test stands in for the machine: the fsync of the Raft
// log, the kernel's side of a mount, and the mount table.
//
// The first two travel in a context, as a trace does in net/http, so that no configuration has a field for them.
package testhook
