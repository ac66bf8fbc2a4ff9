// Package reconcile plans how files get the replication of their storage policy, and reports how far
// they are. It only computes: package duties proposes the commands, and repair makes the replicas.
//
//   - plan.go: which files are raised now, and why others are not
//   - room.go: whether the new replicas fit
//   - worst.go: the least protected file below a path
package reconcile
