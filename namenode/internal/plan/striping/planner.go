package striping

import (
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/commands"
)

// This file is the planner's main loop. Scan (scan.go) finds the work, and Replace hands it over. Each Step then
// checks the commands in flight, advances the active stripes, and starts new work in this order: repairs,
// replacements, encoding, dissolving, balancing. doc.go explains the terms.

const (
	maxActive     = 1024 // stripes that are worked on at a time
	maxEncoding   = 256  // of those: that are not sealed yet
	maxDissolving = 64   // of those: whose chunks are getting their replicas back
	maxVisits     = 4096 // stripes and groups that one step takes up, also in vain

	troubleAfter = time.Minute // how long encoding must fail without a success before Trouble reports it
)

// Planner is the work on stripes of one leader. Not safe for concurrent use.
type Planner struct {
	queue  *commands.Queue
	slack  int64 // see NewPlanner
	random *rand.Rand

	findings   *Findings             // the work from the last scan that has not begun
	changed    bool                  // see Replace
	busyAtScan bool                  // work was under way then, which may have freed space since
	dissolved  int64                 // bytes of the replicas of the stripes that were dissolved since the last scan, or were dissolving then
	active     map[dfs.ChunkID]*work // the stripes that are worked on, by ID

	incoming map[fsm.NodeNum]int64 // as of the last step

	failure      string // of the last attempt to encode, unless a stripe was sealed since
	failingSince time.Time
	failures     []commands.Failure[*Task]
}

// work is a stripe that is worked on. Its next step is planned when all tasks of the last have
// ended, so no two choose a DataNode without knowing of each other.
type work struct {
	stripe  dfs.ChunkID
	tasks   []*Task     // that are open, as of this step
	failure string      // of one of the last tasks
	failed  fsm.NodeNum // whose task has failed last
	reserve bool        // its commands may use the reserves of full disks

	parity int64 // bytes that a new stripe takes until its excess replicas are gone

	// Of a move for balancing: the node that is to lose a shard, and its bytes.
	leaves  fsm.NodeNum
	leaving int64

	// audited is the retained nodes at the seal of a stripe with pairs. Those pairs are on two disks already,
	// so the trim keeps them unless it fails.
	audited []fsm.NodeNum

	// Of a stripe that is not sealed:
	replaces dfs.ChunkID
	retained []fsm.NodeNum
	encoder  fsm.NodeNum    // 0 before the command to encode is issued
	proved   []dfs.Checksum // the checksums of the parity, from the audit; nil before it
	starts   uint64         // see site.startsOf; when the audit was issued
}

// NewPlanner returns the planner of a leadership. It leaves DataNodes alone that differ by no more than slack bytes.
func NewPlanner(queue *commands.Queue, slack int64, random *rand.Rand) *Planner {
	return &Planner{queue: queue, slack: slack, random: random, findings: new(Findings), active: make(map[dfs.ChunkID]*work)}
}

// Replace hands the planner the findings of a new scan. The scanned state must include all earlier proposals.
// changed says that a replication has changed since the last scan; the next Step then plans the trims anew.
func (p *Planner) Replace(f *Findings, changed bool) {
	p.findings = f
	p.busyAtScan = len(p.active) > 0
	p.dissolved = f.dissolving
	p.changed = p.changed || changed
}

// Failures returns the failed commands that the last Step has found.
func (p *Planner) Failures() []commands.Failure[*Task] { return p.failures }

// Busy tells whether Step has anything to look at.
func (p *Planner) Busy() bool {
	f := p.findings
	return len(p.active)+len(f.amiss)+len(f.groups)+len(f.wasteful)+len(f.changes)+len(f.movable) > 0
}

// Trouble tells why encoding keeps failing, "" when it does not.
func (p *Planner) Trouble(now time.Time) string {
	if now.Sub(p.failingSince) < troubleAfter {
		return ""
	}
	return p.failure
}

// Proposal is a command for the log. Its result must be given to Applied.
type Proposal struct {
	Command fsm.Command
	layout  *layout // of a new stripe
}

// Applied takes in what a command that was carried out has returned.
func (p *Planner) Applied(proposal Proposal, result fsm.Result) {
	switch command := proposal.Command.(type) {
	case *fsm.BeginStripe:
		p.active[result.First] = &work{stripe: result.First, retained: proposal.layout.retained, reserve: proposal.layout.reserve, parity: proposal.layout.parity()}
	case *fsm.ReplaceStripe:
		p.active[result.First] = &work{stripe: result.First, retained: proposal.layout.retained, reserve: proposal.layout.reserve, replaces: command.Stripe}
	case *fsm.SealStripe:
		p.failure = ""
	}
}

