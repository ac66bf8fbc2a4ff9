package datanode

import (
	"container/list"
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	// maxIdle is how long a request may wait for its client before it can be cut off for another request.
	maxIdle = time.Second
	// cutInterval is how often a request that waits for a slot looks for an idle request to cut off.
	cutInterval = 250 * time.Millisecond
)

// slots bounds how many requests of a kind run at a time, with a share for each client address. Further
// requests wait up to timeout. A request is idle while it waits for its client to send or read. After
// maxIdle, an idle request is cut off if another request needs its slot.
//
// An upload holds its slot while it waits for a slot on the next node of its pipeline. To prevent deadlock
// between crossing pipelines, a node has separate slots for each number of following nodes: an upload with two
// nodes to go waits only for a slot of uploads with one to go.
type slots struct {
	permits *admission.Slots // does the counting and the queueing
	count   int              // of all slots
	timeout time.Duration    // how long a request waits for a slot

	mu   sync.Mutex
	idle map[string]*list.List // of *slot, by client address, the longest idle first; no list is empty; guarded by mu
}

// slot is one request's permission to run.
type slot struct {
	pool    *slots
	address string // of the client
	cut     func() // interrupts the request's read from, or write to, its client

	idleSince time.Time     // guarded by pool.mu
	idleEntry *list.Element // in pool.idle; nil while the request works or is being cut off; guarded by pool.mu
}

func newSlots(what string, count int, timeout time.Duration) *slots {
	return &slots{
		permits: admission.NewSlots(what, count), count: count, timeout: timeout, idle: make(map[string]*list.List),
	}
}

// neverCut is the cut function of a request that never calls markIdle, and so is never cut off.
func neverCut() {}

// take waits for a slot for a request. The function cut must interrupt the request's wait for its client, and may be
// called at any time. take fails with OverLimit when no slot becomes free in time, and with Unavailable when the
// client disconnects.
func (s *slots) take(w http.ResponseWriter, r *http.Request, cut func()) (*slot, error) {
	address := admission.Address(r.RemoteAddr)
	if err := s.wait(r.Context(), address); err != nil {
		if dfs.CodeOf(err) == dfs.OverLimit {
			w.Header().Set("Retry-After", "1")
		}
		return nil, err
	}
	admission.ConnectionOf(r.Context()).Busy()
	return &slot{pool: s, address: address, cut: cut}, nil
}

// wait takes a slot for an address. While none is free, it tries to cut off an idle request every cutInterval.
func (s *slots) wait(ctx context.Context, address string) error {
	err := s.permits.Take(address)
	deadline := time.Now().Add(s.timeout)
	for err != nil {
		left := time.Until(deadline)
		if dfs.CodeOf(err) != dfs.OverLimit || left <= 0 {
			return err
		}
		s.cutIdle(address)
		round := min(left, cutInterval)
		began := time.Now()
		err = s.permits.Wait(ctx, address, round)
		// Wait fails early when its queue is full. Then sleep out the round, so that the loop does not spin.
		if pause := round - time.Since(began); err != nil && pause > 0 {
			select {
			case <-ctx.Done():
			case <-time.After(pause):
			}
		}
	}
	return nil
}

// cutIdle tries to free a slot for an address. It prefers to cut off an idle request of that same address, and
// otherwise tries the address with the most idle requests.
func (s *slots) cutIdle(address string) {
	full := s.permits.Taken() >= s.count
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cutOldest(s.idle[address]) {
		return
	}
	if !full {
		return // the address has used up its own share, so cutting off others would not help
	}
	var longest *list.List
	for _, requests := range s.idle {
		if longest == nil || requests.Len() > longest.Len() {
			longest = requests
		}
	}
	s.cutOldest(longest)
}

// cutOldest cuts off the first request of a list if that has been idle for maxIdle, and tells whether it did. The
// list may be nil. The caller holds mu.
func (s *slots) cutOldest(requests *list.List) bool {
	if requests == nil {
		return false
	}
	one := requests.Front().Value.(*slot)
	if time.Since(one.idleSince) < maxIdle {
		return false
	}
	one.leave()
	one.cut()
	return true
}

// markIdle notes that the request waits for its client from now on, and may be cut off.
func (t *slot) markIdle() {
	t.pool.mu.Lock()
	defer t.pool.mu.Unlock()
	t.leave() // a request that is idle already moves to the back
	requests := t.pool.idle[t.address]
	if requests == nil {
		requests = list.New()
		t.pool.idle[t.address] = requests
	}
	t.idleSince = time.Now()
	t.idleEntry = requests.PushBack(t)
}

// markWorking notes that the request no longer waits for its client, and may not be cut off.
func (t *slot) markWorking() {
	t.pool.mu.Lock()
	defer t.pool.mu.Unlock()
	t.leave()
}

// leave takes the request out of the list of idle requests, if it is there. The caller holds pool.mu.
func (t *slot) leave() {
	if t.idleEntry == nil {
		return
	}
	requests := t.pool.idle[t.address]
	requests.Remove(t.idleEntry)
	t.idleEntry = nil
	if requests.Len() == 0 {
		delete(t.pool.idle, t.address)
	}
}

// release gives the slot to others.
func (t *slot) release() {
	t.markWorking()
	t.pool.permits.Give(t.address)
}

// pace is the minimum speed of a chunk transfer: no pause may exceed idle, and n bytes may take grace + n/rate
// seconds in all. This is more lenient than the minimum for other requests, because a chunk transfer may also wait
// for a disk.
type pace struct {
	idle  time.Duration // without a byte
	grace time.Duration // for the whole transfer, on top of what rate allows
	rate  int64         // bytes per second
}

// paceOf returns the pace of a transfer that may stand still for limit.
func paceOf(limit time.Duration) pace {
	return pace{idle: limit, grace: 3 * limit, rate: slowestRate}
}

// slowestRate is how many bytes of a chunk have to move in a second.
const slowestRate = 16 << 10

// deadline returns when the next byte must have been transferred, given the start and the bytes transferred so far.
func (p pace) deadline(started time.Time, moved int64) time.Time {
	allowed := started.Add(p.allowed(moved))
	if idle := time.Now().Add(p.idle); idle.Before(allowed) {
		return idle
	}
	return allowed
}

// allowed is how long so many bytes may take.
func (p pace) allowed(moved int64) time.Duration {
	return p.grace + time.Duration(float64(moved)/float64(p.rate)*float64(time.Second))
}
