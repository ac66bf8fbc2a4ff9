package cluster

import (
	"cmp"
	"context"
	"io"
	"math"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/member"
	"github.com/dfs-go/dfs-go/cluster/wire"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/network"
)

// Timing is how fast a group notices that its leader is gone. With pre-vote, a follower
// votes only after it has missed the leader itself, so a failover takes one to two
// heartbeat timeouts. The first two timeouts are stretched while elections keep failing.
// A peer that is merely silent gets a short grace period besides, which grows with this
// node's own scheduling delay.
type Timing struct {
	HeartbeatTimeout time.Duration // a follower that hears nothing for this long looks for a new leader
	ElectionTimeout  time.Duration // a candidate that is not elected for this long tries again
	LeaderLease      time.Duration // a leader that hears from no majority for this long steps down
	CommitTimeout    time.Duration // how long followers may be told late, in a quiet group, that an entry is committed
}

// DefaultTiming elects a new leader in under two seconds on a LAN.
func DefaultTiming() Timing {
	return Timing{
		HeartbeatTimeout: 400 * time.Millisecond,
		ElectionTimeout:  400 * time.Millisecond,
		LeaderLease:      300 * time.Millisecond,
		CommitTimeout:    50 * time.Millisecond,
	}
}

func (t Timing) check() error {
	switch {
	case t.LeaderLease < 5*time.Millisecond || t.CommitTimeout < time.Millisecond:
		return dfs.Errorf(dfs.Invalid, "the leader lease (%s) and the commit timeout (%s) must be at least 5ms and 1ms", t.LeaderLease, t.CommitTimeout)
	case t.LeaderLease > t.HeartbeatTimeout:
		return dfs.Errorf(dfs.Invalid, "the leader lease (%s) must not be longer than the heartbeat timeout (%s)", t.LeaderLease, t.HeartbeatTimeout)
	case t.HeartbeatTimeout > t.ElectionTimeout:
		return dfs.Errorf(dfs.Invalid, "the heartbeat timeout (%s) must not be longer than the election timeout (%s)", t.HeartbeatTimeout, t.ElectionTimeout)
	}
	return nil
}

