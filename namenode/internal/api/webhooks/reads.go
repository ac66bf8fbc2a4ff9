package webhooks

import (
	"context"

	"github.com/dfs-go/dfs-go/fsm"
)

const (
	queuedReads   = 1024
	readsPerEntry = 32 // in one log entry; each read takes 32 KiB at most
)

// RecordRead queues an event for a read, if anybody would receive it. It blocks only while the queue is full. A read
// is served before its event is in the log, so a leader that fails loses the last events.
func (w *Webhooks) RecordRead(ctx context.Context, read *fsm.ObjectRead) {
	if !w.Machine.WantsRead(read, w.listeners.allReaders) {
		return
	}
	select {
	case w.reads <- read:
	case <-ctx.Done():
	}
}

// announceReads puts the queued reads into the log, in batches, until ctx ends.
func (w *Webhooks) announceReads(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case first := <-w.reads:
			reads := []fsm.ObjectRead{*first}
			for len(w.reads) > 0 && len(reads) < readsPerEntry {
				reads = append(reads, *<-w.reads)
			}
			_, err := w.State.Propose(ctx, &fsm.AnnounceReads{Reads: reads}, fsm.RequestInfo{})
			if err != nil && ctx.Err() == nil {
				w.Logger.Warn("the events of some reads may be lost", "reads", len(reads), "error", err)
			}
		}
	}
}
