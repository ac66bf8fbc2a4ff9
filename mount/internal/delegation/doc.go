// Package delegation lets a mount lease subtrees, answer from what it knows of them, and queue changes in one.
// docs/decisions/0040-delegations.md has the protocol. The package knows nothing of FUSE.
//
//   - interfaces.go: what is needed of the mount and of the cluster
//   - demand.go: which delegation to ask for; workarea.go: how far it may widen
//   - delegator.go: asking for a delegation, renewing and returning it
//   - delegated.go, subtree.go: the calls that are answered or queued, and what is known of the subtree
//   - queue.go, closes.go: storing the queue, and files whose close has returned
//   - refusals.go: keeping both while the cluster is full
package delegation