// Config is what Open needs. The zero value of an optional field takes its
// default.
type Config struct {
	ID       dfs.NodeID
	Instance string // a random ID that was made with the directory; told to peers in the handshake
	Dir      string // holds raft.db, raft.journal and snapshots/; made when missing

	// RaftAddr is where to listen, like 127.0.0.1:7000 or :7000. Port 0 takes
	// any free port. Listener, when set, is used instead and owned by the group.
	RaftAddr string
	Listener net.Listener
	// Network replaces TCP, in tests.
	Network network.Network
	// Advertise is the host:port that peers are told to dial. Default: the
	// own entry in Peers, else RaftAddr, which then must name a host that
	// others can reach unless this is a group of one.
	Advertise string

	// Peers are the initial members, this one included, the same list on all
	// of them. Empty, without Join, makes a group of one. Join waits to be let
	// in instead. Both only matter while Dir is empty.
	Peers []member.Peer
	Join  bool

	// MovedTo lists the hosts on which to search for members that do not respond at their addresses.
	MovedTo []string

	// Incarnation identifies this start of the process. The caller must raise its Count, and make
	// that durable, before Open. Default: a random nonce, and no count.
	Incarnation member.Incarnation
	Version     string        // of the binary, for messages
	Levels      member.Levels // the feature levels (format versions) that this binary supports; default 1 to 1
	Floor       uint64        // the level that another member must support, whatever the level of the state

	FSM raft.FSM // the replicated state machine

	// The next five are called at handshakes and must be quick.

	// ClusterID returns the ID of this node's cluster, "" while it is not known.
	ClusterID func() dfs.ClusterID
	// Generation returns the state's generation, which a restore or a recovery raises. Default: 0.
	Generation func() uint64
	// Level returns the state's feature level. Default: 1.
	Level func() uint64
	// Known returns what the state has recorded about a member. Default: nothing.
	Known func(id dfs.NodeID) (member.Known, bool)
	// Memory tells how many bytes the state takes, and at how many this member would refuse writes
	// as the leader. Optional.
	Memory func() (used, limit int64)

	// Foresee is told, before this node talks to others, of each entry of the log
	// that the newest snapshot does not contain, in order. It is not known then
	// which of them are committed. Optional.
	Foresee func(index uint64, data []byte)
	// Refused is called with a dfs.Conflict, at most once a second, when another member says that this process may
	// not act as ID, or contradicts a committed entry. That member may be wrong or out of date; only the leader's
	// verdict is final. It must not block. Optional.
	Refused func(error)
	// NewLeader is called with this member's last committed entry, before the first message of a new leader or
	// term is accepted. The callee should check that the leader has that entry: a leader whose machine was rolled
	// back may have reused the index and term for another, and raft would not notice. It must not block. Optional.
	NewLeader func(committed EntryID)
	// DoubtsLeader tells whether an entry given to NewLeader is still to be compared with the leader's log.
	// Optional.
	DoubtsLeader func() bool
	// Admit is asked before a member with an empty directory takes part in the existing
	// cluster id. A nil result means that Config.ID has never been a member with another
	// directory. After Unavailable, NotLeader, Timeout and UnknownOutcome it is asked
	// again; any other error is reported to Fatal. Required with Peers or Join.
	Admit func(ctx context.Context, id dfs.ClusterID) error
	// VerifySnapshot tells whether FSM could restore a state from what it reads.
	// Snapshots of other members are stored only then. Several may be verified at
	// once, while entries are applied. Optional.
	VerifySnapshot func(io.Reader) error
	// CheckEntry tells whether FSM can decode an entry of another member; one that
	// it cannot is not stored. It is asked for each, and must be quick. Optional.
	CheckEntry func(data []byte) error
	// Lead is run each time this node becomes leader, after a barrier; it is
	// given the group because that may be before Open has returned. ctx ends
	// with the leadership, and Lead must then return soon. An error while
	// still leading hands the leadership to another member. Optional.
	Lead func(ctx context.Context, g *Group) error
	// HoldsBack tells a leader not to give a fit member its vote yet. Optional.
	HoldsBack func(id dfs.NodeID) bool
	// Check tells whether the directory is still the one that was opened. It is
	// asked every second, and before each snapshot; an error, or no response within DiskTimeout, is reported
	// to Fatal. Optional.
	Check func() error
	// Moved reports progress: it is called for each piece of a snapshot that was received, verified or written.
	// Raft's main loop does nothing else while it receives a snapshot. It must be quick. Optional.
	Moved func()
	// Loading is told how many bytes of a snapshot Open has read so far. An error ends Open, and nothing
	// is changed. It must be quick. Optional.
	Loading func(read, size int64) error
	// Synced is told how long each fsync of the log took. It must be quick. Optional.
	Synced func(time.Duration)
	// Fatal is called at most once, when the node cannot go on: the disk
	// failed or hangs, the log is damaged, raft has stopped. It should not
	// return; whatever it does, it must not call Close itself. Until the
	// process exits the node takes part in nothing any more. Default: log.
	Fatal func(error)

	Timing Timing // default DefaultTiming

	// SnapshotThreshold is the number of entries between two snapshots. By default a snapshot is due when the log
	// would take as long to replay as the last snapshot took to load or to write.
	SnapshotThreshold uint64
	// SnapshotInterval is how often to check whether a snapshot is due. Default: 30s.
	SnapshotInterval time.Duration
	// TrailingLogs is how many entries are kept after a snapshot has covered them; at least SnapshotThreshold.
	// Default: 10240, or more for a high threshold. If both are unset, the log is kept back to the previous snapshot.
	TrailingLogs uint64
	// BootstrapWithAll makes a new group wait for silent peers without end, because they may hold a group that the
	// others have lost.
	BootstrapWithAll bool
	// BootstrapWait is how long silent peers are waited for otherwise. After that, a majority of peers with empty
	// directories forms the group. Default: 10s.
	BootstrapWait time.Duration
	// DiskTimeout is how long a write may take before it is reported to Fatal. Default: 10s.
	DiskTimeout time.Duration

	Logger hclog.Logger // default: none

	closing *atomic.Bool // set when Close begins, or Loading ends Open
	keepLog bool         // see raftdir.Config.KeepLog

	freeBytes      func(dir string) (int64, error) // for tests; default: what the disk says
	beforeHandOver func() error                    // for tests; an error is that of the attempt

	// TLSIdentity returns this node's certificate and which peers it trusts. Without it the port talks
	// to everybody, without TLS.
	TLSIdentity func() *credential.TLSIdentity
}

