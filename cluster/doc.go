// Package cluster runs one member of the Raft group that replicates the
// namespace. It is given a raft.FSM and moves bytes: what an entry means is
// none of its business.
//
// Open starts a member and returns a Group. From then on:
//
//   - Apply puts an entry into the replicated log and returns what the state
//     machine answered, or an error that says whether the entry can still take
//     effect (dfs.UnknownOutcome) or never will (dfs.NotLeader and others).
//   - ReadIndex returns nil when the state machine of this node may be read
//     linearizably: it holds everything acknowledged before the call.
//   - Config.Lead is run while this node leads, after a barrier has brought its
//     state machine up to date, under a context that ends with the leadership.
//   - Join, Remove, Transfer and UpdateAddress change the group.
//
// # How a group comes to be, and why it cannot fork
//
// A directory that holds state never bootstraps (form.go). An empty one first
// asks its peers: if any of them belongs to a cluster, the group exists, and
// this member takes no part (it refuses Raft connections, so it neither votes
// nor acknowledges entries) until Config.Admit has said that it never was a
// member before. A member that lost its directory has forgotten votes and
// entries that others counted on.
//
// # Who owns what
//
// A reign is one uninterrupted period in which this node leads. A member's seat is the right to act under its ID,
// which only one process has at a time. A member is fit, or eligible, if it meets the needs that package
// internal/eligibility defines.
//
// A Group is composed of parts that have their own state and do not refer back to it:
//
//	lifecycle          goroutines, shutdown, fatal errors             lifecycle.go
//	raftState          read-only queries of raft                      state.go
//	identity           which process acts as each member              identity.go
//	electionTimeouts   raft's timeouts and their backoff              elections.go
//	memoryLimits       how much memory the voters have                limits.go
//	eligibilityWatch   whether each member could lead                 eligibility.go
//	lostLink           followers replace a leader that is cut off     takeover.go
//	leadership         the current reign, leadership transfer         lead.go, transfer.go, successors.go, writegate.go
//	leaderLease        when a leader steps down                       silence.go
//	readIndex          leadership confirmation for reads              read.go
//	succession         a leader that is not fit hands over            succession.go
//	snapshotter        when a snapshot is taken                       snapshot.go, lostsnapshot.go
//	membershipChanges  join, remove, promote, readdress               members.go, promote.go
//
// # Lock order
//
//	membershipChanges.changes  held while waiting for raft and for other members; then any below
//	readRounds.mu              then lifecycle.mu
//	electionTimeouts.mu        taken by raft's main loop; then raftdir's statistics
//	graceTransport.lock        held during a grace period; then raftport's contacts
//
// All other locks of this package are leaves. No callback of Config is called under
// a lock, with these exceptions. ClusterID, Generation, Level and Known may be called
// during a membership change, and the function given to Steady is: none of them may
// change the membership. VerifySnapshot is called for one snapshot at a time. Synced
// and Fatal may be called from within a write of the log: they must not wait for
// the log or call Close.
//
// # Layers
//
//	raft ─┬─ raftport.Transport ─ raftport.Port ─ TCP     other members
//	      ├─ raftdir.Log ─ LogCache ─ raftdir.Store       entries, terms and votes
//	      ├─ raftdir.Snapshots ─ FileSnapshotStore
//	      └─ stateMachine ─ Config.FSM                    (fsm.go)
//
// The packages below this one know nothing of a Group:
//
//	raftport  connections to other members, and what is believed of them
//	raftdir   the directory: log, journal, snapshots, and free space for them
//	seat      which process may act as each member
//	wire      the bytes on the Raft port
//	member    the types that describe the members of a group
//
// # Where to change what
//
//   - Encryption of the connections between members: raftport/socket.go, through
//     which all of them pass before their first byte.
//   - Compression of snapshots: raftdir/snapshots.go, through which all their bytes pass.
//   - When a leader may replicate before its fsync: maySyncLater in raftdir/store.go. What
//     makes that safe is accept in raftport/transport.go.
//   - How fast a new leader is elected: Timing in config.go, with its defaults, and the
//     grace periods in silence.go.
//   - What a NameNode says of itself to others: member.Info, wire/preamble.go, and
//     introduction in view.go.
//   - Which member may get a vote or the leadership: internal/eligibility.
//   - What the leader does for the group itself: Group.lead.
//
// A node that can no longer trust its disk, or whose disk hangs, reports it to
// Config.Fatal: the process must exit, so that the others elect a new leader.
package cluster
