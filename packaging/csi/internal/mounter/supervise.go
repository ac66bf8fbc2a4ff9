//go:build linux

package mounter

import (
	"context"
	"time"

	"github.com/dfs-go/dfs-go/packaging/csi/internal/plugin"
)

const (
	firstPause   = 100 * time.Millisecond
	longestPause = 5 * time.Second // between two attempts to mount again
	steady       = time.Minute     // a mount that has lasted so long is not in a loop of crashes
	fencePoll    = 2 * time.Second
)

// adopt registers a volume, and starts a goroutine that keeps it mounted. The goroutine ends when v.stopSupervising is
// called, or when the mount is fenced or has been released (see doc.go).
func (m *mounter) adopt(v *volume) {
	if v.stopSupervising != nil { // end the previous goroutine
		v.stopSupervising()
	}
	ctx, cancel := context.WithCancel(m.life)
	v.stopSupervising = cancel
	m.mu.Lock()
	defer m.mu.Unlock()
	m.volumes[v.Staging] = v
	m.running.Go(func() { m.supervise(ctx, v) })
}

// supervise is the goroutine of adopt. It mounts the volume again whenever its process ends, with a growing pause,
// and releases the volume when it is idle.
func (m *mounter) supervise(ctx context.Context, v *volume) {
	pause := firstPause
	lastFailure := "" // a failure that repeats is logged only once
	for {
		_, unlock, err := m.lock(ctx, v.Staging)
		if err != nil { // ctx has ended
			return
		}
		idle := v.idle()
		if idle {
			err = v.release(ctx)
		} else {
			err = v.mount(ctx)
		}
		p, fenced := v.process, v.Fenced // read under the lock
		unlock()
		released := idle && err == nil
		if fenced || released {
			return
		}
		if err == nil {
			lastFailure = ""
			m.watch(ctx, p, v)
			if time.Since(p.started) > steady {
				pause = firstPause
			}
		} else if failure := plugin.Status(err).Message(); failure != lastFailure {
			lastFailure = failure
			v.log.Warn("the volume cannot be mounted again, or released, yet", "error", failure)
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
		pause = min(2*pause, longestPause)
	}
}

// watch returns when the process has ended, the mount is fenced or idle, or ctx has ended.
func (m *mounter) watch(ctx context.Context, p *process, v *volume) {
	polls := time.Tick(fencePoll)
	for {
		select {
		case <-p.ended:
			return
		case <-ctx.Done():
			return
		case <-polls:
			if m.fencedOrIdle(ctx, v) {
				return
			}
		}
	}
}

// fencedOrIdle checks the volume under the lock of its staging path, because the check keeps the mount busy, and an
// unmount at the same time would fail.
func (m *mounter) fencedOrIdle(ctx context.Context, v *volume) bool {
	_, unlock, err := m.lock(ctx, v.Staging)
	if err != nil {
		return false
	}
	defer unlock()
	return v.fenced() || v.idle()
}
