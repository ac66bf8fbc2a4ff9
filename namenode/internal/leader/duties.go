package leader

import (
	"context"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/runclock"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/commands"
)

// tickInterval is how often the leader notes that it is running.
const tickInterval = 250 * time.Millisecond

// Reader shows the replicated state.
type Reader interface {
	// Read calls look with the state, which does not change until it returns.
	Read(look func(*fsm.State))
	// Freeze returns a copy that never changes. Apply does not wait for its users.
	Freeze() *fsm.State
	// ReadIndex returns nil when the state holds everything that any leader had
	// acknowledged before the call.
	ReadIndex(ctx context.Context) error
}

// Proposer puts commands into the log.
type Proposer interface {
	// Propose returns what the state machine answered, or its refusal.
	Propose(ctx context.Context, command fsm.Command, asked fsm.Asked) (fsm.Result, error)
}

// Members are the NameNodes of the group.
type Members interface {
	// AskMembers asks each what it supports.
	AskMembers(ctx context.Context) []protocol.UpgradeMember
	// Steady calls do while nobody can join.
	Steady(ctx context.Context, do func() error) error
	// Founding tells whether the group is so new that there is no way back from it:
	// nobody has to wait before it is at the highest level.
	Founding() bool
	// Progress is how far each has made the log durable, as far as it is known.
	Progress() []fsm.MemberProgress
	// TakeSeat has the state know which process leads, and where it is.
	TakeSeat(ctx context.Context) error
}

// Options is what a leader gives to its duties.
type Options struct {
	Config   Config
	Reader   Reader
	Proposer Proposer
	Members  Members
	Logger   hclog.Logger
	Now      func() time.Time // the cluster's time; nil means time.Now

	Surveys   chan struct{}      // one place for whoever is asked for a look at all chunks
	Down      func(dfs.NodeID)   // is told of DataNodes that fell silent
	Forgotten func(fsm.NodeNum)  // is told of numbers that others may get now
	Timely    func() bool        // tells whether the cluster's time is confirmed; with nil no retention ends, and all else expires
	Deleting  func(replicas int) // is told of what DataNodes are ordered to delete

	// Settings returns the settings of the cluster that are in force now. It takes no lock.
	Settings func() *clusterconfig.Values
	// SettingsComplete tells whether those of all NameNodes are known. Until then the trash is kept, all
	// garbage is held back, and no DataNode is forgotten for being down. It may be nil.
	SettingsComplete func() bool

	StateBytes int64 // of memory that the namespace may take; 0 if unknown
	// StateLimit returns a limit that changes, and takes the place of StateBytes. It may be nil.
	StateLimit func() int64

	Assemble  Assembler
	Compacted func(bytes int64) // is told of each chunk that compaction has written; may be nil

	// Examine has a DataNode read chunks. It adds the chunk access tokens, and ends by itself in bounded time.
	Examine func(context.Context, protocol.Target, protocol.ContentRequest) (protocol.ContentReply, error)
	// Stat asks a DataNode for the sizes and checksums of those of some chunks that it holds; may be nil.
	Stat func(fsm.Node, []dfs.ChunkID) (map[dfs.ChunkID]protocol.ChunkInfo, error)
	// MemberBackups tells of the newest namespace backups of each NameNode; may be nil.
	MemberBackups func() []fsm.NoteBackups
	// BackUp has this NameNode write a namespace backup soon. It may be nil.
	BackUp func()
	// RolledBack tells whether the state may be an old one. Its garbage may then be the files of the
	// true one, so nothing is collected. It may be nil.
	RolledBack func() bool
}

// Duties are those of one leader, from its election to its loss. What they know is
// about time or load, so a new leader starts afresh: nobody is given up earlier
// because the leader changed.
type Duties struct {
	*group
	config Config

	Reports  *Reports
	Liveness *Liveness
	Stock    *Stock
	Flights  *Flights
	Repair   *Repair
	Stripes  *Stripes
	Policies *Policies
	adopter  *adopter
	Disks    *Disks
	salvager *salvager
	comparer *comparer
	Digests  *DedupIndex
	Tally    DedupTally
	Services *Services
	uploads  *uploads
	healed   *healed
	HeldBack *HeldBack
	reclaim  *reclaimer
	progress *progress
	leases   *leases

	SnapshotSizes *SnapshotSizes
	Undo          *Undo

	Delegations *Delegations
	Downloads   *Downloads
	PlainCopies *PlainCopies
	compactor   *compactor
}

