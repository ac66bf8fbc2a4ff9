package leader

import (
	"net/http"
	"sync"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// ownSession holds the two values that a mount's Caller sends with each request, so that the NameNodes can fence it:
// its session (a lease), and the generation of the namespace, which changes with a restore or a recovery.
type ownSession struct {
	mu         sync.Mutex
	named      dfs.Session   // the session that requests name; its Token is 0 for none
	bound      bool          // BindToGeneration has been called
	generation string        // "" until a leader has told it
	fenced     chan struct{} // see BindToGeneration; nil once it is closed
}

// BindToGeneration makes all later tries name the generation that a leader reports next. So after a restore or a
// recovery of the namespace, every call fails with dfs.Fenced. The returned channel is closed when the first call
// fails with dfs.Fenced, either for that reason or because an exclusive session has ended.
func (c *Caller) BindToGeneration() (fenced <-chan struct{}) {
	s := &c.session
	s.mu.Lock()
	defer s.mu.Unlock()
	s.bound = true
	if s.fenced == nil {
		s.fenced = make(chan struct{})
	}
	return s.fenced
}

// recordGeneration keeps the first generation that a leader reports after BindToGeneration.
func (s *ownSession) recordGeneration(text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.bound && s.generation == "" {
		s.generation = text
	}
}

func (s *ownSession) setHeaders(header http.Header) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.named.Token != 0 {
		header.Set(protocol.HeaderSession, s.named.String())
	}
	if s.generation != "" {
		header.Set(protocol.HeaderGeneration, s.generation)
	}
}

// SetSession has all later tries name a session. An exclusive session cannot be replaced: once one is set,
// SetSession does nothing and returns false.
func (c *Caller) SetSession(session dfs.Session) (ok bool) {
	s := &c.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.named.Exclusive {
		return false
	}
	s.named = session
	return true
}

// PinsOpenFiles has all later tries send protocol.HeaderPins.
func (c *Caller) PinsOpenFiles() { c.pins.Store(true) }

// recordFenced closes the channel that BindToGeneration has returned, if it is open.
func (s *ownSession) recordFenced() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.fenced != nil {
		close(s.fenced)
		s.fenced = nil
	}
}
