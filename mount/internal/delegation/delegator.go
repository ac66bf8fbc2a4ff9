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
	maxHeld        = 8                      // how many delegations a mount holds without Config.Writeback
	idleTimeout    = 10 * time.Second       // an unused delegation is returned after this time
	releaseTimeout = 2 * time.Second        // timeout for returning a delegation when the mount ends
	renewalWait    = 500 * time.Millisecond // how long a renewal long-polls for a recall
	renewalPause   = 100 * time.Millisecond // before the next try, after a failure or a recall
	// unknownResultPause is how long the cluster may still apply a change after its caller has given it up.
	unknownResultPause = time.Minute

	firstReservation, maxReservation = 1 << 10, 1 << 16 // bounds of Delegator.reservation
)

// Delegator is the cluster as a mount sees it. It holds up to maxHeld delegations, and answers from what it knows
// of their subtrees. With Config.Writeback it holds only one, so there is one queue. It passes all other calls on to
// the cluster, once that queue is stored.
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
	demands chan demand // from record to Run: what to ask for

	mu              sync.Mutex
	held            []*delegation   // the newest is last; a retiring one stays until its queue is stored
	changesInFlight int             // changes that were sent, and whose results the subtrees do not have yet
	listBudget      int             // how many names may be listed for the sake of a lookup; see fillParent
	changing        map[uint64]int  // requests in flight that change names, by directory
	suspended       int             // calls of Suspend that have not resumed; no delegation is taken meanwhile
	unknownResultAt time.Time       // when a change last ended with an unknown result; see noteUnknownResult
	demand          demand          // the current run of operations that no delegation covers
	reservation     int             // how many inode numbers the next write delegation reserves
	lostInodes      map[uint64]bool // files whose queued creation was dropped
	window          window          // limits the bytes of late closes
	worked          workArea        // where programs work; limits how far a delegation widens
	outstanding     int             // delegations that are asked for, held, or not returned yet
	session         uint64          // the mount's current session; 0 for none
	acting          uint64          // the session that requests name, which may lag behind; see followSession
}

