package wal

import (
	"errors"
	"slices"
	"time"
)

// run is the mover: the goroutine that copies ("carries") pending entries from the journal to l.base, the store
// behind. After an append it waits for settings.interval, or until enough bytes have accumulated. See doc.go.
func (l *Log) run() {
	defer close(l.ended)
	for {
		select {
		case <-l.wake: // entries are pending
		case <-l.stop:
			return
		}
		timer := time.NewTimer(l.settings.interval)
		select {
		case <-timer.C:
		case <-l.hurry: // enough bytes are pending
		case <-l.stop:
			timer.Stop()
			return
		}
		timer.Stop()
		if err := l.checkpoint(); err != nil {
			// The guard has reported the failure. Try again, since a full disk may have space later.
			signal(l.wake)
		}
	}
}

// checkpoint is one round of the mover: it carries the pending entries, and then empties the journal if that is due.
// Either step may have to wait for an append, so each gets its own call of l.guard, and with it its own timeout.
func (l *Log) checkpoint() error {
	if err := l.guard("checkpointing log entries", l.carry); err != nil {
		return err
	}
	return l.guard("emptying the journal of the log", l.emptyIfDue)
}

// emptyIfDue empties the journal if the log is idle (nothing is pending), or if the journal is half full.
func (l *Log) emptyIfDue() error {
	l.changes.Lock()
	defer l.changes.Unlock()
	idle := l.Pending() == 0
	halfFull := l.file.used() >= l.file.capacity()/2
	if idle || halfFull {
		return l.drain(l.last)
	}
	return nil
}

// carry copies the pending entries that are synced to the store behind, and then drops them from memory.
func (l *Log) carry() error {
	l.carrying.Lock()
	defer l.carrying.Unlock()
	batch := l.durablePending()
	if len(batch) == 0 {
		return nil
	}
	if err := l.writeBase(func() error { return l.base.StoreLogs(batch) }); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pending = slices.Clone(l.pending[len(batch):]) // a mere reslice would keep the carried entries in memory
	l.bytes -= payloadSize(batch)
	return nil
}

var errBehind = errors.New("the log behind the journal is not written to after a failure")

// writeBase runs a change of base, unless an earlier change has failed. A failure is final, because after a failed
// fsync a successful write does not prove that entries are durable, and so the journal must never be emptied again.
// Only a full disk may be retried. The caller holds l.carrying.
func (l *Log) writeBase(change func() error) error {
	if l.failed != nil {
		return l.failed
	}
	err := change()
	if err != nil && !isFull(err) {
		l.failed = errors.Join(errBehind, err)
	}
	return err
}

// drain carries all pending entries and empties the journal. limit is the last index that the store behind may hold
// from now on without a record in the journal; Open checks it. The caller holds l.changes.
func (l *Log) drain(limit uint64) error {
	if err := l.carry(); err != nil {
		return err
	}
	if !l.file.touched && l.file.head.limit == limit { // empty already, with this limit
		return nil
	}
	return l.file.reset(limit)
}

// Close carries all pending entries and closes the journal. The store behind stays open, and may be used without
// a journal from then on. Only the first call of Close or Stop does anything.
func (l *Log) Close() error {
	return l.end(func() error { return l.drain(noLimit) })
}

// Stop closes the journal without carrying anything, for use after a failure. The next Open carries its entries.
func (l *Log) Stop() error { return l.end(func() error { return nil }) }

// end stops the mover, runs finish and closes the file. Later calls return the result of the first.
func (l *Log) end(finish func() error) error {
	l.closeOnce.Do(func() {
		close(l.stop)
		<-l.ended
		l.changes.Lock() // a background sync may still use the file
		defer l.changes.Unlock()
		finishErr := finish()
		l.closeErr = errors.Join(finishErr, l.file.storage.Close())
	})
	return l.closeErr
}