// prepared returns the configuration with defaults filled in, or the first
// fault in it.
func (c Config) prepared() (Config, error) {
	if c.Timing == (Timing{}) {
		c.Timing = DefaultTiming()
	}
	c.keepLog = c.SnapshotThreshold == 0 && c.TrailingLogs == 0
	setDefault(&c.SnapshotInterval, 30*time.Second)
	// Raft's own default, or a quarter more than the threshold.
	setDefault(&c.TrailingLogs, max(10240, c.SnapshotThreshold+c.SnapshotThreshold/4))
	setDefault(&c.BootstrapWait, 10*time.Second)
	setDefault(&c.DiskTimeout, 10*time.Second)
	setDefault(&c.Levels, member.Levels{Min: 1, Max: 1})
	c.closing = new(atomic.Bool)
	if loading, closing := c.Loading, c.closing; loading != nil {
		c.Loading = func(read, size int64) error {
			err := loading(read, size)
			// When Loading aborts Open, quieten raft's logger: raft would report every snapshot as unusable.
			closing.Store(err != nil)
			return err
		}
	}
	if c.Incarnation.Nonce == 0 {
		c.Incarnation.Nonce = member.NewNonce()
	}
	if c.Generation == nil {
		c.Generation = func() uint64 { return 0 }
	}
	if c.Level == nil {
		c.Level = func() uint64 { return 1 }
	}
	if c.Known == nil {
		c.Known = func(dfs.NodeID) (member.Known, bool) { return member.Known{}, false }
	}
	if c.Memory == nil {
		c.Memory = func() (int64, int64) { return 0, 0 }
	}
	if c.HoldsBack == nil {
		c.HoldsBack = func(dfs.NodeID) bool { return false }
	}
	if c.Refused == nil {
		c.Refused = func(error) {}
	}
	if c.Foresee == nil {
		c.Foresee = func(uint64, []byte) {}
	}
	if c.VerifySnapshot == nil {
		c.VerifySnapshot = func(io.Reader) error { return nil }
	}
	if c.CheckEntry == nil {
		c.CheckEntry = func([]byte) error { return nil }
	}
	if c.Logger == nil {
		c.Logger = hclog.NewNullLogger()
	}
	if c.ClusterID == nil {
		c.ClusterID = func() dfs.ClusterID { return "" }
	}
	if c.Check == nil {
		c.Check = func() error { return nil }
	}
	if c.Fatal == nil {
		logger := c.Logger
		c.Fatal = func(err error) { logger.Error("this node cannot continue", "error", err) }
	}
	return c, c.check()
}

func setDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

