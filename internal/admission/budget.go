package admission

import (
	"context"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	// free is how many bytes a request may use without taking them from the budget. The limits on slots and
	// connections bound their sum.
	free = 4 << 10 // bytes
	// step is the unit in which an account takes bytes from the budget, so that small amounts seldom need the lock.
	step = 16 << 10 // bytes
	// budgetTimeout is how long a call waits for others to give bytes back.
	budgetTimeout = 2 * time.Second
	// strictness divides what a request may hold when its address has more than its share.
	strictness = 8
)

// Budget bounds the bytes that all requests of a process hold: bodies, what they are decoded into, and responses
// that the client has not read yet. It is safe for concurrent use.
//
// The less is free, the less one request may hold: at most 2*f*f/size, where f is what stays free afterwards. So a
// request gets half of an idle budget at most, and an eighth if a quarter stays free. A large request thus never
// takes the last bytes from many small ones. If an address has more than its share, its requests must be smaller
// still.
type Budget struct {
	size int64

	mu      sync.Mutex
	taken   int64            // guarded by mu
	held    map[string]int64 // by address; guarded by mu
	freed   chan struct{}    // closed when bytes are given back; nil when nobody waits; guarded by mu
	high    bool             // over an eighth was taken since the last signal on eased; guarded by mu
	refused uint64           // guarded by mu

	eased chan struct{} // tells Relieve that a burst is over
}

// NewBudget makes a budget of size bytes.
func NewBudget(size int64) *Budget {
	return &Budget{size: size, held: make(map[string]int64), eased: make(chan struct{}, 1)}
}

// Account is what one call holds of a budget. It is not safe for concurrent use. The
// first 4 KiB cost nothing.
type Account struct {
	budget  *Budget
	address string
	used    int64 // by the call
	held    int64 // of the budget: at least used without what is free
}

// Open opens an account for a call from the address. Whoever has it calls Close.
func (b *Budget) Open(address string) Account { return Account{budget: b, address: address} }

// Take takes bytes. It waits up to two seconds for them, and fails with dfs.OverLimit
// when they cannot be had. The account holds what it has until Close all the same.
func (a *Account) Take(ctx context.Context, bytes int64) error {
	return a.take(ctx, bytes, budgetTimeout)
}

// TryTake takes bytes without waiting.
func (a *Account) TryTake(bytes int64) error { return a.take(context.Background(), bytes, 0) }

func (a *Account) take(ctx context.Context, bytes int64, timeout time.Duration) error {
	missing := a.used + bytes - free - a.held
	if missing > 0 {
		missing = (missing + step - 1) / step * step
		if err := a.budget.take(ctx, a, missing, timeout); err != nil {
			return err
		}
		a.held += missing
	}
	a.used += bytes
	return nil
}

// Owe takes bytes even if the budget is exhausted. It is for the response to work that is done already. Other
// requests get that much less.
func (a *Account) Owe(bytes int64) {
	a.used += bytes
	if missing := a.used - free - a.held; missing > 0 {
		missing = (missing + step - 1) / step * step
		a.budget.owe(a.address, missing)
		a.held += missing
	}
}

// Give gives bytes back that are held no longer.
func (a *Account) Give(bytes int64) {
	a.used = max(0, a.used-bytes)
	spare := (a.held - max(0, a.used-free)) / step * step
	if spare > 0 {
		a.held -= spare
		a.budget.give(a.address, spare)
	}
}

// Used returns the bytes that the call holds.
func (a *Account) Used() int64 { return a.used }

// Close gives everything back.
func (a *Account) Close() {
	if a.held > 0 {
		a.budget.give(a.address, a.held)
	}
	a.used, a.held = 0, 0
}

// take waits for bytes. What can never be had is refused at once.
func (b *Budget) take(ctx context.Context, a *Account, bytes int64, timeout time.Duration) error {
	freed, err := b.tryTake(a, bytes, timeout > 0)
	if freed == nil {
		return err
	}
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	for {
		select {
		case <-freed:
		case <-ctx.Done():
			return dfs.Errorf(dfs.Unavailable, "the client disconnected while it waited for memory: %w", context.Cause(ctx))
		case <-timer.C:
			_, err := b.tryTake(a, bytes, false)
			return err
		}
		if freed, err = b.tryTake(a, bytes, true); freed == nil {
			return err
		}
	}
}

// tryTake takes bytes and returns nil, nil if they fit. If they may fit later and wait is set, it returns a channel
// that is closed when bytes are given back. Otherwise it returns the rejection.
func (b *Budget) tryTake(a *Account, bytes int64, wait bool) (freed <-chan struct{}, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	total := a.held + bytes
	switch {
	case b.fits(a.address, total, bytes):
		b.taken += bytes
		b.held[a.address] += bytes
		b.high = b.high || b.taken > b.size/8
		return nil, nil
	case !b.possible(total):
		b.refused++
		return nil, dfs.Errorf(dfs.OverLimit, "the request needs more than %d bytes of memory, the most that one request may use of the budget of %d bytes; ask for less, or raise the setting memory", a.held, b.size)
	case wait:
		if b.freed == nil {
			b.freed = make(chan struct{})
		}
		return b.freed, nil
	}
	b.refused++
	return nil, dfs.Errorf(dfs.OverLimit, "requests are using %d of the %d bytes of the memory budget; try again", b.taken, b.size)
}

// fits tells whether a request may take so many more bytes now. Total is what it would then hold. b.mu is held.
func (b *Budget) fits(address string, total, bytes int64) bool {
	left := b.size - b.taken - bytes
	if left < 0 {
		return false
	}
	allowed := b.allowed(left)
	if b.held[address]+bytes > share*left {
		allowed /= strictness
	}
	return float64(total) <= allowed
}

// allowed is how much a call may hold when so much is left.
func (b *Budget) allowed(left int64) float64 {
	return 2 * float64(left) * float64(left) / float64(b.size)
}

// possible tells whether a call could have so much if there were no other.
func (b *Budget) possible(total int64) bool {
	return total <= b.size && float64(total) <= b.allowed(b.size-total)
}

func (b *Budget) owe(address string, bytes int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.taken += bytes
	b.held[address] += bytes
	b.high = b.high || b.taken > b.size/8
}

func (b *Budget) give(address string, bytes int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.taken -= bytes
	if b.held[address] -= bytes; b.held[address] <= 0 {
		delete(b.held, address)
	}
	if b.freed != nil {
		close(b.freed)
		b.freed = nil
	}
	if b.high && b.taken < b.size/64 {
		b.high = false
		select {
		case b.eased <- struct{}{}:
		default: // one is under way
		}
	}
}

// Taken returns the bytes that are taken.
func (b *Budget) Taken() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.taken
}

// Size returns the bytes that there are.
func (b *Budget) Size() int64 { return b.size }

// Refused returns how often bytes were refused so far.
func (b *Budget) Refused() uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.refused
}
