package cluster

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/raftdir"
	"github.com/dfs-go/dfs-go/cluster/raftport"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const notifyBuffer = 16 // raft waits while it is full

// Group is one running member. All methods may be called concurrently.
type Group struct {
	cfg       Config
	logger    hclog.Logger
	address   string // advertised
	dir       *raftdir.Dir
	due       dueSnapshot
	machine   *stateMachine
	view      *raftport.View // what the Raft port knows of this node
	port      *raftport.Port
	transport *raftport.Transport
	notify    chan bool
	alone     atomic.Bool // the disk is full, and nobody else could be found to lead
	formation *formation
	raft      *raft.Raft
	running   atomic.Pointer[raft.Raft] // raft, for those who may ask before it is set

	reign   atomic.Pointer[reign] // nil while not leading
	reads   readRounds
	changes chan struct{} // one token: changes of the membership come one by one

	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	tasks  sync.WaitGroup // the group's own goroutines

	fatalOnce sync.Once
	lost      chan struct{} // closed by fatal
	stopOnce  sync.Once
	stopped   raft.Future
	opened    atomic.Bool
	openFault atomic.Pointer[error] // what broke while opening

	mu        sync.Mutex
	closed    bool
	outcast   time.Time      // when Config.Refused was called
	inflight  sync.WaitGroup // operations handed to raft
	closeOnce sync.Once
	closeErr  error
}

// Open starts a member of the group. It does not wait for peers: a member that
// still has to find them or to be admitted does so on its own. ctx only bounds
// Open itself.
func Open(ctx context.Context, cfg Config) (*Group, error) {
	cfg, err := cfg.prepared()
	if err != nil {
		return nil, err
	}
	g := &Group{
		cfg:     cfg,
		logger:  cfg.Logger,
		notify:  make(chan bool, notifyBuffer),
		changes: make(chan struct{}, 1),
		lost:    make(chan struct{}),
	}
	g.reads.check, g.reads.spawn = g.confirmLeadership, g.spawn
	g.ctx, g.cancel = context.WithCancel(context.Background())
	if err := g.open(ctx); err != nil {
		g.cancel()
		return nil, err
	}
	return g, nil
}

func (g *Group) open(ctx context.Context) error {
	listener, err := g.cfg.Listener, error(nil)
	if listener == nil {
		listener, err = raftport.Listen(ctx, g.cfg.RaftAddr)
	}
	if err != nil {
		return err
	}
	if g.address, err = g.cfg.advertised(listener.Addr()); err != nil {
		listener.Close()
		return err
	}
	if g.dir, err = raftdir.Open(g.dirConfig()); err != nil {
		listener.Close()
		return err
	}
	g.formation = &formation{
		cfg: g.cfg, address: g.address, hadState: g.dir.HadState, logger: g.logger, contacts: make(chan dfs.ClusterID, 1),
	}
	g.view = g.newView()
	g.port = raftport.New(raftport.Config{
		Listener: listener, Address: g.address, View: g.view, Logger: g.logger, Speaks: g.cfg.speaks,
		Contact: g.formation.noteContact, Outcast: g.noteOutcast, Learn: g.formation.learn, Party: g.cfg.Party,
	})
	g.transport = raftport.NewTransport(g.port, g.dir.Incoming, quiet(g.logger.Named("transport"), g.cfg.closing))
	if err := g.openRaft(); err != nil {
		g.transport.Close()
		g.port.Wait()
		g.dir.Close()
		return err
	}
	g.start()
	return nil
}

func (g *Group) dirConfig() raftdir.Config {
	return raftdir.Config{
		Path: g.cfg.Dir, Timeout: g.cfg.DiskTimeout, Report: g.fatal, Leads: g.leads,
		Check: g.cfg.Check, Moved: g.cfg.Moved, Verify: g.cfg.VerifySnapshot, Foresee: g.cfg.Foresee, Free: g.cfg.freeBytes,
		Logger: quiet(g.logger.Named("snapshots"), g.cfg.closing),
	}
}

// leads tells whether raft leads, whatever it has to do before that is effective.
func (g *Group) leads() bool {
	r := g.running.Load()
	return r != nil && r.State() == raft.Leader
}

// openRaft restores the newest good snapshot and reads the log behind it. All
// damage that stands in the way comes back as an error.
func (g *Group) openRaft() (err error) {
	defer raftdir.DamageAsError(&err)()
	g.machine = &stateMachine{inner: g.cfg.FSM, log: g.dir.Log, report: g.fatal}
	r, err := newRaft(g.cfg.raftConfig(g.notify), g.machine, g.dir.Log, g.dir.Store, g.dir.Snapshots, g.transport)
	if err == nil && g.dir.Broken() {
		err = dfs.Errorf(dfs.Internal, "the Raft log failed while it was read")
		r.Shutdown()
	}
	if err != nil {
		if fault := g.openFault.Load(); fault != nil {
			err = *fault
		}
		advice := ": " + raftdir.RejoinAdvice
		if strings.Contains(err.Error(), raftdir.RejoinAdvice) {
			advice = ""
		}
		return dfs.Errorf(dfs.Corrupt, "cannot continue from the Raft log in %s: %w%s", g.cfg.Dir, err, advice)
	}
	g.raft = r
	g.running.Store(r)
	return nil
}

