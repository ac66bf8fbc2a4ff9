//go:build linux

package delegation

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/mount/internal/inodes"
)

const (
	maxHeld      = 8                      // delegations of a mount that only reads under them
	idleFor      = 10 * time.Second       // after which a delegation is returned
	farewell     = 2 * time.Second        // timeout for returning a delegation when the mount ends
	renewalWait  = 500 * time.Millisecond // how long a renewal long-polls for a recall
	renewalPause = 100 * time.Millisecond // before the next try, after a failure or a recall
	// doubtFor is how long a change may still happen after its caller has given it up.
	doubtFor = time.Minute

	firstReservation, maxReservation = 1 << 10, 1 << 16 // inode numbers
)

// Delegator is the cluster as a mount sees it. It holds up to maxHeld delegations, and answers from what it knows
// of their subtrees. With Config.Writeback it holds one, so there is one queue. All else it passes on, once that queue is stored.
//
// Invariants:
//   - It answers by itself only while the last renewal is younger than Config.DelegationTime.
//   - A subtree is what the cluster has, with the queue applied. No two that are in use overlap.
//   - The cluster holds a prefix of the queue. An operation leaves the queue when it is stored, or when the
//     cluster has refused it for good; then it is reported to Mount.Lost.
//   - No other request for names or attributes overtakes the queue.
//   - mu is not held during a request to the cluster.
type Delegator struct {
	life    context.Context // ends with the mount
	config  Config
	cluster Cluster
	mount   Mount
	wishes  chan demand // from record to Run: what to ask for

	mu          sync.Mutex
	held        []*delegation   // each until its queue is empty for good; the newest is last
	underWay    int             // changes that were sent, and that the subtrees have yet to follow
	listable    int             // names that may be listed for the sake of a lookup; see fillAround
	changing    map[uint64]int  // requests under way that change names, by directory
	suspended   int             // changes under way that a subtree cannot follow
	doubted     time.Time       // when the result of a change was last unknown
	demand      demand          // the current run of operations that no delegation covers
	reservation int             // how many inode numbers the next write delegation reserves
	lostInodes  map[uint64]bool // that were made and never stored
	window      window          // limits the bytes of late closes
	worked      workArea        // where programs work; limits how far a delegation widens
	outstanding int             // delegations that are asked for, held, or not returned yet
	session     uint64          // of the mount
	acting      uint64          // the session that its requests name
}

// delegation is one that was granted. Delegator.mu guards what changes.
type delegation struct {
	protocol.Delegation
	wish
	subtree
	queue
	closing map[*LateClose]bool // background commits in progress; see LateClose
	group   *closeGroup         // that the next late close joins; may be nil

	renewed  moment         // when the request was sent that has granted or last renewed it
	used     time.Time      // of the last call in its subtree; see idleFor
	retiring bool           // it is no longer used, and is being returned; see retire
	users    sync.WaitGroup // opens and closes that rely on it
	retired  chan struct{}  // closed when it is no longer held
	returned chan struct{}  // closed after the request that returns it has ended
}

