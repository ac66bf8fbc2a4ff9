package admission

import (
	"context"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	// share limits one address: it gets more only while it holds less than share times what is free. With 3, one
	// address alone gets three quarters of everything, and two get three sevenths each.
	share = 3
	// waitersPerSlot bounds the requests that wait. The waiting places are shared among addresses like the slots.
	waitersPerSlot = 4
	// remembered is up to which size Slots.held keeps the entries of addresses that hold no slot. Most addresses
	// return at once.
	remembered = 256
)

// Slots bounds how many calls of a kind are served at a time, with a share for each
// remote address. It is safe for concurrent use.
type Slots struct {
	what  string // names the calls in rejections
	count int

	mu      sync.Mutex
	taken   int                  // guarded by mu
	held    map[string]int       // by address; guarded by mu
	queues  map[string][]*waiter // by address, in order, none of them empty; guarded by mu
	waiting int                  // in all queues; guarded by mu
	refused uint64               // guarded by mu
}

// waiter is a call that waits for a slot.
type waiter struct{ granted chan struct{} }

// NewSlots makes count slots. The argument what names the requests in a rejection, in the plural, like "calls of
// clients".
func NewSlots(what string, count int) *Slots {
	return &Slots{what: what, count: count, held: make(map[string]int), queues: make(map[string][]*waiter)}
}

// Take takes a slot for a call from the address. It does not wait. It fails with
// dfs.OverLimit when no slot is free, or when the address has its share already. After
// a success, the caller must call Give.
func (p *Slots) Take(address string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.fits(address) {
		p.grant(address)
		return nil
	}
	return p.rejection(address)
}

// Wait takes a slot like Take, but waits for one up to timeout. A slot that becomes
// free goes to the address that holds the fewest, and there to the oldest waiter.
// Besides dfs.OverLimit, it fails with dfs.Unavailable when ctx ends.
func (p *Slots) Wait(ctx context.Context, address string, timeout time.Duration) error {
	w, err := p.enqueue(address)
	if w == nil { // granted or rejected at once
		return err
	}
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case <-w.granted:
		return nil
	case <-ctx.Done():
		if granted := p.leave(address, w); granted {
			return nil
		}
		return dfs.Errorf(dfs.Unavailable, "the client disconnected while it waited for one of %d %s to finish: %w", p.count, p.what, context.Cause(ctx))
	case <-timer.C:
		if granted := p.leave(address, w); granted {
			return nil
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		return p.rejection(address)
	}
}

// enqueue queues a waiter for the address, and returns it. If a slot is available at once, it grants the slot and
// returns nil, nil. If the address has its share of the waiting places, it returns a rejection.
func (p *Slots) enqueue(address string) (*waiter, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	queued := len(p.queues[address])
	freePlaces := waitersPerSlot*p.count - p.waiting
	switch {
	case queued == 0 && p.fits(address): // a call must not overtake the waiters of its address
		p.grant(address)
		return nil, nil
	case queued >= share*freePlaces:
		return nil, p.rejection(address)
	}
	w := &waiter{granted: make(chan struct{})}
	p.queues[address] = append(p.queues[address], w)
	p.waiting++
	return w, nil
}

// leave takes a waiter out of its queue. It returns true if the waiter is no longer queued, because Give has
// granted it a slot in the meantime.
func (p *Slots) leave(address string, w *waiter) (granted bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, other := range p.queues[address] {
		if other == w {
			p.remove(address, i)
			return false
		}
	}
	return true
}

// remove takes the waiter with the index out of a queue; p.mu is held.
func (p *Slots) remove(address string, index int) {
	queue := p.queues[address]
	if len(queue) == 1 {
		delete(p.queues, address)
	} else {
		copy(queue[index:], queue[index+1:])
		queue[len(queue)-1] = nil
		p.queues[address] = queue[:len(queue)-1]
	}
	p.waiting--
}

// Give gives back a slot that the address has taken, and grants slots to waiters while any fits.
func (p *Slots) Give(address string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.taken--
	p.held[address]--
	if p.held[address] <= 0 && len(p.held) > remembered {
		delete(p.held, address)
	}
	for p.waiting > 0 {
		next, found := "", false // the waiting address that holds the fewest slots
		for candidate := range p.queues {
			if !found || p.held[candidate] < p.held[next] {
				next, found = candidate, true
			}
		}
		if !p.fits(next) { // then no other address fits either, since each holds at least as many
			return
		}
		p.grant(next)
		close(p.queues[next][0].granted)
		p.remove(next, 0)
	}
}

// fits tells whether the address may take one more; p.mu is held.
func (p *Slots) fits(address string) bool { return p.held[address] < share*(p.count-p.taken) }

func (p *Slots) grant(address string) {
	p.taken++
	p.held[address]++
}

// rejection counts a rejection and says why; p.mu is held.
func (p *Slots) rejection(address string) error {
	p.refused++
	if held := p.held[address]; held > 0 && p.taken < p.count {
		return dfs.Errorf(dfs.OverLimit, "%d of %d %s are being served, %d of them for your address, which is its share; try again", p.taken, p.count, p.what, held)
	}
	return dfs.Errorf(dfs.OverLimit, "%d %s are being served, which is the limit; try again", p.taken, p.what)
}

// Taken returns how many slots are taken.
func (p *Slots) Taken() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.taken
}

// Refused returns how many calls were refused so far.
func (p *Slots) Refused() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.refused
}
