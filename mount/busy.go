//go:build linux

package mount

import (
	"context"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	// busyAfterUse spans the moments in which a copy of many files has none open.
	busyAfterUse = 5 * time.Second
	busyPoll     = 250 * time.Millisecond
)

// reportBusy keeps Config.Busy informed until stop is called. Its last report is that the mount is idle.
func (fs *fileSystem) reportBusy() (stop func()) {
	if fs.config.Busy == nil {
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	var reporting sync.WaitGroup
	reporting.Go(func() { fs.watchUse(ctx) })
	return func() {
		cancel()
		reporting.Wait()
	}
}

// watchUse looks at once, since the stop of a unit does not wait five seconds for a mount that was replaced.
func (fs *fileSystem) watchUse(ctx context.Context) {
	writable := func(h *handle) bool { return h.writable }
	earlierUses, _ := fs.handles.usage(writable)
	var lastUse time.Time
	wasBusy := false
	for {
		uses, writing := fs.handles.usage(writable)
		if writing || uses != earlierUses {
			lastUse = time.Now()
		}
		busy := time.Since(lastUse) < busyAfterUse
		if busy != wasBusy {
			fs.config.Busy.SetBusy(busy)
		}
		earlierUses, wasBusy = uses, busy
		if dfs.Sleep(ctx, busyPoll) != nil {
			break
		}
	}
	if wasBusy {
		fs.config.Busy.SetBusy(false)
	}
}