// delegation is a granted delegation. It is in use until retire sets retiring. Once its users are done and its queue
// is stored it is retired, and after the request that releases it, returned. Delegator.mu guards what changes.
type delegation struct {
	protocol.Delegation
	scope
	subtree
	queue
	closing map[*LateClose]bool // background commits in progress; see LateClose
	group   *closeGroup         // that the next late close joins; may be nil

	renewed  moment         // when the request was sent that has granted or last renewed it
	used     time.Time      // of the last call in its subtree; see idleTimeout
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
		life: life, config: config, cluster: cluster, mount: mount, demands: make(chan demand, 1),
		reservation: firstReservation, listBudget: maxListBudget,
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

// within tells whether the path name is top, or lies below it.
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
// of findUsable, writer and retireAll.
func (d *Delegator) usable(g *delegation) bool {
	if g == nil || g.retiring {
		return false
	}
	now := d.now()
	return max(now.boot-g.renewed.boot, now.wall.Sub(g.renewed.wall)) < d.config.DelegationTime
}

// findUsable returns a delegation that matches and can be relied on now, or nil.
func (d *Delegator) findUsable(match func(*delegation) bool) *delegation {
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

// retireAll retires all delegations that are held, and returns them.
func (d *Delegator) retireAll() []*delegation {
	for _, g := range d.held {
		d.retire(g)
	}
	return slices.Clone(d.held)
}

// retireReplaced retires the delegations that a new one replaces, and returns those that must be gone before the new
// one is used: the overlapping ones, or all with Config.Writeback. A delegation that is retired only to stay within
// maxHeld need not be waited for. The caller holds mu.
func (d *Delegator) retireReplaced(want scope) (old []*delegation) {
	if d.config.Writeback {
		return d.retireAll()
	}
	for _, g := range d.held {
		if within(g.top, want.top) || within(want.top, g.top) {
			d.retire(g)
			old = append(old, g)
		}
	}
	if g := d.displaced(); g != nil {
		d.retire(g)
	}
	return old
}

// displaced returns the least recently used delegation if it must go before another is held, or nil if there is room.
// The caller holds mu.
func (d *Delegator) displaced() *delegation {
	inUse := slices.DeleteFunc(slices.Clone(d.held), func(g *delegation) bool { return g.retiring })
	limit := maxHeld
	if d.config.Writeback {
		limit = 1
	}
	if len(inUse) < limit {
		return nil
	}
	return slices.MinFunc(inUse, func(a, b *delegation) int { return a.used.Compare(b.used) })
}

// ask requests a delegation, and puts it to use once the delegations that it replaces are retired. It gives the new
// delegation back at once if it was recalled, or if the mount may not hold one just now. The only errors are those of
// the request.
func (d *Delegator) ask(want scope) error {
	d.mu.Lock()
	if d.acting != d.session || d.session == 0 {
		d.mu.Unlock()
		return nil // the session is changing; a later demand asks under the new one
	}
	reserved := d.reservation
	d.outstanding++
	d.mu.Unlock()
	sent := d.now()
	granted, err := d.cluster.Delegate(d.life, want.top, want.write, reserved)
	if err != nil {
		d.settle()
		return err
	}
	g := &delegation{
		Delegation: granted, scope: want, renewed: sent, used: time.Now(),
		subtree: newSubtree(granted.Index), queue: newQueue(granted.FirstInode, reserved),
		closing: make(map[*LateClose]bool), retired: make(chan struct{}), returned: make(chan struct{}),
	}
	d.config.Go(func() { d.renew(g) })
	d.mu.Lock()
	replaced := d.retireReplaced(want)
	d.mu.Unlock()
	for _, old := range replaced {
		<-old.retired
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	recalled := g.Recalled || g.retiring // renew may have retired it during the wait
	sessionChanged := d.acting != d.session
	if recalled || sessionChanged || d.paused() {
		d.retire(g)
		return nil
	}
	d.held = append(d.held, g)
	d.config.Log.Debug("a delegation was granted", "path", want.top, "write", want.write)
	if g.write {
		d.config.Go(func() { d.send(g) })
	}
	return nil
}

// paused tells whether no delegation may be taken now: during Suspend, or after a change with an unknown result. The
// caller holds mu.
func (d *Delegator) paused() bool {
	return d.suspended > 0 || time.Since(d.unknownResultAt) < unknownResultPause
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
		if recalled || ended || time.Since(g.used) > idleTimeout {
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
		isEmpty := func() bool { return len(g.operations) == 0 }
		for d.life.Err() == nil { // await gives up after lasting rejections, but the queue must be kept
			if d.await(d.life, g, isEmpty) == nil {
				break
			}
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

// release returns a delegation to the cluster. The request may outlast the mount by releaseTimeout.
func (d *Delegator) release(g *delegation) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(d.life))
	defer cancel()
	stop := context.AfterFunc(d.life, func() {
		_ = dfs.Sleep(ctx, releaseTimeout)
		cancel()
	})
	defer stop()
	_ = d.cluster.Release(ctx, g.Token) // after a failure, the leader revokes the delegation when it is in the way
}

// settle notes that a delegation was refused or has been returned. A change of session may have waited for that.
func (d *Delegator) settle() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.outstanding--
	d.followSession()
}

// SetSession sets the mount's session, or 0 for none. Requests name it once the old session has no delegations.
func (d *Delegator) SetSession(token uint64) {
	if d.config.Off { // ActAs would also affect others who share the client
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

// Suspend gives up all delegations, waits until their queues are stored, and takes no new one until resume is called.
// It is for a change that the cached subtrees cannot follow, such as the move of a directory.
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
// delegations, and none is taken for unknownResultPause. Such a change would count as the holder's own and cause no
// recall, so the cached subtrees would miss it. The caller holds mu.
func (d *Delegator) noteUnknownResult(ctx context.Context, err error) {
	if err == nil {
		return
	}
	if Unanswered(err) || ctx.Err() != nil || errors.Is(err, client.ErrInternal) {
		d.unknownResultAt = time.Now()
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
	Token   uint64 // 0 for none. This and the next five fields describe the newest delegation that is held
	Top     string
	Write   bool
	Usable  bool
	Queue   []inodes.Operation
	Closing int // late closes

	usableScopes []scope // of all usable delegations
}

// Covers tells whether a path of the cluster is under a delegation that can be relied on.
func (s Status) Covers(name string, write bool) bool {
	return slices.ContainsFunc(s.usableScopes, func(held scope) bool { return held.covers(scope{name, write}) })
}

// Status returns the current state.
func (d *Delegator) Status() Status {
	d.mu.Lock()
	defer d.mu.Unlock()
	status := Status{Session: d.acting}
	for _, g := range d.held {
		status.Token, status.Top, status.Write = g.Token, g.top, g.write // the last one, which is the newest, stays
		status.Usable = d.usable(g)
		status.Queue, status.Closing = slices.Clone(g.operations), len(g.closing)
		if status.Usable {
			status.usableScopes = append(status.usableScopes, g.scope)
		}
	}
	return status
}