// New returns a Delegator that works until life ends. It takes no delegation unless Run is running.
func New(life context.Context, cluster Cluster, mount Mount, config Config) *Delegator {
	config.AskAfter = cmp.Or(config.AskAfter, defaultAskAfter)
	config.QueueDelay = cmp.Or(config.QueueDelay, defaultQueueDelay)
	config.DelegationTime = cmp.Or(config.DelegationTime, inodes.DelegationTime)
	config.SpaceWait = cmp.Or(config.SpaceWait, defaultSpaceWait)
	return &Delegator{
		life: life, config: config, cluster: cluster, mount: mount, wishes: make(chan demand, 1), reservation: firstReservation, listable: maxListable,
		changing: make(map[uint64]int), lostInodes: make(map[uint64]bool),
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func within(name, top string) bool {
	return top == "/" || name == top || strings.HasPrefix(name, top+"/")
}

// moment is a time on two clocks. The monotonic clock of a virtual machine stands still during a pause, after
// which many hypervisors advance its wall clock. The wall clock alone would not do: it can be set back.
type moment struct {
	boot time.Duration // of Config.Clock
	wall time.Time     // without a monotonic reading
}

func (d *Delegator) now() moment { return moment{d.config.Clock(), time.Now().Round(0)} }

// usable tells whether a delegation, which may be nil, can be relied on now. The caller holds mu, as do the callers
// of reliable, writer and retireAll.
func (d *Delegator) usable(g *delegation) bool {
	if g == nil || g.retiring {
		return false
	}
	now := d.now()
	return max(now.boot-g.renewed.boot, now.wall.Sub(g.renewed.wall)) < d.config.DelegationTime
}

// reliable returns a delegation that matches and can be relied on now, or nil.
func (d *Delegator) reliable(match func(*delegation) bool) *delegation {
	for _, g := range d.held {
		if match(g) && d.usable(g) {
			return g
		}
	}
	return nil
}

// writer returns the write delegation, also if it is being returned, or nil.
func (d *Delegator) writer() *delegation {
	if i := slices.IndexFunc(d.held, func(g *delegation) bool { return g.write }); i >= 0 {
		return d.held[i]
	}
	return nil
}

// retireAll is retire for all that are held, and returns those.
func (d *Delegator) retireAll() []*delegation {
	for _, g := range d.held {
		d.retire(g)
	}
	return slices.Clone(d.held)
}

// makeWay retires the delegations whose place a new one takes, and returns them. The caller holds mu.
func (d *Delegator) makeWay(w wish) (old []*delegation) {
	if d.config.Writeback {
		return d.retireAll()
	}
	for _, g := range d.held {
		if within(g.top, w.top) || within(w.top, g.top) {
			d.retire(g)
			old = append(old, g)
		}
	}
	if g := d.displaced(); g != nil {
		d.retire(g)
	}
	return old
}

// displaced returns the delegation that must go before another is held, or nil if there is room. The caller holds mu.
func (d *Delegator) displaced() *delegation {
	inUse := slices.DeleteFunc(slices.Clone(d.held), func(g *delegation) bool { return g.retiring })
	if len(inUse) == 0 || len(inUse) < maxHeld && !d.config.Writeback {
		return nil
	}
	return slices.MinFunc(inUse, func(a, b *delegation) int { return a.used.Compare(b.used) })
}

// ask requests a delegation, and puts it to use once the delegations that it replaces are retired. It gives the new
// delegation back at once if that was recalled, or if the mount may not hold one just now.
func (d *Delegator) ask(w wish) error {
	d.mu.Lock()
	if d.acting != d.session || d.session == 0 {
		d.mu.Unlock()
		return nil // the next demand asks, for the new session
	}
	reserved := d.reservation
	d.outstanding++
	d.mu.Unlock()
	sent := d.now()
	granted, err := d.cluster.Delegate(d.life, w.top, w.write, reserved)
	if err != nil {
		d.settle()
		return err
	}
	g := &delegation{
		Delegation: granted, wish: w, subtree: newSubtree(granted.Index), queue: newQueue(granted.FirstInode, reserved),
		closing: make(map[*LateClose]bool), renewed: sent, used: time.Now(), retired: make(chan struct{}), returned: make(chan struct{}),
	}
	d.config.Go(func() { d.renew(g) })
	d.mu.Lock()
	replaced := d.makeWay(w)
	d.mu.Unlock()
	for _, old := range replaced {
		<-old.retired
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if g.Recalled || g.retiring || d.acting != d.session || d.suspended > 0 || time.Since(d.doubted) < doubtFor {
		d.retire(g)
		return nil
	}
	d.held = append(d.held, g)
	d.config.Log.Debug("a delegation was granted", "path", w.top, "write", w.write)
	if g.write {
		d.config.Go(func() { d.send(g) })
	}
	return nil
}

// renew keeps renewing a delegation, and retires it when it is recalled, has ended or is idle. Renewals go on while
// the delegation is being returned, because the leader waits longer for a holder that it hears from.
func (d *Delegator) renew(g *delegation) {
	for d.life.Err() == nil && !isClosed(g.returned) {
		sent := d.now()
		recalled, err := d.cluster.RenewDelegation(d.life, g.Token, renewalWait)
		ended := err != nil && !transient(err)
		d.mu.Lock()
		if err == nil && !recalled {
			g.renewed = sent
		}
		if recalled || ended || time.Since(g.used) > idleFor {
			d.retire(g)
		}
		d.mu.Unlock()
		if ended {
			return
		}
		if recalled || err != nil {
			_ = dfs.Sleep(d.life, renewalPause)
		}
	}
}

// Unanswered tells whether an error says that the cluster cannot be asked.
func Unanswered(err error) bool {
	return errors.Is(err, client.ErrUnavailable) || errors.Is(err, client.ErrTimeout) || errors.Is(err, client.ErrUnknownOutcome)
}

// transient tells whether the same request may succeed later: the cluster is unreachable or overloaded.
func transient(err error) bool { return Unanswered(err) || errors.Is(err, client.ErrOverLimit) }

// retire stops all use of a delegation, and begins to return it. The caller holds mu.
func (d *Delegator) retire(g *delegation) {
	if g.retiring {
		return
	}
	g.retiring = true
	g.kick()
	g.group.start()
	d.config.Go(func() {
		defer close(g.returned)
		g.users.Wait()
		stored := false
		for !stored && d.life.Err() == nil { // also through rejections
			stored = d.await(d.life, g, func() bool { return len(g.operations) == 0 }) == nil
		}
		d.mu.Lock()
		d.held = slices.DeleteFunc(d.held, func(other *delegation) bool { return other == g })
		d.mu.Unlock()
		d.mount.PinReaders() // files that were opened from the cache must be pinned before others can change them
		close(g.retired)
		d.release(g)
		d.settle()
	})
}

// release returns a delegation. That goes on for a moment after the mount has ended.
func (d *Delegator) release(g *delegation) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(d.life))
	defer cancel()
	stop := context.AfterFunc(d.life, func() {
		_ = dfs.Sleep(ctx, farewell)
		cancel()
	})
	defer stop()
	_ = d.cluster.Release(ctx, g.Token) // else it is revoked when somebody needs that
}

// settle notes that a delegation which was asked for was refused, or has been returned.
func (d *Delegator) settle() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.outstanding--
	d.followSession()
}