// New returns the duties of a leadership that lasts until ctx ends.
func New(ctx context.Context, o Options) *Duties {
	g := newGroup(ctx, &o)
	liveness := newLiveness(g, o.Config, o.Down)
	held := newHeldBack(g, &o)
	d := &Duties{
		group: g, config: o.Config, Disks: held.disks, Downloads: held.downloads,
		Reports: newReports(g, liveness, o.Config.HeartbeatInterval), Liveness: liveness, Stock: newStock(g, g.settings().Duration(clusterconfig.UploadExpiry)/2),
		uploads: newUploads(g), healed: newHealed(g), HeldBack: held, reclaim: newReclaimer(g, held, o.Deleting), progress: &progress{group: g, members: o.Members},
	}
	d.leases = &leases{group: g}
	d.Delegations = newDelegations(g)
	d.Flights = newFlights(g, d.uploads, d.Stock)
	d.SnapshotSizes = &SnapshotSizes{group: g}
	d.Undo = &Undo{group: g, held: held, sizes: d.SnapshotSizes, backUp: o.BackUp, shortSince: time.Now()}
	d.Flights.held = held
	d.Flights.undo = d.Undo
	d.Flights.disks = d.Disks
	d.Repair = newRepair(g, o.Config, d.Flights, d.healed)
	d.salvager = &salvager{group: g, repair: d.Repair, disks: d.Disks}
	d.comparer = &comparer{group: g, stat: o.Stat, clean: make(map[fsm.NodeNum]bool)}
	d.Digests = newDedupIndex(o.Reader, MaxDedupEntries)
	d.Stripes = newStripes(g, o.Config, d.Repair)
	d.Policies = &Policies{group: g, repair: d.Repair, stripes: d.Stripes}
	d.adopter = &adopter{group: g, examine: o.Examine, repair: d.Repair, stripes: d.Stripes}
	d.reclaim.stock = d.Stock
	d.reclaim.rolledBack = o.RolledBack
	d.reclaim.backups = o.MemberBackups
	d.Services = &Services{
		group: g, config: o.Config, turn: make(turn, 1), surveys: o.Surveys, stock: d.Stock, repair: d.Repair, stripes: d.Stripes, healed: d.healed,
		forgotten: func(num fsm.NodeNum) {
			d.Liveness.forget(num)
			d.Flights.forget(num)
			d.healed.forget(num)
			o.Forgotten(num)
		},
	}
	d.PlainCopies = newPlainCopies(&assembler{g, o.Assemble, o.Examine, d.Stock, d.Flights, d.Repair})
	d.compactor = &compactor{assembler: d.PlainCopies.assembler, idleAfter: o.Config.CompactIdle, compacted: o.Compacted, plain: d.PlainCopies}
	d.Flights.refresh()
	return d
}

// Run has the tasks perform all duties until the leadership ends.
func (d *Duties) Run(tasks *errgroup.Group) {
	every := func(interval time.Duration, round func()) {
		tasks.Go(func() error { return Every(d.ctx, interval, round) })
	}
	tasks.Go(d.Reports.collect)
	tasks.Go(d.Stock.keep)
	tasks.Go(func() error { return d.Digests.Run(d.ctx) })
	every(tickInterval, d.tick)
	every(d.config.HeartbeatInterval/4, d.Liveness.judge)
	life := uploadLife{current: d.settings().Duration(clusterconfig.UploadExpiry)}
	every(min(life.current/10, expiryTick), func() {
		d.uploads.expire(life.follow(d.settings().Duration(clusterconfig.UploadExpiry), d.running.Now()), d.Stock.has)
	})
	every(leaseInterval, d.leases.round)
	every(delegationInterval, d.Delegations.round)
	every(trashInterval, (&trash{group: d.group}).round)
	every(d.config.LifecycleInterval, (&lifecycle{group: d.group, day: d.config.LifecycleDay}).round)
	every(scheduleInterval, (&schedules{group: d.group}).round)
	every(sizesInterval, d.SnapshotSizes.round)
	every(undoTick, d.Undo.round)
	every(purgeInterval, d.purge)
	every(flightRefresh, d.Flights.refresh)
	every(d.config.RepairInterval, d.Repair.round)
	every(d.config.RepairInterval, d.Stripes.round)
	every(policyInterval, d.Policies.round)
	every(adoptInterval, d.adopter.round)
	every(salvageInterval, d.salvager.round)
	every(compareInterval, d.comparer.round)
	every(drainInterval, d.Services.judgeDrains())
	every(reclaimInterval, d.reclaim.round)
	every(forgetInterval, d.Services.forgetNodes())
	every(sweepInterval, d.sweep)
	every(progressInterval, d.progress.note)
	if d.compactor.ask != nil {
		every(compactInterval, d.compactor.round)
		for range plainWorkers {
			tasks.Go(d.PlainCopies.work)
		}
	}
}

