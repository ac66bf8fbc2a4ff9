package cluster

import (
	"context"
	"io"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/internal/raftdir"
	"github.com/dfs-go/dfs-go/cluster/internal/raftport"
	"github.com/dfs-go/dfs-go/cluster/member"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/testhook"
)

const notifyBuffer = 16 // capacity of the channel of leadership changes; raft blocks while it is full

// Group is one running member. All methods may be called concurrently.
//
// It opens the directory, the port and raft, and composes the parts that own
// everything else. A part uses only those listed above it.
type Group struct {
	*lifecycle         // goroutines, shutdown, fatal errors
	*raftState         // read-only queries
	*conflict          // committed entries that the others have lost
	*identity          // which process acts as each member
	*memoryLimits      // how much memory the voters have
	*eligibilityWatch  // whether each member could lead
	*leadership        // the current reign, leadership transfer
	*leaderLease       // when a leader steps down
	*readIndex         // leadership confirmation for reads
	*succession        // a leader that is not fit
	*snapshotter       // when snapshots are taken
	*membershipChanges // join, remove, promote, readdress

	cfg       Config
	address   string // advertised
	dir       *raftdir.Dir
	port      *raftport.Port
	transport *raftport.Transport
	raft      *raft.Raft
	formation *formation // how this node comes to take part in raft
	timeouts  *electionTimeouts
	machine   *stateMachine
	snapshots sentSnapshots // the snapshot store; notices when one cannot be read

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
	g := &Group{lifecycle: newLifecycle(cfg.Fatal), raftState: &raftState{id: cfg.ID}, conflict: new(conflict), cfg: cfg}
	if err := g.open(ctx); err != nil {
		g.cancel()
		return nil, err
	}
	return g, nil
}

// open opens the listener, the directory, the port and raft, in that order, and starts the background tasks. After
// an error it closes what it has opened.
func (g *Group) open(ctx context.Context) error {
	if err := g.conflict.load(g.cfg.Dir); err != nil {
		return err
	}
	var err error
	listener := g.cfg.Listener
	if listener == nil {
		listener, err = raftport.ListenOn(ctx, g.cfg.Network, g.cfg.RaftAddr)
	}
	if err != nil {
		return err
	}
	if g.address, err = g.cfg.advertised(listener.Addr()); err != nil {
		listener.Close()
		return err
	}
	dirConfig := g.dirConfig(testhook.LogSyncFrom(ctx))
	if g.dir, err = raftdir.Open(dirConfig); err != nil {
		listener.Close()
		return err
	}
	g.formation = &formation{
		cfg: g.cfg, address: g.address, hadState: g.dir.HadState, logger: g.cfg.Logger, contacts: make(chan dfs.ClusterID, 1),
	}
	g.memoryLimits = loadLimits(g.raftState, &g.cfg)
	view := g.openPort(listener)
	g.timeouts = &electionTimeouts{
		state: g.raftState, configured: g.cfg.Timing, limit: g.cfg.DiskTimeout, logger: g.cfg.Logger,
		syncTime: func() time.Duration { return g.dir.Stats().SyncMedian },
	}
	machine := &stateMachine{inner: g.cfg.FSM, log: g.dir.Log, report: g.fatal, configured: make(chan struct{}, 1)}
	g.machine = machine
	g.eligibilityWatch = &eligibilityWatch{
		state: g.raftState, dir: g.dir, machine: machine, memory: g.cfg.Memory, port: g.port, transport: g.transport,
		reached: make(map[raft.ServerID]probeResult), limits: g.memoryLimits, logger: g.cfg.Logger,
	}
	notify := make(chan bool, notifyBuffer)
	if err := g.openRaft(machine, notify); err != nil {
		g.transport.Close()
		g.port.Wait()
		g.dir.Close()
		return err
	}
	g.compose(view, machine)
	g.start(notify)
	return nil
}

// openPort sets g.port and g.transport, and returns the view through which the port asks about this member. The
// port serves no connection until start.
func (g *Group) openPort(listener net.Listener) *raftport.View {
	refused := &rejections{life: g.lifecycle, report: g.cfg.Refused}
	view := g.newView()
	view.Contradicted = refused.record
	view.DoubtsLeader = g.cfg.DoubtsLeader
	view.Connected = g.recordLimit
	if g.cfg.NewLeader != nil {
		view.NewLeader = func() { g.cfg.NewLeader(g.LastCommitted()) }
	}
	g.port = raftport.New(raftport.Config{
		Network: g.cfg.Network, Listener: listener, Address: g.address, View: view, Logger: g.cfg.Logger,
		Contact: g.formation.recordContact, Outcast: refused.record, Learn: g.formation.learn,
		TLSIdentity: g.cfg.TLSIdentity,
	})
	logger := quiet(g.cfg.Logger.Named("transport"), g.cfg.closing)
	g.transport = raftport.NewTransport(g.port, g.dir.Incoming, logger)
	return view
}