// SetSession is told of the mount's session, or of 0 for none.
func (d *Delegator) SetSession(token uint64) {
	if d.config.Off { // the client may have other users
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.session = token
	d.followSession()
}

// followSession switches requests to the mount's new session, once all delegations of the old session are returned.
// Requests of the new session would recall those delegations: a late close would wait for itself, and the subtree
// would not be granted again for a minute. The caller holds mu.
func (d *Delegator) followSession() {
	if d.acting == d.session {
		return
	}
	if d.outstanding > 0 {
		d.retireAll()
		return
	}
	d.acting = d.session
	d.cluster.ActAs(d.session)
}

// Suspend returns all delegations, and takes none until resume is called. It comes before a change that a
// subtree cannot follow.
func (d *Delegator) Suspend(ctx context.Context) (resume func(), _ error) {
	resume = func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.suspended--
	}
	d.mu.Lock()
	d.suspended++
	all := d.retireAll()
	d.mu.Unlock()
	for _, g := range all {
		d.mu.Lock()
		lasting := g.rejections.lasting
		d.mu.Unlock()
		if err := d.waitFor(ctx, g, g.retired, lasting); err != nil {
			resume()
			return nil, err
		}
	}
	return resume, nil
}

// noteUnknownResult is called with the error of each change. If the change may still be applied, it retires all
// delegations, and none is taken for doubtFor. Such a change would count as the holder's own and cause no recall, so
// the cached subtrees would miss it. The caller holds mu.
func (d *Delegator) noteUnknownResult(ctx context.Context, err error) {
	if err != nil && (Unanswered(err) || ctx.Err() != nil || errors.Is(err, client.ErrInternal)) {
		d.doubted = time.Now()
		d.retireAll()
	}
}

// Alone makes a change while no delegation is held.
func (d *Delegator) Alone(ctx context.Context, change func() error) error {
	resume, err := d.Suspend(ctx)
	if err != nil {
		return err
	}
	defer resume()
	err = change()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.noteUnknownResult(ctx, err)
	return err
}

// Status is the state of a Delegator at one moment, for tests.
type Status struct {
	Session uint64 // that requests name
	Token   uint64 // of the newest delegation that is held; 0 for none
	Top     string
	Write   bool
	Usable  bool
	Queue   []inodes.Operation
	Closing int // late closes

	reliable []wish // of all delegations
}

// Covers tells whether a path of the cluster is under a delegation that can be relied on.
func (s Status) Covers(name string, write bool) bool {
	return slices.ContainsFunc(s.reliable, func(w wish) bool { return w.covers(wish{name, write}) })
}

// Status returns the current state.
func (d *Delegator) Status() Status {
	d.mu.Lock()
	defer d.mu.Unlock()
	status := Status{Session: d.acting}
	for _, g := range d.held {
		status = Status{
			Session: d.acting, Token: g.Token, Top: g.top, Write: g.write, Usable: d.usable(g),
			Queue: slices.Clone(g.operations), Closing: len(g.closing), reliable: status.reliable,
		}
		if status.Usable {
			status.reliable = append(status.reliable, g.wish)
		}
	}
	return status
}
