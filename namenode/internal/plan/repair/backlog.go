package repair

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// maxSkipped bounds the chunks of one queue that a planning step looks at without
// planning anything for them.
const maxSkipped = 8192

// Backlog is every chunk that the last survey found in need of a copy or a trim, in 16 bytes
// each. A survey of a large namespace takes seconds, so repair must not need another one to
// go on. Chunks are worked off by ID, which is about the order in which they are stored on
// disk. The zero value is empty. Not safe for concurrent use.
type Backlog struct {
	copies  map[urgency]*queue // chunks that need another replica
	surplus queue              // chunks with a replica too many
	epoch   time.Time          // the time from which item.since counts
}

// queue is a ring of chunks, sorted by ID.
type queue struct {
	items []item
	after dfs.ChunkID // the next step continues behind this ID
	open  int         // items that are not closed
}

type item struct {
	id     dfs.ChunkID
	since  uint32 // ticks from the epoch to the first of the consecutive surveys that found it
	wanted uint8  // replicas
	closed bool   // nothing more is planned for it before the next survey
}

// tick is the resolution of item.since, which then lasts for 13 years.
const tick = 100 * time.Millisecond

// add queues a chunk for a trim, for a copy, or for both.
func (b *Backlog) add(p *Problem) {
	beingTrimmed := len(p.Doomed) > 0 && p.Stripe == nil // queued too, because the trim may fail
	if p.trimmable() || beingTrimmed {
		b.surplus.add(p)
	}
	if !p.copyable() || p.Delayed {
		return
	}
	u, _ := urgencyOf(p, 0) // as if no copy were under way
	if b.copies[u] == nil {
		b.copies[u] = new(queue)
	}
	b.copies[u].add(p)
}

func (q *queue) add(p *Problem) {
	q.items = append(q.items, item{id: p.Chunk.ID, wanted: uint8(p.Wanted)})
	q.open++
}

func (q *queue) sort() {
	slices.SortFunc(q.items, func(a, b item) int { return cmp.Compare(a.id, b.id) })
}

// SurveyBacklog is Survey that also returns all the work that it found. A chunk that has excess replicas in both
// the previous backlog and the new one keeps its age, which the trim delay is measured by. Meanwhile previous may
// be used for anything but PlanTrims. The report names only one file for each problem.
func SurveyBacklog(view View, limit int, random *rand.Rand, previous *Backlog, now time.Time) (*Report, *Backlog) {
	b := &Backlog{copies: make(map[urgency]*queue), epoch: cmp.Or(previous.epoch, now)}
	report := survey(view, limit, random, b)
	for _, q := range b.copies {
		q.sort()
	}
	b.surplus.sort()
	nowInTicks := uint32((now.Sub(b.epoch) + tick - 1) / tick) // rounded up
	b.surplus.setSince(previous.surplus.items, nowInTicks)
	return report, b
}

// setSince gives each item the time that its chunk has in previous, which is sorted by ID too, or else now.
func (q *queue) setSince(previous []item, now uint32) {
	for i := range q.items {
		it := &q.items[i]
		for len(previous) > 0 && previous[0].id < it.id {
			previous = previous[1:]
		}
		it.since = now
		if len(previous) > 0 && previous[0].id == it.id {
			it.since = previous[0].since
		}
	}
}

// Replace makes b the newer backlog, which continues at the chunks where b stopped: otherwise
// chunks with low IDs for which nothing can be done would keep the others waiting.
func (b *Backlog) Replace(newer *Backlog) {
	newer.surplus.after = b.surplus.after
	for u, q := range newer.copies {
		if old := b.copies[u]; old != nil {
			q.after = old.after
		}
	}
	*b = *newer
}

// Open returns for how many chunks a copy, and for how many a trim, may still be planned.
func (b *Backlog) Open() (copies, trims int) {
	for _, q := range b.copies {
		copies += q.open
	}
	return copies, b.surplus.open
}

// Reopen has a chunk planned again, because its command has failed.
func (b *Backlog) Reopen(id dfs.ChunkID) {
	b.surplus.reopen(id)
	for _, q := range b.copies {
		q.reopen(id)
	}
}

