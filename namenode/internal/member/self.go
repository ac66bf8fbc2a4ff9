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

// Self is this NameNode as a member of its Raft group. The NameNode sets the fields before it serves
// a request, and does not change them afterwards.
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

// SettingsComplete tells whether no NameNode can have a setting that deletes less than those in force. Until
// then the trash is kept, all garbage is held back, and no DataNode is forgotten for being down.
func (n *Self) SettingsComplete() bool { return n.settingsComplete.Load() }

// SetSettingsComplete changes SettingsComplete. The settings themselves are set first.
func (n *Self) SetSettingsComplete(complete bool) { n.settingsComplete.Store(complete) }

// Fatal takes note of the first reason why the process must end.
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

// Healthy tells whether the work of this NameNode goes on. If it does not, a look at the state or at
// Raft may block.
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

// StateLimit returns at how many bytes of the state this NameNode, as the leader, refuses to let it grow.
func (n *Self) StateLimit() int64 {
	ofGroup, _ := n.Raft.StateLimit()
	return min(ofGroup, n.StateBytes)
}

const appliedPoll = 10 * time.Millisecond

// WaitApplied waits until the state is at least that of index.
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
	_, _, led := n.Raft.Leader()
	return !led || n.ClusterID() == "" || n.Raft.CommitIndex() > n.AppliedIndex()+usualLag
}
