// Package volumes keeps volumes and their snapshots in the namespace, which is all the state of the driver:
//
//	ROOT/volumes/ID        attributes: request, claim, state; storage policy; snapshots
//	ROOT/volumes/ID/data   the quota; what pods see
//	ROOT/snapshots/ID      attributes: source volume, size
//
// Each change is a series of steps under a lock. The steps are ordered so that, after a crash, repeating the call
// finishes the change. The lock of a snapshot is taken before that of its volume. Nobody waits for a lock: a call that
// finds one taken fails, and is retried.
//
// A parameter named held is a fencing condition: a request that carries it fails once the lock is lost.
//
// Errors are gRPC statuses where CSI prescribes one, and otherwise those of the client.
package volumes
