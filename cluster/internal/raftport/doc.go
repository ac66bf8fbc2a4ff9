// Package raftport is the port at which the members of a group talk raft to each
// other. It lets nobody through to raft who is not the member that it says to be,
// and nothing that raft could not go on from; and raft's main loop never waits for
// another node.
//
// The way of a connection that another node opens:
//
//	socket.go       it is accepted, with TLS if the cluster has a secret
//	connections.go  it gets one of the places for strangers
//	greet.go        it says who it is; welcome.go, vouch.go and cluster/internal/seat decide
//	receive.go      its messages are read, within pace.go's time
//	validate.go        and judged, together with terms.go
//	candidates.go   a candidate counts although this node has missed its joining
//	heartbeat.go    a heartbeat does not wait for a main loop that is busy
//	install.go      a snapshot is received into a file first
//	                then raft gets them from Transport.Consumer
//
// The way of a connection that this node opens:
//
//	transport.go    raft wants to send something; pipeline.go for entries, votes.go for votes
//	followers.go    replication waits while a follower is unreachable
//	dial.go         the other side is dialled, by socket.go, and greeted
//	outgoing.go     each piece has to be taken, and answered, in time
//
// A Port asks who is where by itself, too (probe.go). What it has to know of its own
// member it is told by a View (view.go). contact.go records when it last heard from whom.
//
// Deadlines and bounds are constants at the top of the file that uses them. How
// fast a group elects is cluster.Timing.
//
// # Lock order
//
// connections.mu is taken last: under terms.mu, seat.Table.mu and raftdir's
// Incoming.mu. It, Transport.mu, addresses.mu, contacts.mu, followers.mu and vouching.mu are leaves.
package raftport
