package storage

import (
	"errors"
	"math"
	"slices"
	"sort"
	"time"

	"github.com/dfs-go/dfs-go/fsm/internal/document"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file tells which garbage a namespace backup may still need. A backup can refer only to chunks that
// existed at its log index: their IDs were issued before that index, and they became garbage after it. From
// level 10 on, the chunk map keeps a mark for each backup: its log index, the next chunk ID, and the time. No
// mark is removed just because time passes, so a wrong clock removes none. Instead, the caller of a query says
// which backups count as recent.

// maxBackupMarks is enough for the hourly backups of seven NameNodes. Beyond it marks are merged.
const maxBackupMarks = 256

// backupMark stands for the backups from one log index to another. Mostly that is a single one.
// Marks are in the order of their indexes, and neither next nor recorded falls from one to the next.
type backupMark struct {
	first, last uint64
	next        dfs.ChunkID // none of the backups has a chunk from this ID on
	recorded    int64       // the clock when the last of them was noted
}

// markFrom returns the position of the mark that covers a log index and true, or else the position of the first
// later mark and false.
func (t *backupTable) markFrom(index uint64) (at int, has bool) {
	at = sort.Search(len(t.marks), func(i int) bool { return t.marks[i].last >= index })
	return at, at < len(t.marks) && t.marks[at].first <= index
}

// markNaming returns the newest mark whose backups may refer to a chunk that has been garbage since a log index.
func (t *backupTable) markNaming(id dfs.ChunkID, since uint64) (backupMark, bool) {
	before := sort.Search(len(t.marks), func(i int) bool { return t.marks[i].first >= since })
	if before == 0 {
		return backupMark{}, false
	}
	return t.marks[before-1], id < t.marks[before-1].next
}

// lacksMark tells whether the backup of a log index is yet to get a mark.
func (t *backupTable) lacksMark(index uint64) bool {
	_, has := t.markFrom(index)
	return t.marked && !has && index > t.incomplete
}

// markBackup adds a mark for the backup at a log index, if it lacks one.
func (l *ChunkMap) markBackup(now Moment, index uint64) {
	t := &l.backups
	if !t.lacksMark(index) {
		return
	}
	mark := backupMark{first: index, last: index, next: l.NextChunk, recorded: now.Clock}
	at, _ := t.markFrom(index)
	if at < len(t.marks) { // another NameNode's later backup was reported first
		mark.next = t.marks[at].next
		mark.recorded = t.marks[at].recorded
	}
	t.marks = slices.Insert(slices.Clone(t.marks), at, mark)
	if len(t.marks) > maxBackupMarks {
		t.shortenMarks(now)
	}
}

// shortenMarks makes the list one mark shorter. It drops the oldest mark if no garbage is held back for it any
// more. Otherwise it merges the two neighbors that span the least time. That is safe: a merged mark holds back
// more garbage than its backups need, never less.
func (t *backupTable) shortenMarks(now Moment) {
	if oldest := t.marks[0]; oldest.last < t.Complete && now.Clock-oldest.recorded > GarbageHold.Milliseconds() {
		t.incomplete = max(t.incomplete, oldest.last)
		t.marks = t.marks[1:]
		return
	}
	span := func(i int) int64 { return t.marks[i+1].recorded - t.marks[i-1].recorded } // of marks i and i+1 merged
	best := 1
	for i := 2; i+1 < len(t.marks); i++ {
		if span(i) < span(best) {
			best = i
		}
	}
	t.marks[best+1].first = t.marks[best].first
	t.marks = slices.Delete(t.marks, best, best+1)
}

// recordDeleted notes which backups may have become incomplete, now that no DataNode holds a chunk any more.
// The chunk had been garbage from the log index since on.
func (t *backupTable) recordDeleted(id dfs.ChunkID, since uint64) {
	mark, named := t.markNaming(id, since)
	if !named {
		return
	}
	if t.newestMayHave(id, since) {
		t.Lost++
	}
	t.incomplete = max(t.incomplete, min(mark.last, since-1))
}

// newestMayHave tells whether the newest complete backup may refer to a chunk that has been garbage since a log
// index. Without a mark for that backup, it falls back on the coarser MayHave.
func (t *backupTable) newestMayHave(id dfs.ChunkID, since uint64) bool {
	at, _ := t.markFrom(t.Complete)
	if at == len(t.marks) {
		return t.MayHave(id, since)
	}
	return t.Complete > 0 && since > t.Complete && id < t.marks[at].next
}

// MarkBackups has the chunk map keep a mark of each backup from now on. One mark stands for all so far.
func (l *ChunkMap) MarkBackups(now Moment) {
	t := &l.backups
	t.marked = true
	if t.Begun == 0 {
		return
	}
	// That mark reaches back to before the garbage that is still held back, and to the newest complete backup.
	first := min(Reader{l}.YoungGarbage(time.UnixMilli(now.Clock))-1, t.Begun)
	if t.Complete > 0 {
		first = min(first, t.Complete)
	}
	t.marks = []backupMark{{first: first, last: t.Begun, next: t.NextChunk, recorded: now.Clock}}
}

// restartMarks dates all marks now, because their times are wrong. It first drops the marks of backups that are
// incomplete and older than the newest finished one.
func (t *backupTable) restartMarks(now Moment) {
	t.marks = slices.DeleteFunc(slices.Clone(t.marks), func(m backupMark) bool { return m.last <= t.incomplete && m.last < t.Complete })
	for i := range t.marks {
		t.marks[i].recorded = now.Clock
	}
}

// KnowsBackups tells whether RecordBackups would add nothing.
func (r Reader) KnowsBackups(begun, complete uint64) bool {
	t := &r.chunkMap.backups
	return begun <= t.Begun && complete <= t.Complete && !t.lacksMark(begun) && !t.lacksMark(complete)
}

// NewestBackupMayHave tells whether the newest complete namespace backup may refer to some garbage.
func (r Reader) NewestBackupMayHave(g *Garbage) bool {
	return r.chunkMap.backups.newestMayHave(g.ID, g.Since)
}

// RecentBackupMayHave tells whether a namespace backup that was begun after a time may refer to some garbage.
// Below level 10 there are no marks. It then returns true if the chunk became garbage after that time, and its
// ID was issued before the newest backup. An orphan has no date there, so it counts as recent garbage.
func (r Reader) RecentBackupMayHave(g *Garbage, after time.Time) bool {
	t := &r.chunkMap.backups
	if !t.marked {
		_, dated := r.chunkMap.Garbage.Get(g.ID)
		return g.ID < t.NextChunk && (!dated || g.Since >= r.YoungGarbage(after.Add(GarbageHold)))
	}
	mark, named := t.markNaming(g.ID, g.Since)
	return named && mark.recorded > after.UnixMilli()
}

// IncompleteBackups returns the time up to which namespace backups may refer to chunks that are
// deleted, or the zero time. Backups.Lost tells whether the newest is among them.
func (r Reader) IncompleteBackups() time.Time {
	t := &r.chunkMap.backups
	after := sort.Search(len(t.marks), func(i int) bool { return t.marks[i].first > t.incomplete })
	if after == 0 || t.incomplete == 0 {
		return time.Time{}
	}
	return time.UnixMilli(t.marks[after-1].recorded)
}

// CodeBackupMarks is the section that files.json has from level 10 on.
func (l *ChunkMap) CodeBackupMarks(x *document.Coder) {
	t := &l.backups
	if x.Reads() {
		t.marked = true
	}
	document.Records(x, "backup_marks", func(yield func(*backupMark) bool) {
		for _, m := range t.marks {
			if !yield(&m) {
				return
			}
		}
	}, func(m *backupMark, x *document.Coder) {
		for x.Fields() {
			document.Number(x, "first_index", &m.first, math.MaxUint64)
			document.Number(x, "last_index", &m.last, math.MaxUint64)
			document.ID(x, "next_chunk", &m.next)
			document.Int(x, "noted_ms", &m.recorded)
		}
	}, func(m *backupMark) error {
		last := len(t.marks) - 1
		if m.first > m.last || last >= 0 && (m.first <= t.marks[last].last || m.next < t.marks[last].next) {
			return errors.New("it is not in order")
		}
		if len(t.marks) == maxBackupMarks {
			return errors.New("there are too many")
		}
		t.marks = append(t.marks, *m)
		return nil
	})
}
