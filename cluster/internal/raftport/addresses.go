package raftport

import (
	"sync"
	"time"
)

const (
	maxRemembered   = 512 // addresses of which something is remembered
	refusalLogEvery = time.Minute
	speaksFirstFor  = 10 * time.Second // that a node of before is greeted as such without another try
)

// addresses is what a port remembers of those that it has dialled.
type addresses struct {
	mu      sync.Mutex
	refused map[string]refusal
	first   map[string]time.Time // when one was found to speak version 1 only
}

type refusal struct {
	message string
	logged  time.Time
}

func newAddresses() *addresses {
	return &addresses{refused: make(map[string]refusal), first: make(map[string]time.Time)}
}

// isNews tells whether the message of a refusal is to be logged.
func (a *addresses) isNews(addr, message string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	last := a.refused[addr]
	if last.message == message && time.Since(last.logged) < refusalLogEvery {
		return false
	}
	if len(a.refused) > maxRemembered {
		clear(a.refused)
	}
	a.refused[addr] = refusal{message: message, logged: time.Now()}
	return true
}

func (a *addresses) speaksFirst(addr string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	found, ok := a.first[addr]
	return ok && time.Since(found) < speaksFirstFor
}

func (a *addresses) noteFirst(addr string, is bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	found, ok := a.first[addr]
	switch {
	case !is:
		delete(a.first, addr)
	case !ok || time.Since(found) >= speaksFirstFor:
		if len(a.first) > maxRemembered {
			clear(a.first)
		}
		a.first[addr] = time.Now()
	}
}
