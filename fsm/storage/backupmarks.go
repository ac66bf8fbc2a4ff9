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

// backupMark stands for the backups with log indexes from first to last. Unless marks were merged, that is one backup.
// Marks are sorted by index, and next and recorded never decrease from one mark to the following one.
type backupMark struct {
	first, last uint64
	next        dfs.ChunkID // none of the backups has a chunk from this ID on
	recorded    int64       // the clock when the last of them was noted
}

// follows tells whether m may come after previous in the list of marks.
func (m *backupMark) follows(previous *backupMark) bool {
	return m.first > previous.last && m.next >= previous.next
}

// findMark returns the position of the mark that covers a log index and true, or else the position of the first
// later mark and false.
func (t *backupTable) findMark(index uint64) (at int, found bool) {
	at = sort.Search(len(t.marks), func(i int) bool { return t.marks[i].last >= index })
	return at, at < len(t.marks) && t.marks[at].first <= index
}

// markReferringTo returns the newest mark whose backups may refer to a garbage chunk, and whether there is such a mark.
func (t *backupTable) markReferringTo(id dfs.ChunkID, garbageSince uint64) (backupMark, bool) {
	// Only the marks that begin before the chunk became garbage count. The last of them has the highest next.
	earlier := sort.Search(len(t.marks), func(i int) bool { return t.marks[i].first >= garbageSince })
	if earlier == 0 {
		return backupMark{}, false
	}
	mark := t.marks[earlier-1]
	return mark, id < mark.next
}

// lacksMark tells whether the backup at a log index needs a mark and has none. No backup needs a mark before
// MarkBackups is called, and neither does a backup that may have lost chunks already.
func (t *backupTable) lacksMark(index uint64) bool {
	if !t.marked || index <= t.incomplete {
		return false
	}
	_, found := t.findMark(index)
	return !found
}

