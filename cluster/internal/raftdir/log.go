package raftdir

import (
	"errors"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// logCacheSize is how many of the newest entries stay in memory for followers
// that are just behind.
const logCacheSize = 512

// Log is the log as raft sees it. A snapshot that was installed from
// the leader replaces the log up to its index, also where a follower still
// held other entries that were never committed. Raft itself leaves those in
// place, is asked for the entry at the snapshot's index, finds the wrong term
// there and gets the same snapshot again, for ever (hashicorp/raft#697).
// Declaring the store monotonic does not help: raft then empties it, but goes
// on to believe in the last entry it had, until the next restart.
type Log struct {
	raft.LogStore                             // a raft.LogCache
	base          atomic.Pointer[snapshotEnd] // the snapshot that has replaced the start of the log; see rebase
	keepFor       raft.SnapshotStore          // the snapshots, with Config.KeepLog; else nil. See DeleteRange
}

// DeleteRange is part of raft.LogStore. After a snapshot raft keeps a fixed number of
// entries, however far snapshots are apart. With Config.KeepLog it keeps all since the
// previous snapshot: they complete that one if the newest is damaged, and let a
// follower catch up that has spent minutes installing it.
func (l *Log) DeleteRange(first, last uint64) error {
	if l.keepFor != nil {
		metas, err := l.keepFor.List()
		if err != nil {
			return err
		}
		// metas has the newest snapshot first. A range that ends within that snapshot is a compaction, and is cut
		// off at the previous snapshot. A range that ends later removes entries that conflict with the leader's.
		if len(metas) > 1 && last <= metas[0].Index {
			if last = min(last, metas[1].Index); last < first {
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

// ReplaceBy is called when the state machine was restored from a snapshot.
func (l *Log) ReplaceBy(snapshot *raft.SnapshotMeta) error { return l.rebase(endOf(snapshot)) }

func endOf(snapshot *raft.SnapshotMeta) snapshotEnd {
	return snapshotEnd{index: snapshot.Index, term: snapshot.Term}
}

// rebase makes the log begin behind a snapshot that is the state now. When
// the log holds the last entry of the snapshot, log and snapshot belong
// together and nothing changes. Otherwise the snapshot takes the place of all
// entries up to its end.
func (l *Log) rebase(end snapshotEnd) error {
	var entry raft.Log
	err := l.LogStore.GetLog(end.index, &entry)
	if err == nil && entry.Term == end.term {
		return nil
	}
	if err != nil && !errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	contradicts, err := l.endsAgainst(end)
	if err != nil {
		return err
	}
	l.base.Store(&end)
	first, err := l.FirstIndex()
	if err != nil || first == 0 || first > end.index {
		return err
	}
	if err := l.LogStore.DeleteRange(first, end.index); err != nil {
		return err
	}
	if contradicts {
		return errEndsAgainst
	}
	return nil
}

// errEndsAgainst asks for a restart of the NameNode. Raft caches the term of its last entry, and trusts that
// over a snapshot with the same index. It would refuse all later entries, and get the snapshot again, for ever.
var errEndsAgainst = errors.New("the Raft log ended just where the snapshot does, with an entry that was never committed: start this NameNode again")

// endsAgainst tells whether the last entry of the log has the index at which a
// snapshot ends, and another term.
func (l *Log) endsAgainst(end snapshotEnd) (bool, error) {
	last, err := l.LastIndex()
	if err != nil || last != end.index || last == 0 {
		return false, err
	}
	var entry raft.Log
	if err := l.LogStore.GetLog(last, &entry); err != nil {
		return false, err
	}
	return entry.Term != end.term, nil
}

// rebaseAtStart drops a log whose last entry contradicts the newest snapshot (see endsAgainst), in case the last
// process ended before its rebase. Raft has not read the end of the log yet, so no restart is needed.
func (l *Log) rebaseAtStart(snapshots raft.SnapshotStore) error {
	metas, err := snapshots.List()
	if err != nil || len(metas) == 0 {
		return err
	}
	end := endOf(metas[0])
	contradicts, err := l.endsAgainst(end)
	if err != nil || !contradicts {
		return err
	}
	if err := l.rebase(end); !errors.Is(err, errEndsAgainst) {
		return err
	}
	return nil
}

// Term returns the term of an entry that is there.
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
	case index == base.index && index > 1: // nothing comes before the first entry
		*entry = raft.Log{Index: base.index, Term: base.term, Type: raft.LogNoop}
		return nil
	}
	return raft.ErrLogNotFound // the snapshot has replaced it
}
