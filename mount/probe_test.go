//go:build linux

package mount

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/dfs-go/dfs-go/mount/internal/delegation"
	"github.com/dfs-go/dfs-go/mount/internal/inodes"
)

// Probe looks at the delegation of a mount.
type Probe struct{ fs atomic.Value }

// SetProbe attaches one.
func (c *Config) SetProbe(p *Probe) { c.probe = &p.fs }

func (p *Probe) status() delegation.Status {
	return p.fs.Load().(*fileSystem).cluster.Status()
}

// Covers tells whether the mount relies on a delegation for a path of the cluster.
func (p *Probe) Covers(path string, write bool) bool { return p.status().Covers(path, write) }

// Queued tells whether an inode has an operation in the queue.
func (p *Probe) Queued(inode uint64) bool {
	status := p.status()
	return status.Usable && slices.ContainsFunc(status.Queue, func(o inodes.Operation) bool { return o.At.Inode == inode })
}

// PinIsIdle tells whether the next UnpinIdle ends the pin of an inode.
func (p *Probe) PinIsIdle(inode uint64) bool {
	s := p.fs.Load().(*fileSystem).session
	s.mu.Lock()
	defer s.mu.Unlock()
	held := s.pins[inode]
	return held != nil && held.users == 0 && held.unpinning == nil && time.Since(held.idle) >= pinLinger
}

// UnpinIdle does what a round of the background tasks does.
func (p *Probe) UnpinIdle() {
	fs := p.fs.Load().(*fileSystem)
	fs.session.unpinIdle(fs.ctx)
}

// OpenFiles returns how many files are open, or being opened.
func (p *Probe) OpenFiles() int { return len(p.fs.Load().(*fileSystem).nodes.OpenNodes()) }

// Token returns that of the delegation.
func (p *Probe) Token() uint64 { return p.status().Token }

// Closing returns how many closes have returned before their commits, which have not ended yet.
func (p *Probe) Closing() int { return p.status().Closing }

// Session returns the one that the mount names in its requests.
func (p *Probe) Session() uint64 { return p.status().Session }

// RenewSession does so now, and returns the token that the mount has then.
func (p *Probe) RenewSession(ctx context.Context) uint64 {
	return p.fs.Load().(*fileSystem).session.Renew(ctx)
}

// Unanswered returns the kernel's count of requests, as the barrier of an older kernel reads it.
func (p *Probe) Unanswered() (int64, error) {
	fs := p.fs.Load().(*fileSystem)
	var b barrier
	if b.open(fs.mounted, fs.log); b.connection == nil {
		return 0, errors.ErrUnsupported
	}
	defer b.close()
	return b.unanswered()
}