// tick keeps the clock of running time going while the leader can hear others. It cannot
// while a long Apply holds the state, and renews no delegation without a majority.
func (d *Duties) tick() {
	d.Read(func(*fsm.State) {})
	if d.Delegations.anyRecalled() && d.ReadIndex(d.ctx) != nil {
		return
	}
	d.running.Tick()
}

// RunningTime reads the clock on which the leader measures the silence of others. It
// stands still while the leader is stalled. Compare its readings only with each other.
func (d *Duties) RunningTime() time.Time { return d.running.Now() }

// Every calls round at intervals until ctx ends.
func Every(ctx context.Context, interval time.Duration, round func()) error {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ticker.C:
			round()
		}
	}
}

// KnownNodes is the node table, with what only the leader knows if it has the duties;
// they are nil while another NameNode leads.
func KnownNodes(state Reader, leading *Duties) (nodes []fsm.Node) {
	if leading != nil {
		nodes = leading.healed.knownNodes()
		leading.Reports.idle.mark(nodes, leading.now())
		return nodes
	}
	state.Read(func(s *fsm.State) { nodes = s.Nodes() })
	return nodes
}

// group is the group that is led, as each duty knows it.
type group struct {
	Reader
	Proposer
	ctx     context.Context // ends with the leadership
	logger  hclog.Logger
	timely  func() bool
	running *runclock.Clock // for each timeout that is held against others
	now     func() time.Time
	queue   *commands.Queue // it goes by the running time

	settings func() *clusterconfig.Values // as they are now; it takes no lock
	complete func() bool                  // may be nil
}

func newGroup(ctx context.Context, o *Options) *group {
	g := &group{Reader: o.Reader, Proposer: o.Proposer, ctx: ctx, logger: o.Logger, timely: o.Timely, running: runclock.New(tickInterval), now: o.Now}
	g.queue = commands.New(g.running.Now())
	if g.now == nil {
		g.now = time.Now
	}
	g.settings, g.complete = o.Settings, o.SettingsComplete
	return g
}

// knowsSettings tells whether no NameNode can have a setting that deletes less than those in force.
func (g *group) knowsSettings() bool { return g.complete == nil || g.complete() }

// Timely tells whether the cluster's time is confirmed, so that a retention may end.
func (g *group) Timely() bool { return g.timely != nil && g.timely() }

// timeOfExpiry returns the time for what deletes by age, and false while nothing may be deleted so.
func (g *group) timeOfExpiry() (now time.Time, known bool) {
	now = g.clock() // first, so that the confirmation covers it
	return now, g.timely == nil || g.timely()
}

// Try proposes a command of a duty. What fails is tried again by the duty's next
// round, or by the next leader.
func (g *group) Try(what string, command fsm.Command) (fsm.Result, bool) {
	result, err := g.Propose(g.ctx, command, fsm.Asked{})
	if err != nil && g.ctx.Err() == nil {
		g.logger.Warn("a background task of the leader failed and will be tried again", "duty", what, "error", err)
	}
	return result, err == nil
}

func (g *group) nodes() (nodes []fsm.Node) {
	g.Read(func(s *fsm.State) { nodes = s.Nodes() })
	return nodes
}

func (g *group) nodeID(num fsm.NodeNum) (id dfs.NodeID) {
	g.Read(func(s *fsm.State) {
		node, _ := s.NodeByNum(num)
		id = node.ID
	})
	return id
}

// clock returns the time that the state would have after an entry now. Its own lags while the cluster is idle.
func (g *group) clock() (clock time.Time) {
	now := time.UnixMilli(g.now().UnixMilli())
	g.Read(func(s *fsm.State) { clock = s.Clock() })
	if now.After(clock) {
		return now
	}
	return clock
}

// remembered returns the answer that a request got before, if any.
func (g *group) remembered(asked fsm.Asked, command fsm.Command) (err error, known bool) {
	g.Read(func(s *fsm.State) { _, err, known = s.Answer(asked, command) })
	return err, known
}

func notLeader() error { return dfs.Errorf(dfs.NotLeader, "this NameNode is not the leader") }