// newRaft is raft.NewRaft with its panics, on a log that does not fit the
// snapshot, turned into errors.
func newRaft(c *raft.Config, machine raft.FSM, log raft.LogStore, stable raft.StableStore, snapshots raft.SnapshotStore, t raft.Transport) (r *raft.Raft, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = dfs.Errorf(dfs.Corrupt, "log and snapshots do not fit together (%v): %s", p, raftdir.RejoinAdvice)
		}
	}()
	return raft.NewRaft(c, machine, log, stable, snapshots, t)
}

// start begins the work in the background.
func (g *Group) start() {
	g.opened.Store(true)
	if fault := g.openFault.Load(); fault != nil && g.dir.Broken() { // since Open looked
		g.tasks.Go(func() { g.fatal(*fault) })
	}
	ended := make(chan raft.Observation, 1)
	g.raft.RegisterObserver(raft.NewObserver(ended, false, func(o *raft.Observation) bool {
		return o.Data == raft.Shutdown
	}))
	g.tasks.Go(func() { g.watchRaft(ended) })
	g.tasks.Go(g.watchLeadership)
	g.tasks.Go(g.watchRoom)
	g.tasks.Go(func() {
		if err := g.dir.Watch(g.ctx); err != nil {
			g.fatal(err)
		}
	})
	g.tasks.Go(g.meetMembers)
	g.formation.port, g.formation.raft = g.port, g.raft
	g.port.Serve()
	g.tasks.Go(func() {
		if err := g.formation.run(g.ctx); err != nil && g.ctx.Err() == nil {
			g.fatal(err)
		}
	})
}

// watchRaft notices that raft has stopped by itself: it does so when this node
// was removed while it led.
func (g *Group) watchRaft(ended <-chan raft.Observation) {
	select {
	case <-ended:
		if g.ctx.Err() == nil {
			g.fatal(dfs.Errorf(dfs.Unavailable, "raft has stopped: this NameNode was removed from the group"))
		}
	case <-g.ctx.Done():
	}
}

// fatal takes this node out of the group, so that the others notice at once,
// and reports why it cannot go on. Only the first call does anything.
func (g *Group) fatal(err error) {
	if !g.opened.Load() {
		g.openFault.CompareAndSwap(nil, &err) // Open decides whether it matters
		if !g.opened.Load() {
			return
		}
	}
	g.fatalOnce.Do(func() {
		g.dir.StopWriting()
		close(g.lost)
		_ = g.transport.Close() // always nil
		g.stopRaft()
		g.cfg.Fatal(err)
	})
}

func (g *Group) isLost() bool {
	select {
	case <-g.lost:
		return true
	default:
		return false
	}
}

// stopRaft tells raft to stop and returns what to wait for. Raft itself only
// waits for those who come first.
func (g *Group) stopRaft() raft.Future {
	g.stopOnce.Do(func() { g.stopped = g.raft.Shutdown() })
	return g.stopped
}

// CheckPeers hangs up on those whom Config.Party does not believe any more.
func (g *Group) CheckPeers() { g.port.CheckPeers() }

// RaftAddr returns the host:port that peers dial.
func (g *Group) RaftAddr() string { return g.address }

// HasState tells whether this node has ever been a member of a group from this
// directory.
func (g *Group) HasState() bool {
	return g.dir.HadState || g.raft.LastIndex() > 0 || g.raft.CurrentTerm() > 0
}

// Term returns the current term of this node; it only grows.
func (g *Group) Term() uint64 { return g.raft.CurrentTerm() }

// AppliedIndex returns the index of the last entry that was handed to the state
// machine, which may still be working on it.
func (g *Group) AppliedIndex() uint64 { return g.raft.AppliedIndex() }

// CommitIndex returns the index of the last entry this node knows to be
// committed.
func (g *Group) CommitIndex() uint64 { return g.raft.CommitIndex() }

// Leader returns the leader this node knows of; ok is false when it knows none.
func (g *Group) Leader() (id dfs.NodeID, raftAddr string, ok bool) {
	addr, server := g.raft.LeaderWithID()
	return dfs.NodeID(server), string(addr), server != ""
}

// LastContact returns when this node last heard from the leader: now, when it
// leads itself, and the zero time when it never did.
func (g *Group) LastContact() time.Time {
	if g.raft.State() == raft.Leader {
		return time.Now()
	}
	return g.raft.LastContact()
}

// Snapshot makes a snapshot now and returns the index that the newest one
// covers. That nothing has happened since the last one is no error.
func (g *Group) Snapshot(ctx context.Context) (uint64, error) {
	err := g.await(ctx, func() raft.Future { return g.raft.Snapshot() })
	switch {
	case err == nil || errors.Is(err, raft.ErrNothingNewToSnapshot):
	case ctx.Err() != nil:
		return 0, dfs.Errorf(dfs.Timeout, "the snapshot is not finished yet: %w", err)
	default:
		return 0, dfs.Errorf(dfs.Unavailable, "cannot make a snapshot: %w", err)
	}
	index, err := g.dir.Snapshots.Last()
	if err != nil {
		return 0, dfs.Errorf(dfs.Internal, "cannot list the snapshots: %w", err)
	}
	return index, nil
}
