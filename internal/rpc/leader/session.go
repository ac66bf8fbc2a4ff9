package leader

import (
	"sync"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// ownSession is the session that all calls of a Caller name.
type ownSession struct {
	mu     sync.Mutex
	named  dfs.Session
	fenced chan struct{} // of an exclusive one; nil once it is closed
}

// SetSession has all later tries name a session. An exclusive one stays for good, and fenced is closed when a
// NameNode first refuses a change because it has ended. After that one, SetSession does nothing and ok is false.
func (c *Caller) SetSession(session dfs.Session) (fenced <-chan struct{}, ok bool) {
	s := &c.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.named.Exclusive {
		return nil, false
	}
	s.named = session
	if session.Exclusive {
		s.fenced = make(chan struct{})
	}
	return s.fenced, true
}

// PinsOpenFiles has all later tries send protocol.HeaderPins.
func (c *Caller) PinsOpenFiles() { c.pins.Store(true) }

// Session returns what SetSession has set.
func (c *Caller) Session() dfs.Session {
	c.session.mu.Lock()
	defer c.session.mu.Unlock()
	return c.session.named
}

func (s *ownSession) noteFenced() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.fenced != nil {
		close(s.fenced)
		s.fenced = nil
	}
}