// step is one round of planning.
type step struct {
	*Planner
	*site
	now       time.Time
	pending   *commands.Pending
	assigned  []commands.Command // new in this step, for the queue
	proposals []Proposal         // new in this step, for the log
	replacing []dfs.ChunkID      // stripes whose replacement is among the proposals
	loads     map[fsm.NodeNum]*load

	encoding, dissolving int  // how many active stripes are in each phase
	mending              bool // shards are being rebuilt
	visits               int  // see visit
}

// Step checks the results of commands, queues new commands, and returns the proposals for the log. The view must
// not be stale.
func (p *Planner) Step(v *View, now time.Time) []Proposal {
	s := &step{Planner: p, site: newSite(v), now: now, loads: make(map[fsm.NodeNum]*load)}
	s.settle()
	ids := slices.Sorted(maps.Keys(p.active))
	for _, id := range ids {
		s.chargeWork(p.active[id])
	}
	for _, id := range ids {
		s.advance(id)
	}
	f := p.findings
	for ; len(f.amiss) > 0 && len(p.active) < maxActive && s.visit(); f.amiss = f.amiss[1:] {
		if id := f.amiss[0]; p.active[id] == nil {
			p.active[id] = &work{stripe: id}
			s.advance(id)
		}
	}
	s.replace()
	s.encode()
	s.dissolve()
	s.balance()
	p.queue.Add(now, s.assigned...)
	p.incoming = make(map[fsm.NodeNum]int64)
	for i, n := range s.all {
		p.incoming[n.Num] = n.InFlight - v.Nodes[i].InFlight
	}
	return s.proposals
}

// Incoming returns the bytes of the shards that are on their way to each DataNode. The map is never changed.
func (p *Planner) Incoming() map[fsm.NodeNum]int64 { return p.incoming }

// Coding tells whether replicas are becoming stripes, which take less space.
func (p *Planner) Coding() bool {
	for _, w := range p.active {
		if w.parity > 0 {
			return true
		}
	}
	return false
}

// visit counts one more stripe or group against maxVisits, and tells whether this step may still look at it.
func (s *step) visit() bool {
	s.visits++
	return s.visits <= maxVisits
}

func (s *step) propose(command fsm.Command) {
	s.proposals = append(s.proposals, Proposal{Command: command})
}

// mayBeTrimming tells whether a replica in a stripe, which may be nil, may have a pending trim.
func (s *step) mayBeTrimming(stripe *fsm.Stripe) bool {
	trimmed := func(id dfs.ChunkID) bool { return len(s.pending.Trimmed(id)) > 0 }
	return s.pending.Inherited || stripe != nil && slices.ContainsFunc(stripe.Shards(), trimmed)
}

// lastingShards returns the shards of a stripe without the replicas that have a pending trim.
func (s *step) lastingShards(stripe *fsm.Stripe) []fsm.Chunk {
	shards := s.State.ShardsOf(stripe)
	for i := range shards {
		trimmed := s.pending.Trimmed(shards[i].ID)
		shards[i].Replicas = s.those(shards[i].Replicas, func(n *node) bool { return !slices.Contains(trimmed, n.Num) })
	}
	return shards
}

// stripe returns the stripe with an ID, or nil if it is gone.
func (s *step) stripe(id dfs.ChunkID) *fsm.Stripe {
	if stripe := s.State.StripeOf(id); stripe != nil && stripe.ID == id {
		return stripe
	}
	return nil
}

// advance plans the next tasks of a stripe. One for which nothing can be done is left to the next scan.
func (s *step) advance(id dfs.ChunkID) {
	w, stripe := s.active[id], s.stripe(id)
	goesOn := stripe != nil && !s.beingReplaced(stripe)
	if goesOn && len(w.tasks) == 0 { // the tasks of its last step have ended
		switch stripe.Phase {
		case fsm.Encoding:
			goesOn = s.convert(w, stripe, s.State.ShardsOf(stripe))
		case fsm.Sealed:
			goesOn = s.mend(w, stripe, s.lastingShards(stripe))
		case fsm.Dissolving:
			goesOn = s.replicate(w, stripe, s.lastingShards(stripe))
		}
		w.failure = ""
	}
	switch {
	case !goesOn:
		delete(s.active, id)
	case stripe.Phase == fsm.Encoding:
		s.encoding++
	case stripe.Phase == fsm.Dissolving:
		s.dissolving++
	default:
		s.mending = s.mending || slices.ContainsFunc(w.tasks, func(t *Task) bool { return t.kind == protocol.CommandReconstruct })
	}
}
