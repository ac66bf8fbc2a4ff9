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
	// restingTime is how long a transfer may wait for its caller before it is cut off
	// when others want its slot, and cutInterval how often those look for one.
	restingTime = time.Second
	cutInterval = 250 * time.Millisecond
)

// slots bounds how many requests of a kind run at a time, with a share for each client address. Further
// requests wait up to timeout. A request is "resting" while it waits for its client to send or read. After
// restingTime, a resting request is cut off if another request needs its slot.
//
// An upload holds its slot while it waits for a slot on the next node of its pipeline. To prevent deadlock
// between crossing pipelines, a node has separate slots for each number of following nodes: an upload with two
// nodes to go waits only for a slot of uploads with one to go.
type slots struct {
	slots   *admission.Slots // does the counting and the queueing
	count   int              // of all slots
	timeout time.Duration    // how long a request waits for one

	mu      sync.Mutex
	resting map[string]*list.List // of *slot, by address, the longest first; guarded by mu
}

// slot is one request's permission to run.
type slot struct {
	of      *slots
	address string
	cut     func() // ends what waits for the caller

	since time.Time     // when it began to rest; guarded by of.mu
	rest  *list.Element // nil when it is not resting, or is being cut off; guarded by of.mu
}

func newSlots(what string, count int, timeout time.Duration) *slots {
	return &slots{slots: admission.NewSlots(what, count), count: count, timeout: timeout, resting: make(map[string]*list.List)}
}

// take waits for a slot for a request. Cut must end whatever waits for the caller at
// that time; it may be called at any time. It fails with OverLimit when no slot becomes
// free in time, and with Unavailable when the caller goes.
func (s *slots) take(w http.ResponseWriter, r *http.Request, cut func()) (*slot, error) {
	address := admission.Address(r.RemoteAddr)
	if err := s.wait(r.Context(), address); err != nil {
		if dfs.CodeOf(err) == dfs.OverLimit {
			w.Header().Set("Retry-After", "1")
		}
		return nil, err
	}
	admission.ConnectionOf(r.Context()).Busy()
	return &slot{of: s, address: address, cut: cut}, nil
}

// wait takes a slot for an address. While none is free, it tries to cut off a resting request every
// cutInterval.
func (s *slots) wait(ctx context.Context, address string) error {
	err := s.slots.Take(address)
	for deadline := time.Now().Add(s.timeout); err != nil; {
		left := time.Until(deadline)
		if dfs.CodeOf(err) != dfs.OverLimit || left <= 0 {
			return err
		}
		s.cutResting(address)
		began := time.Now()
		err = s.slots.Wait(ctx, address, min(left, cutInterval))
		if pause := min(left, cutInterval) - time.Since(began); err != nil && pause > 0 {
			select { // Wait has failed early, because too many wait already; do not spin
			case <-ctx.Done():
			case <-time.After(pause):
			}
		}
	}
	return nil
}

// cutResting cuts off the longest-resting request of the address that wants a slot. If there is none to cut and
// all slots are taken, it tries the address with the most resting requests.
func (s *slots) cutResting(address string) {
	full := s.slots.Taken() >= s.count
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cutOldest(s.resting[address]) || !full {
		return
	}
	var most *list.List
	for _, of := range s.resting {
		if most == nil || of.Len() > most.Len() {
			most = of
		}
	}
	s.cutOldest(most)
}

// cutOldest cuts off the first request of a list, if that has rested for restingTime, and tells whether it did. The
// caller holds mu.
func (s *slots) cutOldest(of *list.List) bool {
	if of == nil {
		return false
	}
	one := of.Front().Value.(*slot)
	if time.Since(one.since) < restingTime {
		return false
	}
	one.leave()
	one.cut()
	return true
}

// waits marks the request as resting: it waits for its client, and may be cut off.
func (t *slot) waits() {
	t.of.mu.Lock()
	defer t.of.mu.Unlock()
	t.leave()
	of := t.of.resting[t.address]
	if of == nil {
		of = list.New()
		t.of.resting[t.address] = of
	}
	t.since, t.rest = time.Now(), of.PushBack(t)
}

// moves marks the request as working again.
func (t *slot) moves() {
	t.of.mu.Lock()
	defer t.of.mu.Unlock()
	t.leave()
}

// leave takes the request out of the list of resting ones. The caller holds of.mu.
func (t *slot) leave() {
	if t.rest == nil {
		return
	}
	of := t.of.resting[t.address]
	of.Remove(t.rest)
	t.rest = nil
	if of.Len() == 0 {
		delete(t.of.resting, t.address)
	}
}

// release gives the slot to others.
func (t *slot) release() {
	t.moves()
	t.of.slots.Give(t.address)
}

// pace is the minimum speed of a chunk transfer: no pause may exceed idle, and n bytes may take grace + n/rate
// seconds in all. It is slower than that of other requests, because part of the chunk may be on its way to a
// disk.
type pace struct {
	idle  time.Duration // without a byte
	grace time.Duration // for the whole transfer, on top of what rate allows
	rate  int64         // bytes per second
}

// paceOf is that of a transfer that may stand still for limit.
func paceOf(limit time.Duration) pace {
	return pace{idle: limit, grace: 3 * limit, rate: slowestRate}
}

// slowestRate is how many bytes of a chunk have to move in a second.
const slowestRate = 16 << 10

// deadline is when the next byte must have moved.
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
