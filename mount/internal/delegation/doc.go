// Package delegation lets a mount lease subtrees, answer from what it knows of them, and queue changes in one.
// The package knows nothing of FUSE. This is the whole protocol: the leader's part is in
// namenode/internal/leader/delegations.go, and the state machine's in fsm/mount_delegations.go.
//
// A delegation is a lease on a subtree, for the session that the mount names in each request. Several
// mounts can share read delegations. A write delegation, which only --writeback takes, has one holder.
// In the code, g is always a granted delegation, and d the Delegator.
//
// # The steps of a delegation
//
//  1. After a run of requests that a delegation would have saved, the mount asks for one. fsm.Delegate
//     grants it, and for a write delegation reserves inode numbers.
//  2. The holder answers lookups and listings from its own copy of the subtree. Under a write
//     delegation it also acknowledges new files, removals and changes of attributes, and queues them.
//     It sends the queue in batches, or with the commit of a new file.
//  3. The holder renews the delegation all the time, and relies on it for two seconds from when it sent
//     the last renewal that succeeded. A renewal is a linearizable read, so it costs no log entry.
//  4. Another client's command conflicts if it changes the subtree, a directory above it, or the holder's
//     key, or if it reads under a write delegation (fsm/mount_footprints.go). Apply rejects the command
//     and does not remember that. The leader recalls the delegation, waits, and proposes the command
//     again. A read request that has looked into a write delegation runs again after the recall
//     (namenode/internal/api/delegations.go), so reads stay linearizable.
//  5. From the recall on, no renewal succeeds. The holder stops answering, stores its queue, pins its
//     open files, and returns the delegation. The other client has seen only a delay.
//  6. Otherwise the leader revokes the delegation through the log, once it has not heard from the holder
//     for three seconds, counted from the election at the earliest. A holder that still responds has
//     three seconds from the recall. With a write delegation it has ten for each part of its queue, and
//     five minutes in all.
//
// # What holds at any time
//
//   - Nobody else's change applies inside a delegated subtree. Apply checks that for every command, and
//     a command without a footprint conflicts with all delegations.
//   - A holder stops relying on its delegation before the leader revokes it. The third second allows
//     for clocks that run at different rates. The holder counts on CLOCK_BOOTTIME and on the wall clock,
//     which many hypervisors advance after a pause.
//   - The cluster holds a prefix of the queue. The lease counts the operations that were applied.
//     fsm.ApplyOperations skips those, and stops at the first failure, so any request may carry the
//     queue again.
//   - The mount queues only what cannot fail. So no write delegation is granted where the cluster might
//     reject a name: in a versioned bucket, under a quota on files, under a policy that denies, or while
//     the memory of the namespace is full. The mount sends any other change after its queue is stored.
//   - A revoked write delegation keeps nobody out, but its lease stays, with its count and its inode
//     numbers (fsm/mount_revocation.go). The holder goes on sending its queue, and each operation names
//     what the holder had seen. One that would undo another client's change is rejected. The holder
//     reports it and counts it as done, so that a request which arrives late cannot apply it.
//   - After a change with an unknown result, the mount takes no delegation for a minute. That change
//     would count as the holder's own, and its copy of the subtree would not hear of it.
//
// # Why the simple ways fail
//
// To cache names for a fixed time hides another client's changes for that time, which breaks
// close-to-open. To guess that a new directory is private, and settle races afterwards, breaks O_EXCL.
//
// To check for delegations in the handlers misses a delegation that is granted between the check and
// the commit, and every handler that forgets the check.
//
// To wait for the holder without a limit lets a sleeping laptop block everybody. To drop its queue at
// the revocation loses files that programs have closed. The price of keeping the queue is that a reader
// who has waited out an unresponsive holder does not see that queue yet.
//
// # Files
//
//   - interfaces.go: what is needed of the mount and of the cluster
//   - demand.go: which delegation to ask for; workarea.go: how far it may widen
//   - delegator.go: asking for a delegation, renewing and returning it
//   - delegated.go, subtree.go: the calls that are answered or queued, and what is known of the subtree
//   - queue.go, closes.go: storing the queue, and files whose close has returned
//   - rejections.go: keeping both while the cluster is full
package delegation