// dirConfig returns the configuration of the directory. Tests may give a hook, which runs before each fsync of the log.
func (g *Group) dirConfig(hook testhook.LogSync) raftdir.Config {
	c := raftdir.Config{
		Path: g.cfg.Dir, Timeout: g.cfg.DiskTimeout, Report: g.fatal, Leads: g.leads,
		Check: g.cfg.Check, Moved: g.cfg.Moved, Verify: g.verifySnapshot, Foresee: g.cfg.Foresee, Free: g.cfg.freeBytes,
		Synced: g.cfg.Synced, KeepLog: g.cfg.keepLog, Replicates: g.replicates,
		Logger: quiet(g.cfg.Logger.Named("snapshots"), g.cfg.closing),
	}
	if hook != nil {
		c.BeforeSync = func() { hook(g.committedEarly) }
	}
	return c
}

// verifySnapshot calls Config.VerifySnapshot, and records how long it took. That counts toward the snapshot's load
// time, because the FSM may restore the state that was decoded during the verification.
func (g *Group) verifySnapshot(r io.Reader) error {
	began := time.Now()
	err := g.cfg.VerifySnapshot(r)
	g.machine.verifyTime.Store(int64(time.Since(began)))
	return err
}

// committedEarly tells whether the commit index has passed what is durable on this node.
func (g *Group) committedEarly() bool {
	r := g.running.Load()
	if r == nil {
		return false
	}
	noWait, cancel := context.WithCancel(context.Background()) // with an ended context, AwaitDurable only checks
	cancel()
	return g.dir.Store.AwaitDurable(noWait, r.CommitIndex()) != nil
}

// openRaft restores the newest good snapshot and reads the log behind it. All
// damage that stands in the way comes back as an error.
func (g *Group) openRaft(machine *stateMachine, notify chan<- bool) error {
	transport := newGraceTransport(g.ctx, g.transport)
	g.snapshots = sentSnapshots{SnapshotStore: g.dir.Snapshots, leads: g.leads, expected: g.askRaft(lastSnapshot), unreadable: make(chan error, 1)}
	// Config.Loading sees only the snapshot that raft restores in newRaft. Resetting the field needs no lock,
	// because no leader's snapshot arrives before the port is served.
	machine.loading = g.cfg.Loading
	r, err := newRaft(g.cfg.raftConfig(notify), machine, g.dir.Log, countingTerms{g.dir.Store, g.timeouts}, g.snapshots, transport)
	machine.loading = nil
	if err == nil && g.dir.Broken() {
		err = dfs.Errorf(dfs.Internal, "the Raft log failed while it was read")
		r.Shutdown()
	}
	if err != nil {
		if fault := g.openFault.Load(); fault != nil { // the first fatal error says more than raft's
			err = *fault
		}
		advice := ": " + raftdir.RejoinAdvice
		if dfs.ReasonOf(err) == raftdir.MustRejoin {
			advice = "" // the error has it already
		}
		return dfs.Errorf(dfs.Corrupt, "cannot continue from the Raft log in %s: %w%s", g.cfg.Dir, err, advice)
	}
	g.raft = r
	r.RegisterObserver(raft.NewObserver(nil, false, g.timeouts.observe)) // no channel: the filter does the work
	g.running.Store(r)
	return nil
}

// newRaft is raft.NewRaft with its panics, on a log that does not fit the
// snapshot, turned into errors.
func newRaft(c *raft.Config, machine raft.FSM, log raft.LogStore, stable raft.StableStore, snapshots raft.SnapshotStore, t raft.Transport) (r *raft.Raft, err error) {
	defer raftdir.DamageAsError(&err)()
	return raft.NewRaft(c, machine, log, stable, snapshots, t)
}

