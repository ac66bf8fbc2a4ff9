package wal

import (
	"context"

	"github.com/hashicorp/raft"
)

// pendingSync is the fdatasync of the journal's last record, which runs in the
// background or has failed. There is at most one.
type pendingSync struct {
	first uint64        // index of the record's first entry
	count int           // of its entries
	done  chan struct{} // closed at its end, after the Guard has reported a failure
	err   error         // set before done is closed
}

// StartLogs is like StoreLogs, but may return while the entries are still being synced. They can be read at once,
// but a power cut can lose them until AwaitDurable returns. Every other change of the log waits for the sync.
func (l *Log) StartLogs(entries []*raft.Log) error {
	if len(entries) == 0 {
		return nil
	}
	l.changes.Lock()
	pending, err := l.writeLogs(entries)
	if pending == nil { // the write has failed, or needs no sync
		l.changes.Unlock()
		return err
	}
	// The goroutine takes over the lock, so that no change begins before the sync has ended.
	go func() {
		defer l.changes.Unlock()
		l.finishSync(pending)
	}()
	return nil
}

// writeLogs writes entries to the journal, and returns the sync that they still need. It returns nil after an
// error, or if they went to the store behind and are durable already. The caller holds l.changes.
func (l *Log) writeLogs(entries []*raft.Log) (*pendingSync, error) {
	if !l.fitJournal(entries) {
		return nil, l.storeBehind(entries)
	}
	if err := l.makeRoom(entries); err != nil {
		return nil, err
	}
	if err := l.file.writeRecord(entries); err != nil {
		return nil, err
	}
	pending := &pendingSync{first: entries[0].Index, count: len(entries), done: make(chan struct{})}
	l.publish(entries, pending)
	return pending, nil
}

// finishSync syncs the last record, and wakes the callers of AwaitDurable. After a failure l.unsynced stays set for
// ever, so that the record's entries never count as durable. The caller holds l.changes.
func (l *Log) finishSync(pending *pendingSync) {
	defer close(pending.done)
	pending.err = l.guard("log entries", l.file.syncRecord)
	if pending.err != nil {
		// No record may follow an unsynced one, even if the guard has failed without trying the sync.
		_ = l.file.giveUp(pending.err)
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unsynced = nil
}

// AwaitDurable returns nil once the entries up to index, as far as the log has them
// now, are durable. It returns an error if they never will be, or when ctx ends.
func (l *Log) AwaitDurable(ctx context.Context, index uint64) error {
	l.mu.RLock()
	pending := l.unsynced
	l.mu.RUnlock()
	if pending == nil || index < pending.first {
		return nil
	}
	select {
	case <-pending.done:
		return pending.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// durablePending returns the pending entries that are durable in the journal. Only
// these may be carried: Open refuses a store that reaches further than its journal.
func (l *Log) durablePending() []*raft.Log {
	l.mu.RLock()
	defer l.mu.RUnlock()
	count := len(l.pending)
	if l.unsynced != nil {
		count -= l.unsynced.count
	}
	return l.pending[:count:count]
}
