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

type busyness interface{ SetBusy(busy bool) }

// reportBusy keeps Config.Busy informed until stop is called. Its last report is that the mount is idle.
func reportBusy(to busyness, handles *registry[handle]) (stop func()) {
	if to == nil {
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	var reporting sync.WaitGroup
	reporting.Go(func() { watchUse(ctx, to, handles) })
	return func() {
		cancel()
		reporting.Wait()
	}
}

// watchUse polls the handles, and reports each change between busy and idle. Uses from before its start do not count,
// so that stopping the service unit of a replaced mount does not wait for busyAfterUse.
func watchUse(ctx context.Context, to busyness, handles *registry[handle]) {
	writable := func(h *handle) bool { return h.Writable }
	earlierUses, _ := handles.usage(writable)
	var lastUse time.Time
	wasBusy := false
	for {
		uses, writing := handles.usage(writable)
		if writing || uses != earlierUses {
			lastUse = time.Now()
		}
		busy := time.Since(lastUse) < busyAfterUse
		if busy != wasBusy {
			to.SetBusy(busy)
		}
		earlierUses, wasBusy = uses, busy
		if dfs.Sleep(ctx, busyPoll) != nil {
			break
		}
	}
	if wasBusy {
		to.SetBusy(false)
	}
}
