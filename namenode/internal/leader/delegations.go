package leader

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	// revokeAfter is how long a recalled holder may go without a renewal. A holder relies on its delegation for two
	// seconds after sending a renewal; the third second allows for clocks that run at different rates.
	revokeAfter = 3 * time.Second
	// returnWithin is how long the recalled holder of a write delegation may go without storing any of its queued
	// writes, even if it keeps renewing.
	returnWithin = 10 * time.Second
	// longestReturn bounds a whole recall. Otherwise a holder could keep others out by storing a write now and then.
	longestReturn = 5 * time.Minute
	// abandonedAfter is how long a holder may be silent before its delegation is recalled, even if nobody needs it.
	abandonedAfter = time.Hour

	// After a recall, neither the subtree nor a directory above it is delegated for a while. For a write delegation
	// that pause is coolDown. For a read delegation it is coolDownFactor times as long as the recall took, from
	// shortestCoolDown to coolDown. So a writer spends at most about a fiftieth of its time on recalls.
	coolDown         = time.Minute
	shortestCoolDown = time.Second
	coolDownFactor   = 50

	// recallLead is how long nothing is delegated after a request has waited for a recall, so that its retry is first.
	recallLead = 250 * time.Millisecond
	// maxRecalling is how many requests may wait for recalls. It leaves concurrency slots for the holders' requests.
	maxRecalling = 512

	delegationInterval = 100 * time.Millisecond
)

// Delegations renews, recalls and revokes delegations. A delegation is a mount's lease on a subtree, which lets it
// cache reads or queue writes. A recall asks the holder to give it back, and a revocation ends it by force. Timeouts
// are in running time (see doc.go), and each holder counts as having renewed at the election.
type Delegations struct {
	*group
	elected time.Time

	mu       sync.Mutex
	holders  map[uint64]*holder     // by token
	cooling  map[dfs.Path]time.Time // recalled subtrees, and until when they are not delegated again
	waiting  int                    // requests that wait for a recall
	lastWait time.Time              // when the last of those ended
}

// holder is what the leader knows of the mount that holds one delegation.
type holder struct {
	heard    time.Time     // its last sign of life
	stored   time.Time     // when it last stored some of its queued writes
	recalled time.Time     // when the recall began; zero if there is none
	notice   chan struct{} // closed when the recall begins
}

func newDelegations(g *group) *Delegations {
	return &Delegations{group: g, elected: g.running.Now(), holders: make(map[uint64]*holder), cooling: make(map[dfs.Path]time.Time)}
}

func (d *Delegations) all() (all []fsm.Delegation) {
	d.Read(func(s *fsm.State) { all = s.Delegations() })
	return all
}

// holderOf returns the record of a delegation's holder, and creates it if needed. The caller holds mu.
func (d *Delegations) holderOf(token uint64) *holder {
	if d.holders[token] == nil {
		d.holders[token] = &holder{heard: d.elected, notice: make(chan struct{})}
	}
	return d.holders[token]
}

// Admit refuses a new delegation while a request waits for a recall (dfs.Unavailable), or while the directory
// contains a subtree that was recalled recently (dfs.Locked).
func (d *Delegations) Admit(dir dfs.Path) error {
	now := d.running.Now()
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.waiting > 0 || time.Since(d.lastWait) < recallLead {
		return dfs.Errorf(dfs.Unavailable, "%s is not delegated while a request waits for a recall", dir)
	}
	for recalled, until := range d.cooling {
		if recalled.Within(dir) && now.Before(until) {
			return dfs.Errorf(dfs.Locked, "%s is not delegated: another client has just needed it", dir)
		}
	}
	return nil
}

// Renew records a sign of life, and returns a channel that a recall closes. The holder may rely on its delegation only
// if the caller then finds, in this order, that the channel is open and that the state still has the delegation.
func (d *Delegations) Renew(token uint64) (recalled <-chan struct{}) {
	d.mu.Lock()
	defer d.mu.Unlock()
	h := d.holderOf(token)
	h.heard = d.running.Now()
	return h.notice
}

// Progress notes that a holder has stored a part of its queue. It ignores a token that is no delegation.
func (d *Delegations) Progress(token uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if h := d.holders[token]; h != nil {
		h.heard = d.running.Now()
		h.stored = h.heard
	}
}

