// Package volumes keeps volumes and their snapshots in the namespace, which is all the state of the driver:
//
//	ROOT/volumes/ID        attributes: request, claim, state; storage policy; snapshots
//	ROOT/volumes/ID/data   the quota; what pods see
//	ROOT/snapshots/ID      attributes: source volume, size
//
// Each change is a series of steps under a lock, ordered so that the same call finishes what a crash
// has left. The lock of a snapshot is taken before that of its volume, and nobody waits for either.
//
// The parameter held is the condition that the lock is still held: a change that carries it fails once it is lost.
//
// Errors are gRPC statuses where CSI prescribes one, and otherwise those of the client.
package volumes
