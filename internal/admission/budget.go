package admission

import (
	"context"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	// exempt is how many bytes a request may use without taking them from the budget. The limits on slots and
	// connections bound the sum of these bytes.
	exempt = 4 << 10 // bytes
	// step is the unit in which an account takes bytes from the budget, so that small amounts seldom need the lock.
	step = 16 << 10 // bytes
	// budgetTimeout is how long a call waits for others to give bytes back.
	budgetTimeout = 2 * time.Second
	// strictness is the factor by which a request must be smaller when its address holds more than its share.
	strictness = 8
)

// Budget bounds the bytes that all requests of a process hold: bodies, what they are decoded into, and responses
// that the client has not read yet. It is safe for concurrent use.
//
// So that a large request never takes the last bytes from many small ones, the limit for one request shrinks with
// the free bytes. A request may hold at most 2*left*left/size, where left is what stays free after it has taken its
// bytes. That is half of an idle budget, and an eighth of the budget if a quarter stays free. If the address of the
// request holds more than its share, the limit is divided by strictness.
type Budget struct {
	size int64

	mu      sync.Mutex
	taken   int64            // guarded by mu
	held    map[string]int64 // by address; guarded by mu
	freed   chan struct{}    // closed when bytes are given back; nil when nobody waits; guarded by mu
	high    bool             // a burst is under way: set above size/8, cleared below size/64; guarded by mu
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
	used    int64 // the bytes that the call uses
	held    int64 // the bytes that are taken from the budget: used less exempt, rounded up to a multiple of step
}

// Open opens an account for a call from the address. The caller must Close it.
func (b *Budget) Open(address string) Account { return Account{budget: b, address: address} }

// Take adds bytes to the account. It waits up to two seconds for the budget to have them, and otherwise fails with
// dfs.OverLimit. After a failure, the account still holds its earlier bytes until Close.
func (a *Account) Take(ctx context.Context, bytes int64) error {
	return a.take(ctx, bytes, budgetTimeout)
}

// TryTake takes bytes without waiting.
func (a *Account) TryTake(bytes int64) error { return a.take(context.Background(), bytes, 0) }

func (a *Account) take(ctx context.Context, bytes int64, timeout time.Duration) error {
	missing := a.used + bytes - exempt - a.held
	if missing > 0 {
		missing = roundUpToStep(missing)
		if err := a.budget.take(ctx, a, missing, timeout); err != nil {
			return err
		}
		a.held += missing
	}
	a.used += bytes
	return nil
}

func roundUpToStep(bytes int64) int64 { return (bytes + step - 1) / step * step }

// Owe takes bytes even if the budget is exhausted. It is for the response to work that is done already. Other
// requests get that much less.
func (a *Account) Owe(bytes int64) {
	a.used += bytes
	if missing := a.used - exempt - a.held; missing > 0 {
		missing = roundUpToStep(missing)
		a.budget.owe(a.address, missing)
		a.held += missing
	}
}

// Give gives back bytes that the call no longer uses.
func (a *Account) Give(bytes int64) {
	a.used = max(0, a.used-bytes)
	needed := max(0, a.used-exempt)
	spare := (a.held - needed) / step * step // rounded down to whole steps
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

// The values of the argument wait of tryTake.
const mayWait, lastTry = true, false

// take takes bytes for an account, and waits up to timeout for them. It refuses at once an amount that would not
// even fit into an idle budget.
func (b *Budget) take(ctx context.Context, a *Account, bytes int64, timeout time.Duration) error {
	freed, err := b.tryTake(a, bytes, timeout > 0)
	if freed == nil { // taken or rejected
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
			_, err := b.tryTake(a, bytes, lastTry)
			return err
		}
		freed, err = b.tryTake(a, bytes, mayWait)
		if freed == nil {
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
		b.noteBurst()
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

// fits tells whether a request may take bytes more now, after which it would hold total bytes. b.mu is held.
func (b *Budget) fits(address string, total, bytes int64) bool {
	left := b.size - b.taken - bytes
	if left < 0 {
		return false
	}
	allowed := b.allowed(left)
	if b.held[address]+bytes > share*left { // the address would hold more than its share
		allowed /= strictness
	}
	return float64(total) <= allowed
}

// allowed returns the most bytes that one request may hold if left bytes stay free; see Budget.
func (b *Budget) allowed(left int64) float64 {
	return 2 * float64(left) * float64(left) / float64(b.size)
}

// possible tells whether a request could hold total bytes if it had the budget to itself.
func (b *Budget) possible(total int64) bool {
	return total <= b.size && float64(total) <= b.allowed(b.size-total)
}

func (b *Budget) owe(address string, bytes int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.taken += bytes
	b.held[address] += bytes
	b.noteBurst()
}

// noteBurst sets high if over an eighth of the budget is taken. b.mu is held.
func (b *Budget) noteBurst() {
	if b.taken > b.size/8 {
		b.high = true
	}
}

// give returns bytes to the budget, wakes the requests that wait, and signals the end of a burst.
func (b *Budget) give(address string, bytes int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.taken -= bytes
	b.held[address] -= bytes
	if b.held[address] <= 0 {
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
		default: // a signal is pending already
		}
	}
}

// Taken returns the bytes that are taken.
func (b *Budget) Taken() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.taken
}

// Size returns the size of the budget in bytes.
func (b *Budget) Size() int64 { return b.size }

// Refused returns how often bytes were refused so far.
func (b *Budget) Refused() uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.refused
}
