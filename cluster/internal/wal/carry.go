package wal

import (
	"errors"
	"math"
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
		if err := l.turn(); err != nil {
			// The guard has reported the failure. Try again, since a full disk may have space later.
			signal(l.wake)
		}
	}
}

// turn is one round of the mover: it carries the pending entries, and then tidies the journal. Each step has a
// call of l.guard, and so a timeout, to itself, since each may have to wait for an append.
func (l *Log) turn() error {
	if err := l.guard("checkpointing log entries", l.carry); err != nil {
		return err
	}
	return l.guard("emptying the journal of the log", l.tidy)
}

// tidy empties the journal when nothing has come since it was carried, or when it
// is half full.
func (l *Log) tidy() error {
	l.changes.Lock()
	defer l.changes.Unlock()
	if l.Pending() > 0 && l.file.used() < l.file.capacity()/2 {
		return nil
	}
	return l.settle(l.last)
}

// carry brings what is pending now to the store behind, where it is durable then.
func (l *Log) carry() error {
	l.carrying.Lock()
	defer l.carrying.Unlock()
	batch := l.durablePending()
	if len(batch) == 0 {
		return nil
	}
	if err := l.behind(func() error { return l.base.StoreLogs(batch) }); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pending = slices.Clone(l.pending[len(batch):]) // the old array would keep all of them
	l.bytes -= payload(batch)
	return nil
}

var errBehind = errors.New("the log behind the journal is not written to after a failure")

// behind runs a change of base, unless an earlier one has failed. After a failed fsync, a successful write does
// not prove that entries are durable, so the journal must not be emptied. A full disk does not count as a
// failure. The caller holds carrying.
func (l *Log) behind(change func() error) error {
	if l.failed != nil {
		return l.failed
	}
	err := change()
	if err != nil && !isFull(err) {
		l.failed = errors.Join(errBehind, err)
	}
	return err
}

// settle carries everything and empties the journal. limit is the last index that the store behind may hold from
// now on without the journal. The caller holds changes.
func (l *Log) settle(limit uint64) error {
	if err := l.carry(); err != nil {
		return err
	}
	if !l.file.touched && l.file.head.limit == limit { // empty already, with this limit
		return nil
	}
	return l.file.reset(limit)
}

// Close carries everything and closes the journal, not the store behind it, which
// may be used without a journal then. Only the first call of Close or Stop does
// anything.
func (l *Log) Close() error {
	return l.end(func() error { return l.settle(math.MaxUint64) })
}

// Stop closes the journal as it is, after a failure. What it holds is carried when
// it is opened again.
func (l *Log) Stop() error { return l.end(func() error { return nil }) }

// end stops the mover, runs finish and closes the file. Later calls return the result of the first.
func (l *Log) end(finish func() error) error {
	l.closing.Do(func() {
		close(l.stop)
		<-l.ended
		l.changes.Lock() // a background sync may still use the file
		defer l.changes.Unlock()
		l.closed = errors.Join(finish(), l.file.storage.Close())
	})
	return l.closed
}
