package raftdir

import (
	"errors"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// logCacheSize is how many of the newest entries stay in memory for followers
// that are just behind.
const logCacheSize = 512

// Log is the log as raft sees it. In it, a snapshot that was installed from the leader replaces all entries up to
// the snapshot's index.
//
// That matters on a follower that still holds other, uncommitted entries there, which raft itself leaves in place.
// The leader's next append refers to the entry at the snapshot's index, the follower finds the wrong term in it, and
// the leader sends the same snapshot again, for ever (hashicorp/raft#697). Declaring the store monotonic does not
// help: raft then empties the store, but keeps its cached last entry until the next restart.
type Log struct {
	raft.LogStore                             // a raft.LogCache
	base          atomic.Pointer[snapshotEnd] // the snapshot that has replaced the start of the log; see rebase
	keepFor       raft.SnapshotStore          // the snapshots, with Config.KeepLog; else nil. See DeleteRange
}

// DeleteRange is part of raft.LogStore. With Config.KeepLog, a compaction spares the entries since the previous
// snapshot, whereas raft would keep only a fixed number. Those entries bring the previous snapshot up to date if the
// newest is damaged, and let a follower catch up that has spent minutes installing the previous one.
func (l *Log) DeleteRange(first, last uint64) error {
	if l.keepFor != nil {
		metas, err := l.keepFor.List()
		if err != nil {
			return err
		}
		// metas has the newest snapshot first. A range that ends within that snapshot is a compaction, and is cut
		// off at the previous snapshot. A range that ends later removes entries that conflict with the leader's.
		if len(metas) > 1 && last <= metas[0].Index {
			last = min(last, metas[1].Index)
			if last < first {
				return nil
			}
		}
	}
	return l.LogStore.DeleteRange(first, last)
}

// snapshotEnd is the last entry that a snapshot contains.
type snapshotEnd struct {
	index, term uint64
}

// ReplaceBy lets snapshot replace the entries up to its index, unless the log agrees with it. Call it when the state
// machine was restored from that snapshot.
func (l *Log) ReplaceBy(snapshot *raft.SnapshotMeta) error { return l.rebase(endOf(snapshot)) }

func endOf(snapshot *raft.SnapshotMeta) snapshotEnd {
	return snapshotEnd{index: snapshot.Index, term: snapshot.Term}
}

// rebase makes the log agree with the snapshot that ends at end. If the log holds the last entry of the snapshot,
// nothing changes. Otherwise rebase deletes all entries up to end, and records end in l.base. It returns
// errRestartNeeded if the log's last entry, which it has then deleted, contradicted the snapshot.
func (l *Log) rebase(end snapshotEnd) error {
	var entry raft.Log
	err := l.LogStore.GetLog(end.index, &entry)
	if err == nil && entry.Term == end.term {
		return nil
	}
	if err != nil && !errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	contradicts, err := l.lastEntryContradicts(end)
	if err != nil {
		return err
	}
	l.base.Store(&end)
	first, err := l.FirstIndex()
	if err != nil {
		return err
	}
	if first == 0 || first > end.index {
		return nil // nothing to delete: the log is empty, or begins after the snapshot
	}
	if err := l.LogStore.DeleteRange(first, end.index); err != nil {
		return err
	}
	if contradicts {
		return errRestartNeeded
	}
	return nil
}

// errRestartNeeded asks for a restart of the NameNode. Raft caches the term of its last entry, and trusts that
// over a snapshot with the same index. It would refuse all later entries, and get the snapshot again, for ever.
var errRestartNeeded = errors.New("the Raft log ended just where the snapshot does, with an entry that was never committed: start this NameNode again")

// lastEntryContradicts tells whether the last entry of the log has the index at which a
// snapshot ends, and another term.
func (l *Log) lastEntryContradicts(end snapshotEnd) (bool, error) {
	last, err := l.LastIndex()
	if err != nil {
		return false, err
	}
	if last == 0 || last != end.index { // the log is empty, or ends elsewhere
		return false, nil
	}
	var entry raft.Log
	if err := l.LogStore.GetLog(last, &entry); err != nil {
		return false, err
	}
	return entry.Term != end.term, nil
}

// rebaseAtStart drops a log whose last entry contradicts the newest snapshot. Such a log remains if the previous
// process stored the snapshot, and ended before it called rebase.
func (l *Log) rebaseAtStart(snapshots raft.SnapshotStore) error {
	metas, err := snapshots.List()
	if err != nil || len(metas) == 0 {
		return err
	}
	end := endOf(metas[0])
	contradicts, err := l.lastEntryContradicts(end)
	if err != nil || !contradicts {
		return err
	}
	err = l.rebase(end)
	if errors.Is(err, errRestartNeeded) {
		return nil // raft has not read the log yet, so it has cached nothing
	}
	return err
}

// Term returns the term of the entry at index; ok is false if that entry cannot be read.
func (l *Log) Term(index uint64) (term uint64, ok bool) {
	var entry raft.Log
	if err := l.GetLog(index, &entry); err != nil {
		return 0, false
	}
	return entry.Term, true
}

// GetLog returns the entry at index. For the last entry of the snapshot in l.base, it returns a placeholder with
// only the index and the term. Raft reads that entry only to check that the next one fits. It never sends or
// applies it, because a follower that needs earlier entries gets a snapshot.
func (l *Log) GetLog(index uint64, entry *raft.Log) error {
	base := l.base.Load()
	switch {
	case base == nil || index > base.index: // no snapshot has replaced the entry
		return l.LogStore.GetLog(index, entry)
	case index == base.index && index > 1:
		// Entry 1 gets no placeholder. Raft needs no earlier entry to send it, and so would send the placeholder.
		*entry = raft.Log{Index: base.index, Term: base.term, Type: raft.LogNoop}
		return nil
	}
	return raft.ErrLogNotFound // the snapshot has replaced it
}