// Recall asks for delegations back, and waits until they have ended.
func (d *Delegations) Recall(ctx context.Context, tokens []uint64) error {
	wanted := func(delegation fsm.Delegation) bool { return slices.Contains(tokens, delegation.Token) }
	var recalled []fsm.Delegation
	for _, delegation := range d.all() {
		if wanted(delegation) {
			recalled = append(recalled, delegation)
		}
	}
	began := d.running.Now()
	if err := d.beginRecall(recalled); err != nil {
		return err
	}
	defer d.endRecall(recalled, began)
	// Poll the state, less and less often, but at least four times for each round of revocations.
	for pause := time.Millisecond; slices.ContainsFunc(d.all(), wanted); pause = min(2*pause, delegationInterval/4) {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return dfs.Errorf(dfs.Timeout, "the request timed out while the delegation of a mount was recalled: %w", ctx.Err())
		case <-d.ctx.Done():
			return notLeader()
		}
	}
	return nil
}

// beginRecall notifies the holders, and counts the request as waiting. If too many requests wait, it returns
// dfs.OverLimit, but the holders are still notified.
func (d *Delegations) beginRecall(recalled []fsm.Delegation) error {
	now := d.running.Now()
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, delegation := range recalled {
		d.holderOf(delegation.Token).recall(now)
	}
	if d.waiting >= maxRecalling {
		return dfs.Errorf(dfs.OverLimit, "%d requests wait for mounts to return their delegations; try again", d.waiting)
	}
	d.waiting++
	return nil
}

// endRecall ends the wait of a request, and starts the cool-down of the recalled subtrees.
func (d *Delegations) endRecall(recalled []fsm.Delegation, began time.Time) {
	now := d.running.Now()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.waiting--
	d.lastWait = time.Now()
	for _, delegation := range recalled {
		length := coolDown
		if !delegation.Write {
			length = min(max(coolDownFactor*now.Sub(began), shortestCoolDown), coolDown)
		}
		if until := now.Add(length); until.After(d.cooling[delegation.Dir]) {
			d.cooling[delegation.Dir] = until
		}
	}
}

func (h *holder) recall(now time.Time) {
	if h.recalled.IsZero() {
		h.recalled = now
		close(h.notice)
	}
}

// overdue tells whether a recalled holder has run out of time to return its delegation.
func (h *holder) overdue(now time.Time, write bool) bool {
	if h.recalled.IsZero() {
		return false
	}
	unresponsive := now.Sub(h.heard) > revokeAfter
	if !write { // a reader has no writes to store, and its renewals after the recall have not extended the delegation
		return unresponsive || now.Sub(h.recalled) > revokeAfter
	}
	stuck := now.Sub(h.recalled) > returnWithin && now.Sub(h.stored) > returnWithin
	return unresponsive || stuck || now.Sub(h.recalled) > longestReturn
}

// round revokes the delegations whose holders have not returned them in time.
func (d *Delegations) round() {
	// Without a quorum the holders cannot renew, so they must not be revoked for their silence.
	if d.anyRecalled() && d.ReadIndex(d.ctx) != nil {
		return
	}
	for _, delegation := range d.overdue(d.running.Now()) {
		if _, ok := d.Try("revocation of a delegation", &fsm.ExpireLease{Token: delegation.Token}); !ok {
			return
		}
		d.logger.Warn("a mount has not returned its delegation, which is revoked", "path", delegation.Dir, "session", delegation.Session, "write", delegation.Write)
	}
}

func (d *Delegations) anyRecalled() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, h := range d.holders {
		if !h.recalled.IsZero() {
			return true
		}
	}
	return false
}

// overdue returns the delegations to revoke. All are recalled, so none can be renewed meanwhile. It also recalls
// abandoned delegations, and forgets the holders and pauses that have ended.
func (d *Delegations) overdue(now time.Time) (over []fsm.Delegation) {
	d.mu.Lock()
	defer d.mu.Unlock()
	kept := make(map[uint64]*holder)
	// Read the state under mu. Otherwise a delegation could be granted and renewed in between, and its holder dropped.
	for _, delegation := range d.all() {
		h := d.holderOf(delegation.Token)
		kept[delegation.Token] = h
		if now.Sub(h.heard) > abandonedAfter {
			h.recall(now)
		}
		if h.overdue(now, delegation.Write) {
			over = append(over, delegation)
		}
	}
	d.holders = kept
	maps.DeleteFunc(d.cooling, func(_ dfs.Path, until time.Time) bool { return now.After(until) })
	return over
}