func (q *queue) find(id dfs.ChunkID) (at int, found bool) {
	return slices.BinarySearchFunc(q.items, id, func(it item, id dfs.ChunkID) int { return cmp.Compare(it.id, id) })
}

func (q *queue) reopen(id dfs.ChunkID) {
	if at, found := q.find(id); found && q.items[at].closed {
		q.items[at].closed = false
		q.open++
	}
}

// step visits the open items once, from where the last step stopped. It ends early when full returns true, or when
// maxSkipped visits have planned nothing. visit may close its item; step then updates q.open.
func (q *queue) step(full func() bool, visit func(*item) (planned bool)) {
	first, found := q.find(q.after)
	if found {
		first++
	}
	skipped := 0
	for i := range q.items {
		it := &q.items[(first+i)%len(q.items)]
		if it.closed {
			continue
		}
		if full() {
			return
		}
		planned := visit(it)
		if it.closed {
			q.open--
		}
		if !planned {
			skipped++
		}
		if planned || skipped == maxSkipped { // the next step continues behind this item
			q.after = it.id
		}
		if skipped == maxSkipped || q.open == 0 {
			return
		}
	}
}

// current returns how the chunk of an item stands now, and whether a file still uses it.
func (f *fleet) current(it *item, view *View) (p Problem, used bool) {
	chunk, known := view.Chunk(it.id)
	p = Problem{Chunk: chunk, Wanted: int(it.wanted)}
	if !known || chunk.Refs == 0 {
		return p, false
	}
	f.evaluate(&p)
	return p, true
}

// PlanCopies returns the copies to be issued now, at most one of each chunk: those with the fewest
// replicas first, then those on too few racks, then those on draining nodes. What is on its way to the
// nodes must have been taken from their free space. A chunk that no DataNode can take is left to the next survey.
func (b *Backlog) PlanCopies(view View, limits Limits, random *rand.Rand) (plan []Copy) {
	if copies, _ := b.Open(); copies == 0 {
		return nil
	}
	p, f := newPlanner(view.Nodes, view.Pending, limits, random), newFleet(&view)
	visit := func(it *item) bool {
		problem, used := f.current(it, &view)
		next, needed := p.candidate(&problem, f.massLoss())
		if !used || !needed {
			it.closed = true
			return false
		}
		c, ok := p.choose(next)
		if !ok {
			it.closed = !p.limited // if a node was only at its limit, a later step tries again
			return false
		}
		p.account(&c)
		p.reserve(&c)
		plan = append(plan, c)
		_, needsAnother := urgencyOf(&problem, len(next.ongoing)+1)
		it.closed = !needsAnother
		return true
	}
	for _, u := range slices.SortedFunc(maps.Keys(b.copies), urgency.compare) {
		if q := b.copies[u]; q.open > 0 {
			q.step(p.full, visit)
		}
	}
	return plan
}

// PlanTrims returns the trims to be issued now, at most one of each chunk. Nothing is trimmed
// unless every holder is known to have its replica, and the surplus has been there, with all
// holders steady, for the delay.
func (b *Backlog) PlanTrims(v *TrimView) (plan []Trim) {
	if b.surplus.open == 0 {
		return nil
	}
	p := newTrimPlanner(v)
	b.surplus.step(p.full, func(it *item) bool {
		if v.Clock.Sub(b.epoch)-time.Duration(it.since)*tick < v.Delay { // the surplus is too young
			return false
		}
		problem, used := p.fleet.current(it, &v.View)
		if !used || !problem.trimmable() {
			beingTrimmed := used && len(problem.Doomed) > 0 // the item stays open, because that trim may fail
			it.closed = !beingTrimmed
			return false
		}
		if obstacle, _ := p.obstacle(&problem); obstacle != NoObstacle {
			return false
		}
		trim, ok := p.choose(&problem)
		if ok {
			plan = append(plan, trim)
			it.closed = true
		}
		return ok
	})
	return plan
}
