//go:build linux

package mount

import (
	"context"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/dfs-go/dfs-go/internal/testhook"
)

// serveDriver is the rest of Serve when a test takes the kernel's place.
func (fs *fileSystem) serveDriver(driver testhook.Kernel) error {
	fs.kernel = new(fuse.Server) // answers every notification with ENOSYS
	fs.background()
	driver(fs.handler())
	return fs.end(fs.finish)
}

// leaseClock returns the clock by which delegations run out. The kernel's does not follow virtual time.
func leaseClock(ctx context.Context) func() time.Duration {
	if testhook.KernelFrom(ctx) == nil {
		return bootTime
	}
	boot := time.Now().Add(-bootTime())
	return func() time.Duration { return time.Since(boot) }
}