// compose builds the parts that need a running raft.
func (g *Group) compose(view *raftport.View, machine *stateMachine) {
	c, life, state := g.cfg, g.lifecycle, g.raftState
	g.identity = &identity{
		life: life, state: state, raft: g.raft, port: g.port, view: view,
		instance: c.Instance, incarnation: c.Incarnation, generation: c.Generation, address: g.address,
		addressConfigured: c.addressConfigured(),
	}
	g.leadership = &leadership{
		life: life, state: state, raft: g.raft, eligibility: g.eligibilityWatch, transport: g.transport,
		timeouts: g.timeouts, logger: c.Logger, closing: c.closing,
	}
	g.leaderLease = &leaderLease{
		state: state, raft: g.raft, transport: g.transport,
		length: c.Timing.LeaderLease, logger: quiet(c.Logger, c.closing),
	}
	g.readIndex = newReadIndex(c.ID, life, g.leadership, g.raft, g.transport)
	g.succession = &succession{state: state, leader: g.leadership, eligibility: g.eligibilityWatch, dir: g.dir, logger: c.Logger, beforeHandOver: c.beforeHandOver}
	g.snapshotter = &snapshotter{
		life: life, raft: g.raft, dir: g.dir, growth: &machine.growth, threshold: c.SnapshotThreshold, interval: c.SnapshotInterval,
		unreadable: g.snapshots.unreadable, logger: c.Logger,
	}
	g.membershipChanges = &membershipChanges{
		state: state, leader: g.leadership, reads: g.readIndex, identity: g.identity, space: g.succession, eligibility: g.eligibilityWatch,
		raft: g.raft, port: g.port, transport: g.transport, dir: g.dir, machine: machine,
		logger: c.Logger, level: c.Level, version: c.Version, holdsBack: c.HoldsBack, changes: make(chan struct{}, 1),
	}
}

// start begins the work in the background.
func (g *Group) start(notify <-chan bool) {
	g.adopt(g.raft, g.transport, g.port, g.dir) // from now on, Close and fatal errors stop them
	g.tasks.Go(func() { g.watchLeadership(notify, g) })
	g.tasks.Go(func() { g.watchSelf(g.ctx) })
	g.tasks.Go(func() { g.watchLinks(g.ctx) })
	g.tasks.Go(func() { g.storeLimits(g.ctx, g.dir) })
	g.tasks.Go(func() {
		if err := g.dir.Watch(g.ctx); err != nil {
			g.fatal(err)
		}
	})
	g.tasks.Go(g.meetMembers)
	if len(g.cfg.MovedTo) > 0 {
		g.tasks.Go(func() { g.findMoved(g.cfg.MovedTo) })
	}
	g.tasks.Go(func() { g.takeSnapshots(g.ctx) })
	g.tasks.Go(func() { g.replaceLostSnapshots(g.ctx) })
	g.formation.port, g.formation.raft = g.port, g.raft
	g.port.Serve()
	g.tasks.Go(func() {
		if err := g.formation.run(g.ctx); err != nil && g.ctx.Err() == nil {
			g.fatal(err)
		}
	})
}

// prepareToLead is part of leaderTasks.
func (g *Group) prepareToLead(ctx context.Context) error {
	if err := g.Barrier(ctx); err != nil {
		return err
	}
	return g.checkGeneration(ctx)
}

// lead is part of leaderTasks. It runs Config.Lead and the group's own tasks side by side.
func (g *Group) lead(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var own sync.WaitGroup
	own.Go(func() { g.promoteNonvoters(ctx) })
	own.Go(func() { g.correctOwnAddress(ctx) })
	defer own.Wait()
	defer cancel()
	if g.cfg.Lead != nil {
		if err := g.cfg.Lead(ctx, g); err != nil {
			return err
		}
	}
	<-ctx.Done() // Config.Lead may return early; the group's own tasks go on until the leadership ends
	return nil
}

// Close hands the leadership over, if this node has it, ends Config.Lead, stops
// raft and closes the log last. ctx bounds the wait for each of these; the
// first thing that did not end in time is returned as dfs.Timeout. Only the
// first call does anything; others wait for it.
func (g *Group) Close(ctx context.Context) error {
	g.closeOnce.Do(func() {
		g.cfg.closing.Store(true)
		g.resign(ctx, 2*g.cfg.Timing.ElectionTimeout+raftport.ProbeTimeout) // enough for a probe and a transfer
		g.closeErr = g.shutdown(ctx)
	})
	return g.closeErr
}

// Probe asks who is at a Raft address and how far its log reaches, whether or
// not it is a member.
func (g *Group) Probe(ctx context.Context, raftAddr string) (member.Info, error) {
	return g.port.Probe(ctx, raftAddr, "")
}

// Founded tells whether this process has bootstrapped the group, alone or with other empty nodes. It is false for
// a node that was admitted to an existing group, and after a restart.
func (g *Group) Founded() bool { return g.formation.founded.Load() }

// CheckPeers closes the connections to peers that Config.TLSIdentity no longer trusts.
func (g *Group) CheckPeers() { g.port.CheckPeers() }

// HasState tells whether this node has ever been a member of a group from this
// directory.
func (g *Group) HasState() bool {
	return g.dir.HadState || g.raft.LastIndex() > 0 || g.raft.CurrentTerm() > 0
}
