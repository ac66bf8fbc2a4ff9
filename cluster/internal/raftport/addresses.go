package raftport

import (
	"sync"
	"time"
)

const (
	maxRemembered     = 512 // addresses of which something is remembered
	rejectionLogEvery = time.Minute
)

// addresses remembers the last logged rejection of each dialled address, so that repetitions are not logged.
type addresses struct {
	mu      sync.Mutex
	refused map[string]rejection
}

type rejection struct {
	message string
	logged  time.Time
}

func newAddresses() *addresses {
	return &addresses{refused: make(map[string]rejection)}
}

// isNews tells whether the message of a rejection is to be logged.
func (a *addresses) isNews(addr, message string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	last := a.refused[addr]
	if last.message == message && time.Since(last.logged) < rejectionLogEvery {
		return false
	}
	if len(a.refused) > maxRemembered {
		clear(a.refused)
	}
	a.refused[addr] = rejection{message: message, logged: time.Now()}
	return true
}
