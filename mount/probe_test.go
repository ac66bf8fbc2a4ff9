//go:build linux

package mount

import (
	"context"
	"math"
	"sync/atomic"
)

// Probe looks at the delegation of a mount.
type Probe struct{ delegator atomic.Value }

// SetProbe attaches one.
func (c *Config) SetProbe(p *Probe) { c.probe = &p.delegator }

func (p *Probe) look(see func(*delegation)) {
	d := p.delegator.Load().(*delegator)
	d.mu.Lock()
	defer d.mu.Unlock()
	if g := d.usable(); g != nil {
		see(g)
	}
}

// Covers tells whether the mount relies on a delegation for a path of the cluster.
func (p *Probe) Covers(path string, write bool) (covers bool) {
	p.look(func(g *delegation) { covers = within(path, g.top) && (g.write || !write) })
	return covers
}

// Queued tells whether an inode has an operation in the queue.
func (p *Probe) Queued(inode uint64) (queued bool) {
	p.look(func(g *delegation) { queued = g.concerning(inode) > 0 })
	return queued
}

// Token returns that of the delegation.
func (p *Probe) Token() uint64 {
	d := p.delegator.Load().(*delegator)
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.held.Token
}

// Closing returns how many closes have returned before their commits, which have not ended yet.
func (p *Probe) Closing() int {
	d := p.delegator.Load().(*delegator)
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.held == nil {
		return 0
	}
	return len(d.held.closing)
}

// FenceCloses has the cluster refuse those commits, as after a revocation that the mount has not heard of.
func (p *Probe) FenceCloses() {
	d := p.delegator.Load().(*delegator)
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, late := range d.held.closing {
		late.token = math.MaxInt64
	}
}

// Session returns the one that the mount names in its requests.
func (p *Probe) Session() uint64 {
	d := p.delegator.Load().(*delegator)
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.acting
}

// RenewSession does so now, and returns the token that the mount has then.
func (p *Probe) RenewSession(ctx context.Context) uint64 {
	return p.delegator.Load().(*delegator).fs.session.renew(ctx)
}