// markBackup adds a mark for the backup at a log index, if it lacks one.
func (l *ChunkMap) markBackup(now Moment, index uint64) {
	t := &l.backups
	if !t.lacksMark(index) {
		return
	}
	mark := backupMark{first: index, last: index, next: l.NextChunk, recorded: now.Clock}
	at, _ := t.findMark(index)
	if at < len(t.marks) { // another NameNode's later backup was reported first; its values keep the marks in order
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
	oldest := t.marks[0]
	superseded := oldest.last < t.Complete
	expired := now.Clock-oldest.recorded > GarbageHold.Milliseconds()
	if superseded && expired {
		t.incomplete = max(t.incomplete, oldest.last)
		t.marks = t.marks[1:]
		return
	}
	// Marks i and i+1 together span the time from mark i-1 to mark i+1. Mark 0 has no known start, and is never merged.
	span := func(i int) int64 { return t.marks[i+1].recorded - t.marks[i-1].recorded }
	best := 1
	for i := 2; i+1 < len(t.marks); i++ {
		if span(i) < span(best) {
			best = i
		}
	}
	t.marks[best+1].first = t.marks[best].first
	t.marks = slices.Delete(t.marks, best, best+1)
}

// recordDeleted notes which backups may have become incomplete, now that no DataNode holds a garbage chunk any more.
func (t *backupTable) recordDeleted(id dfs.ChunkID, garbageSince uint64) {
	mark, found := t.markReferringTo(id, garbageSince)
	if !found {
		return
	}
	if t.newestMayHave(id, garbageSince) {
		t.Lost++
	}
	lastAffected := min(mark.last, garbageSince-1) // a merged mark may reach beyond garbageSince
	t.incomplete = max(t.incomplete, lastAffected)
}

// newestMayHave tells whether the newest complete backup may refer to a garbage chunk. If neither that backup nor a
// later one has a mark, it falls back on the coarser MayHave.
func (t *backupTable) newestMayHave(id dfs.ChunkID, garbageSince uint64) bool {
	at, _ := t.findMark(t.Complete)
	switch {
	case at == len(t.marks):
		return t.MayHave(id, garbageSince)
	case t.Complete == 0: // no backup is complete yet
		return false
	}
	return garbageSince > t.Complete && id < t.marks[at].next
}

// MarkBackups makes the chunk map keep a mark for each backup from now on. All earlier backups get one common mark.
func (l *ChunkMap) MarkBackups(now Moment) {
	t := &l.backups
	t.marked = true
	if t.Begun == 0 {
		return
	}
	// The common mark must begin before all garbage that is still held back, and cover the newest complete backup.
	heldSince := l.Reader().YoungGarbage(time.UnixMilli(now.Clock))
	first := min(heldSince-1, t.Begun)
	if t.Complete > 0 {
		first = min(first, t.Complete)
	}
	t.marks = []backupMark{{first: first, last: t.Begun, next: t.NextChunk, recorded: now.Clock}}
}

// restartMarks sets the time of every mark to now, for when the recorded times are wrong. It first drops the marks of
// backups that may have lost chunks and are older than the newest complete backup.
func (t *backupTable) restartMarks(now Moment) {
	obsolete := func(m backupMark) bool { return m.last <= t.incomplete && m.last < t.Complete }
	t.marks = slices.DeleteFunc(slices.Clone(t.marks), obsolete)
	for i := range t.marks {
		t.marks[i].recorded = now.Clock
	}
}

// KnowsBackups tells whether RecordBackups would add nothing.
func (r Reader) KnowsBackups(begun, complete uint64) bool {
	t := &r.chunkMap.backups
	if begun > t.Begun || complete > t.Complete {
		return false
	}
	return !t.lacksMark(begun) && !t.lacksMark(complete)
}

// NewestBackupMayHave tells whether the newest complete namespace backup may refer to some garbage.
func (r Reader) NewestBackupMayHave(g *Garbage) bool {
	return r.chunkMap.backups.newestMayHave(g.ID, g.Since)
}

// RecentBackupMayHave tells whether a namespace backup that was begun after a time may refer to some garbage.
func (r Reader) RecentBackupMayHave(g *Garbage, after time.Time) bool {
	t := &r.chunkMap.backups
	if !t.marked { // below level 10, go by the chunk's ID and age alone
		return g.ID < t.NextChunk && r.becameGarbageAfter(g, after)
	}
	mark, found := t.markReferringTo(g.ID, g.Since)
	return found && mark.recorded > after.UnixMilli()
}

// becameGarbageAfter tells whether a chunk may have become garbage after a time.
func (r Reader) becameGarbageAfter(g *Garbage, after time.Time) bool {
	if _, dated := r.chunkMap.Garbage.Get(g.ID); !dated { // an orphan, whose age is not known
		return true
	}
	// Garbage that arose after that time is the garbage that is still young one GarbageHold later.
	return g.Since >= r.YoungGarbage(after.Add(GarbageHold))
}

// IncompleteBackups returns the time up to which namespace backups may refer to deleted chunks, or the zero time if
// no backup does. Backups.Lost tells whether the newest backup is affected.
func (r Reader) IncompleteBackups() time.Time {
	t := &r.chunkMap.backups
	affected := sort.Search(len(t.marks), func(i int) bool { return t.marks[i].first > t.incomplete })
	if affected == 0 || t.incomplete == 0 {
		return time.Time{}
	}
	return time.UnixMilli(t.marks[affected-1].recorded)
}

// CodeBackupMarks writes or reads the marks, which are a section of files.json from level 10 on.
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
		count := len(t.marks)
		inOrder := count == 0 || m.follows(&t.marks[count-1])
		if m.first > m.last || !inOrder {
			return errors.New("it is not in order")
		}
		if count == maxBackupMarks {
			return errors.New("there are too many")
		}
		t.marks = append(t.marks, *m)
		return nil
	})
}
