package member

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/diag/watchdog"
	"github.com/dfs-go/dfs-go/internal/iolock"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
	"github.com/dfs-go/dfs-go/internal/rpc/probe"
	"github.com/dfs-go/dfs-go/namenode/metadir"
)

// usualLag is how many committed entries a follower under load may have yet to apply.
const usualLag = 16

// Self is this NameNode as a member of its Raft group. The NameNode sets the fields up to Raft before it serves a
// request, and does not change them afterwards. The fields after Raft are safe for concurrent use.
type Self struct {
	ID           dfs.NodeID
	MetaDir      string
	InServer     bool           // it is part of 'dfs server'
	Advertise    string         // the base URL that the operator has given; "" for none
	InitialPeers []cluster.Peer // that the group was founded with
	StateBytes   int64          // of memory that the state may take here
	FoundingTime time.Duration  // see Founding
	Logger       hclog.Logger
	// WallClock is this machine's time of day. Changes are dated by the cluster's time instead.
	WallClock func() time.Time

	Machine *fsm.Machine    // the replicated state
	State   *Proposer       // reads the replicated state, and changes it
	Peers   *peer.Client    // sends requests to the other daemons
	Dialer  *probe.Dialer   // finds out which daemon responds at a URL
	Watch   *watchdog.Watch // tells whether applying the log and Raft's main loop make progress

	// These are set while the NameNode opens, in this order.
	Meta        *metadir.Dir
	Incarnation cluster.Incarnation // of this process
	ListenURL   string              // guessed from where it listens; see URL
	Raft        Raft

	Backups    Backups
	Doubts     Doubts
	URLSettled atomic.Bool  // this process has checked or updated its recorded URL; see URL
	Resizing   iolock.Mutex // held by a join and by a removal

	settings         atomic.Pointer[clusterconfig.Values] // see Settings
	settingsComplete atomic.Bool
	began            time.Time                     // when New was called
	handedOver       atomic.Pointer[time.Time]     // see HandedOver
	status           atomic.Pointer[health.Status] // see LatestStatus

	failOnce sync.Once
	failed   chan struct{}
	failure  error // set before failed is closed
}

// New returns a member with an empty state.
func New(id dfs.NodeID, logger hclog.Logger) *Self {
	n := &Self{ID: id, Logger: logger, WallClock: time.Now, Watch: watchdog.NewWatch(), began: time.Now(), failed: make(chan struct{})}
	n.Machine = fsm.New(n.Fatal)
	n.SetSettings(clusterconfig.Defaults())
	return n
}

// Settings returns the settings of the cluster that are in force now. It takes no lock.
func (n *Self) Settings() *clusterconfig.Values { return n.settings.Load() }

// SetSettings puts other settings into force.
func (n *Self) SetSettings(values *clusterconfig.Values) { n.settings.Store(values) }

// SettingsComplete tells whether the settings in force are safe to delete by. While it is false, another NameNode
// may have a setting that keeps data for longer. So the trash is kept, all garbage is held back, and no DataNode is
// forgotten for being down.
func (n *Self) SettingsComplete() bool { return n.settingsComplete.Load() }

// SetSettingsComplete changes SettingsComplete. Call SetSettings first.
func (n *Self) SetSettingsComplete(complete bool) { n.settingsComplete.Store(complete) }

// Fatal records that the process must end, and closes Failed. Only the first error is kept. Fatal itself returns.
func (n *Self) Fatal(err error) {
	n.failOnce.Do(func() {
		n.failure = err
		close(n.failed)
	})
}

// HasFailed tells whether the process must end.
func (n *Self) HasFailed() bool {
	select {
	case <-n.failed:
		return true
	default:
		return false
	}
}

// Failed is closed by the first Fatal.
func (n *Self) Failed() <-chan struct{} { return n.failed }

// Failure returns why the process must end, or nil.
func (n *Self) Failure() error {
	if !n.HasFailed() {
		return nil
	}
	return n.failure
}

// Healthy tells whether this NameNode has neither failed nor stalled. If it is not healthy, reading the state or
// calling Raft may block.
func (n *Self) Healthy() bool { return n.Watch.Standstill() == nil && !n.HasFailed() }

// ClusterID returns the cluster's ID as far as this NameNode knows it.
func (n *Self) ClusterID() dfs.ClusterID { return n.Meta.Current().ClusterID }

// AppliedIndex is how far the log is applied.
func (n *Self) AppliedIndex() (index uint64) {
	n.Machine.Read(func(s *fsm.State) { index = s.AppliedIndex() })
	return index
}

// Level returns the feature level of the state, also before the group is open.
func (n *Self) Level() (level uint64) {
	n.Machine.Read(func(s *fsm.State) { level = s.Level() })
	return level
}

// Generation returns the generation of the replicated state, which rises with each restore or recovery.
func (n *Self) Generation() (generation uint64) {
	n.Machine.Read(func(s *fsm.State) { generation = s.Generation() })
	return generation
}

// StateLimit returns the size in bytes at which this NameNode, as the leader, refuses to let the state grow: the
// group's limit or its own, whichever is lower.
func (n *Self) StateLimit() int64 {
	ofGroup, _ := n.Raft.StateLimit()
	return min(ofGroup, n.StateBytes)
}

const appliedPoll = 10 * time.Millisecond

// WaitApplied waits until the log is applied up to index. Errors: dfs.Timeout when ctx ends.
func (n *Self) WaitApplied(ctx context.Context, index uint64) error {
	poll := time.NewTicker(appliedPoll)
	defer poll.Stop()
	for n.AppliedIndex() < index {
		select {
		case <-ctx.Done():
			return dfs.Errorf(dfs.Timeout, "this NameNode has applied the log up to %d and does not reach %d: %w", n.AppliedIndex(), index, ctx.Err())
		case <-poll.C:
		}
	}
	return nil
}

// StateTime is the time of the replicated state.
func (n *Self) StateTime() (t time.Time) {
	n.Machine.Read(func(s *fsm.State) { t = s.Clock() })
	return t
}

// Behind tells whether the state may lack committed entries: no leader or no cluster ID is known, or more than
// usualLag entries are yet to be applied.
func (n *Self) Behind() bool {
	_, _, hasLeader := n.Raft.Leader()
	return !hasLeader || n.ClusterID() == "" || n.Raft.CommitIndex() > n.AppliedIndex()+usualLag
}