func (c Config) check() error {
	if _, err := dfs.ParseNodeID(string(c.ID)); err != nil {
		return err
	}
	if err := c.Timing.check(); err != nil {
		return err
	}
	own, listed := member.FindPeer(c.Peers, c.ID)
	threshold := cmp.Or(c.SnapshotThreshold, minSnapshotEntries)
	switch {
	case c.Dir == "" || c.FSM == nil:
		return dfs.Errorf(dfs.Invalid, "a member of the Raft group needs a directory and a state machine")
	case len(c.Instance) > wire.MaxInstance:
		return dfs.Errorf(dfs.Invalid, "the instance is longer than %d bytes", wire.MaxInstance)
	case len(c.Version) > wire.MaxVersion:
		return dfs.Errorf(dfs.Invalid, "the version is longer than %d bytes", wire.MaxVersion)
	case c.Levels.Min == 0 || c.Levels.Max < c.Levels.Min:
		return dfs.Errorf(dfs.Invalid, "%d to %d is not a valid range of feature levels", c.Levels.Min, c.Levels.Max)
	case c.Join && len(c.Peers) > 0:
		return dfs.Errorf(dfs.Invalid, "a node either forms a Raft group with its peers or joins one: choose one")
	case len(c.Peers) > 0 && !listed:
		return dfs.Errorf(dfs.Invalid, "%s is not in its own list of peers: every member is given the same list, itself included", c.ID)
	case (c.Join || len(c.Peers) > 0) && c.Admit == nil:
		return dfs.Errorf(dfs.Invalid, "a member of a multi-node Raft group needs a way to request admission")
	case c.SnapshotInterval < 5*time.Millisecond:
		return dfs.Errorf(dfs.Invalid, "the snapshot interval (%s) must be at least 5ms", c.SnapshotInterval)
	case c.TrailingLogs < threshold:
		// An older snapshot must always be completed by the log behind it,
		// in case the newest one is damaged.
		return dfs.Errorf(dfs.Invalid, "%d trailing log entries are fewer than the snapshot threshold of %d", c.TrailingLogs, threshold)
	case listed && c.Advertise != "" && c.Advertise != own.RaftAddr:
		return dfs.Errorf(dfs.Invalid, "the list of peers says that %s is at %s, the address to advertise is %s: make them the same", c.ID, own.RaftAddr, c.Advertise)
	}
	return member.CheckDistinct(c.Peers)
}

// advertised is the address that peers are told to dial, given where this node
// listens.
func (c Config) advertised(listening net.Addr) (string, error) {
	if c.Advertise != "" {
		return dfs.ParseHostPort(c.Advertise)
	}
	if own, ok := member.FindPeer(c.Peers, c.ID); ok {
		return own.RaftAddr, nil
	}
	_, port, err := net.SplitHostPort(listening.String())
	if err != nil {
		return "", dfs.Errorf(dfs.Invalid, "cannot listen for peers on %s: not a TCP address", listening)
	}
	// Prefer the host as it was configured, which may be a name, to the listener's IP address.
	host, _, err := net.SplitHostPort(c.RaftAddr)
	if c.Listener != nil || err != nil {
		host, _, err = net.SplitHostPort(listening.String())
	}
	if err != nil || !reachableHost(host) {
		if c.Join {
			return "", dfs.Errorf(dfs.Invalid, "other NameNodes cannot connect to %q: with -join, set -raft-advertise to the HOST:PORT that they should use", c.RaftAddr)
		}
		host = "127.0.0.1" // a group of one
	}
	return dfs.ParseHostPort(net.JoinHostPort(host, port))
}

// addressConfigured tells whether the address for peers was configured, not guessed.
func (c Config) addressConfigured() bool {
	_, listed := member.FindPeer(c.Peers, c.ID)
	return c.Advertise != "" || listed
}

// reachableHost tells whether host can be dialled at all: the unspecified
// address is for listening only.
func reachableHost(host string) bool {
	ip := net.ParseIP(strings.Trim(host, "[]"))
	return host != "" && (ip == nil || !ip.IsUnspecified())
}

// raftConfig translates into raft's own configuration.
func (c Config) raftConfig(notify chan<- bool) *raft.Config {
	rc := raft.DefaultConfig()
	rc.LocalID = raft.ServerID(c.ID)
	rc.HeartbeatTimeout = c.Timing.HeartbeatTimeout
	rc.ElectionTimeout = c.Timing.ElectionTimeout
	rc.LeaderLeaseTimeout = c.Timing.LeaderLease
	rc.CommitTimeout = c.Timing.CommitTimeout
	rc.MaxAppendEntries = wire.MaxAppendEntries
	rc.BatchApplyCh = true // groups concurrent callers into one disk write
	rc.ShutdownOnRemove = true
	rc.SnapshotThreshold = math.MaxUint64 // the snapshotter decides
	rc.TrailingLogs = c.TrailingLogs
	rc.NoLegacyTelemetry = true
	rc.NotifyCh = notify
	rc.Logger = quiet(c.Logger.Named("raft"), c.closing)
	return rc
}
