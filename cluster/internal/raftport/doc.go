// Package raftport is the port at which the members of a group talk raft to each
// other. It passes to raft only connections from the member that they claim to be from,
// and only messages that raft can safely process. Raft's main loop never waits for
// another node.
//
// The greeting is the handshake before raft's protocol (cluster/wire). A stranger is a connection
// that has not greeted yet or, in vouch.go, a node that is no member. A seat is the right of one
// process to act as a member (cluster/internal/seat).
//
// The way of a connection that another node opens:
//
//	socket.go       it is accepted, with TLS if the cluster has a secret
//	connections.go  it counts toward the limit on strangers
//	greet.go        it says who it is; welcome.go, vouch.go and cluster/internal/seat admit or refuse it
//	receive.go      its messages are read, within the time limits of pace.go
//	validate.go     they are validated, their terms by terms.go
//	candidates.go   a candidate can get a vote although this node does not know yet that it has joined
//	heartbeat.go    a heartbeat does not wait for a main loop that is busy
//	install.go      a snapshot is received into a file first
//	                then raft gets them from Transport.Consumer
//
// The way of a connection that this node opens:
//
//	transport.go    raft wants to send something; pipeline.go for entries, votes.go for votes
//	followers.go    replication waits while a follower is unreachable
//	dial.go         the other side is dialled, by socket.go, and greeted
//	outgoing.go     each write and each response has a deadline
//
// A Port also probes which node is at an address (probe.go). It reads the state of its own
// member through a View (view.go). contact.go records when it last heard from whom.
//
// Deadlines and bounds are constants at the top of the file that uses them. How
// fast a group elects is cluster.Timing.
//
// # Lock order
//
// connections.mu is taken last: under terms.mu, seat.Table.mu and raftdir's
// Incoming.mu. No other lock is taken under connections.mu, Transport.mu, addresses.mu, contacts.mu,
// followers.mu or vouching.mu.
package raftport
