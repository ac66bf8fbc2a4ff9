package leader

import (
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
)

// tallyFactor limits the cost of counting: a result is reused for so many times as long as the count took.
const tallyFactor = 200

// DedupTally tells what compression and dedup save in the whole cluster. The zero value is ready.
type DedupTally struct {
	mu    sync.Mutex
	saved fsm.Savings
	until time.Time
}

// Savings returns what compression and dedup save. It reuses a recent count; see tallyFactor.
func (t *DedupTally) Savings(state dedupReader) fsm.Savings {
	t.mu.Lock()
	defer t.mu.Unlock()
	if began := time.Now(); !began.Before(t.until) {
		t.saved = state.Freeze().Savings()
		t.until = time.Now().Add(tallyFactor * time.Since(began))
	}
	return t.saved
}
