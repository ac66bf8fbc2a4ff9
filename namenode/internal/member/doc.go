// Package member is this NameNode as a member of its Raft group, whether it leads or not. Self has its
// identity, its replicated state, and what it knows of the other members. Raft is its one view of
// package cluster.
//
// Every change enters the log through the Proposer, Self.State. The Proposer lets concurrent commands share
// an entry, knows the results of requests that come again, and rejects what there is no space for.
//
// An instance identifies a meta-dir, and an incarnation one start of the process in it. A member's seat is the right
// to act under its ID, which one process has at a time. A delegation lets one client treat files as its own until
// the leader recalls it.
//
// Start with self.go and proposer.go. Then:
//
//   - recollection.go: whether a retried request is too old for its first result to be remembered
//   - address.go: where this NameNode and the others are reached
//   - members.go: who is a member; changes.go: how the leader records and replaces members, and hands over
//   - rollback.go, doubts.go: how a member finds out that a majority was rolled back
//   - backups.go: which namespace backups exist
//
// Lock order: Self.Resizing, which is held during proposals and changes of the Raft group, comes before
// all locks of package leader, and the state. recollection.mu and Doubts.mu are leaf locks.
package member
