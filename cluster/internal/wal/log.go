package wal

import (
	"sync"

	"github.com/hashicorp/raft"
)

// Log is a raft.LogStore: a journal and the store behind it, as one log. All methods may be called concurrently.
// The Log keeps the entries that it is given, so the caller must not modify them afterwards.
type Log struct {
	base     raft.LogStore // the store behind
	guard    Guard         // runs background writes, and reports those that fail or hang
	settings settings

	// The locks are taken in this order, and each guards the fields of its group.
	changes changeLock // held for a whole change of the log, its background sync included
	file    *file      // the journal

	carrying sync.Mutex // held for a transaction of base
	failed   error      // the first failed write to base, after which no other is tried

	mu       sync.RWMutex
	pending  []*raft.Log  // consecutive entries that are in the journal and not yet in base
	bytes    int64        // of pending
	last     uint64       // index of the last entry; 0 in an empty log
	unsynced *pendingSync // the sync that the last entries of pending await; nil when all are durable

	wake  chan struct{} // tells the mover that entries are pending
	hurry chan struct{} // tells the mover that settings.batchBytes are pending, so that it waits no longer
	stop  chan struct{} // closed to stop the mover
	ended chan struct{} // closed when the mover has returned

	closeOnce sync.Once
	closeErr  error // the result of the first Close or Stop
}

// changeLock is a mutex made of a channel with one token. It is held during an fsync,
// which a test may slow down, and a wait for a sync.Mutex would stop virtual time.
type changeLock chan struct{}

// Lock is part of sync.Locker.
func (c changeLock) Lock() { c <- struct{}{} }

// Unlock is part of sync.Locker.
func (c changeLock) Unlock() { <-c }

// FirstIndex is part of raft.LogStore.
func (l *Log) FirstIndex() (uint64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	first, err := l.base.FirstIndex()
	baseIsEmpty := err == nil && first == 0
	if baseIsEmpty && len(l.pending) > 0 {
		first = l.pending[0].Index
	}
	return first, err
}

// LastIndex is part of raft.LogStore.
func (l *Log) LastIndex() (uint64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.last, nil
}

// GetLog is part of raft.LogStore.
func (l *Log) GetLog(index uint64, entry *raft.Log) error {
	if e := l.inMemory(index); e != nil {
		*entry = *e
		return nil
	}
	return l.base.GetLog(index, entry) // an entry leaves memory only after it has reached base
}

func (l *Log) inMemory(index uint64) *raft.Log {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if len(l.pending) == 0 || index < l.pending[0].Index || index > l.last {
		return nil
	}
	return l.pending[index-l.pending[0].Index]
}

// StoreLog is part of raft.LogStore.
func (l *Log) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs stores entries durably. It is part of raft.LogStore. When the journal is full, StoreLogs first carries
// all pending entries and empties the journal.
func (l *Log) StoreLogs(entries []*raft.Log) error {
	if len(entries) == 0 {
		return nil
	}
	l.changes.Lock()
	defer l.changes.Unlock()
	if !l.fitJournal(entries) {
		return l.storeBehind(entries)
	}
	if err := l.makeRoom(entries); err != nil {
		return err
	}
	if err := l.file.append(entries); err != nil {
		return err
	}
	l.publish(entries, nil) // no sync is outstanding
	return nil
}

// fitJournal tells whether entries can go through the journal: they must continue the log, and fit into the journal
// once it is empty.
func (l *Log) fitJournal(entries []*raft.Log) bool {
	return l.areNext(entries) && recordSize(payloadSize(entries)) <= l.file.capacity()
}

// makeRoom empties the journal if it is too full for entries.
func (l *Log) makeRoom(entries []*raft.Log) error {
	needed := recordSize(payloadSize(entries))
	if l.file.used()+needed <= l.file.capacity() {
		return nil
	}
	return l.drain(l.last)
}

// publish makes entries readable that were written to the journal, and wakes the mover. unsynced is the sync that
// they still await, or nil if they are durable.
func (l *Log) publish(entries []*raft.Log, unsynced *pendingSync) {
	l.mu.Lock()
	l.pending = append(l.pending, entries...)
	l.bytes += payloadSize(entries)
	l.last = entries[len(entries)-1].Index
	l.unsynced = unsynced
	enoughToCarry := l.bytes >= l.settings.batchBytes
	l.mu.Unlock()
	signal(l.wake)
	if enoughToCarry {
		signal(l.hurry)
	}
}

// areNext tells whether entries are consecutive and begin right after the last entry of the log. An empty log may
// begin at any index above 0.
func (l *Log) areNext(entries []*raft.Log) bool {
	next := l.last + 1
	if l.last == 0 {
		next = max(1, entries[0].Index)
	}
	for i, e := range entries {
		if e.Index != next+uint64(i) {
			return false
		}
	}
	return true
}

// storeBehind writes entries directly to base, after emptying the journal. It is for those that the journal
// cannot take: they are too large, or do not follow the last entry.
func (l *Log) storeBehind(entries []*raft.Log) error {
	limit := l.last // the highest index that base will hold
	for _, e := range entries {
		limit = max(limit, e.Index)
	}
	if err := l.drain(limit); err != nil {
		return err
	}
	return l.changeBase(func() error { return l.base.StoreLogs(entries) })
}

// DeleteRange is part of raft.LogStore.
func (l *Log) DeleteRange(first, last uint64) error {
	l.changes.Lock()
	defer l.changes.Unlock()
	// Empty the journal first, or the next Open would replay the deleted entries.
	if err := l.drain(l.last); err != nil {
		return err
	}
	return l.changeBase(func() error { return l.base.DeleteRange(first, last) })
}

// changeBase runs a direct change of base, and then updates l.last. The caller has emptied the journal.
func (l *Log) changeBase(change func() error) error {
	l.carrying.Lock()
	err := l.writeBase(change)
	l.carrying.Unlock()
	if err != nil {
		return err
	}
	last, err := l.base.LastIndex()
	if err != nil {
		return err
	}
	l.mu.Lock()
	l.last = last
	l.mu.Unlock()
	return nil
}

// Pending returns how many bytes of entries are in the journal and not yet in the
// store behind it.
func (l *Log) Pending() int64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.bytes
}

// signal puts a token into c, which has room for one, without blocking.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default: // there is a token already
	}
}
