package transport

import (
	"sync"
	"time"
)

// pool keeps idle connections between requests. No goroutine watches them. Transport.connect checks that a
// connection is still open when it takes one, and a single timer closes those that have been idle for too long.
type pool struct {
	timeout time.Duration
	perHost int

	mu     sync.Mutex
	byHost map[string][]*conn // each slice in the order of conn.since, oldest first; guarded by mu
	timer  *time.Timer        // runs sweep; nil only while byHost is empty; guarded by mu
}

// take removes and returns the most recently used connection to an address, or nil if there is none. The server may
// have closed the connection meanwhile.
func (p *pool) take(address string) *conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	kept := p.byHost[address]
	if len(kept) == 0 {
		return nil
	}
	last := len(kept) - 1
	c := kept[last]
	kept[last] = nil
	p.byHost[address] = kept[:last]
	return c
}

// put adds a reusable connection to the pool, or closes it if the pool is full for its address.
func (p *pool) put(c *conn) {
	if !p.keep(c) {
		c.close()
	}
}

func (p *pool) keep(c *conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.byHost[c.address]) >= p.perHost {
		return false
	}
	if p.byHost == nil {
		p.byHost = make(map[string][]*conn)
	}
	if p.timer == nil {
		p.timer = time.AfterFunc(p.timeout, p.sweep)
	}
	c.since = time.Now()
	p.byHost[c.address] = append(p.byHost[c.address], c)
	return true
}

// sweep closes the connections that have been idle for too long.
func (p *pool) sweep() {
	for _, c := range p.expired(time.Now()) {
		c.close()
	}
}

// expired removes and returns the connections that have been idle for too long, and sets the timer for the next.
func (p *pool) expired(now time.Time) (old []*conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	next := p.timeout
	for address, kept := range p.byHost {
		stale := 0 // how many connections at the start of kept have expired
		for stale < len(kept) && now.Sub(kept[stale].since) >= p.timeout {
			stale++
		}
		old = append(old, kept[:stale]...)
		if stale == len(kept) {
			delete(p.byHost, address)
			continue
		}
		// Copy the rest, so that the old array does not keep the closed connections in memory.
		p.byHost[address] = append([]*conn(nil), kept[stale:]...)
		longestIdle := now.Sub(kept[stale].since)
		next = min(next, p.timeout-longestIdle)
	}
	if len(p.byHost) == 0 {
		p.timer = nil
		return old
	}
	p.timer.Reset(next)
	return old
}

func (p *pool) closeAll() {
	p.mu.Lock()
	all := p.byHost
	p.byHost = nil
	if p.timer != nil {
		p.timer.Stop()
		p.timer = nil
	}
	p.mu.Unlock()
	for _, kept := range all {
		for _, c := range kept {
			c.close()
		}
	}
}
