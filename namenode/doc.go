// Package namenode is one NameNode: it puts the packages below together, starts them, and stops them.
// What it does itself is to know where it is, to have the Raft group know it, and to notice when it
// cannot go on.
//
// Each of these imports only those after it:
//
//   - internal/api: the HTTP server, authentication, and in its subpackages the handlers
//   - internal/leader: one term as the leader, with its background tasks
//   - internal/member: this NameNode in its Raft group: identity, replicated state, proposer
//   - internal/plan: pure planners for placement, repair, striping, garbage collection and compaction
//
// What needs no NameNode that serves is public: metadir is the directory and what Raft finds there,
// renewal brings a namespace back into one, and backup writes, reads and keeps backups.
//
// Where to start:
//
//   - namenode.go: New, Open, Wait, Close: what is started in which order
//   - config.go: what can be chosen, and the defaults
//   - settings.go: the settings of the cluster, which change while it runs
//   - server.go: the table of all routes
//   - leadership.go: the steps of a term, from the election to the loss of leadership
//   - datanodes.go: the requests that the leader and the handlers send to DataNodes
//   - membership.go, ownaddress.go, seat.go: how the group knows this NameNode, and how
//     it learns that it was removed
//   - progress.go: what happens when its work stands still
//
// Lock order: the locks of a handler, then those of package leader, then the state. Each package states
// its own. "The state" there is the read lock of fsm.Machine: Apply waits for it, so nothing under it
// waits for a proposal, the network or a disk, or reads the state again. A frozen state holds no lock.
package namenode
