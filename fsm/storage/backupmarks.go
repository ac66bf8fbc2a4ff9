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

// A namespace backup can refer only to chunks that existed at its log index: their IDs were issued
// before it, and they became garbage after it. From level 10 on, the chunk map keeps a mark of each
// backup. Time removes no mark, so a wrong clock does not either: readers say which are recent.

// maxBackupMarks is enough for the hourly backups of seven NameNodes. Beyond it marks are merged.
const maxBackupMarks = 256

// backupMark stands for the backups from one log index to another. Mostly that is a single one.
// Marks are in the order of their indexes, and neither next nor noted falls from one to the next.
type backupMark struct {
	first, last uint64
	next        dfs.ChunkID // none of the backups has a chunk from this ID on
	recorded    int64       // the clock when the last of them was noted
}

// markFrom returns the position of the mark that has a log index, or else of the first after it.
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

// shortenMarks drops the oldest mark if nothing is held back for it. Otherwise it merges the two
// that span the least time, which holds back more than they need.
func (t *backupTable) shortenMarks(now Moment) {
	if oldest := t.marks[0]; oldest.last < t.Complete && now.Clock-oldest.recorded > GarbageHold.Milliseconds() {
		t.incomplete = max(t.incomplete, oldest.last)
		t.marks = t.marks[1:]
		return
	}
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

// recordDeleted is told of garbage that no DataNode holds any more.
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
	first := min(Reader{l}.YoungGarbage(time.UnixMilli(now.Clock))-1, t.Begun)
	if t.Complete > 0 {
		first = min(first, t.Complete)
	}
	t.marks = []backupMark{{first: first, last: t.Begun, next: t.NextChunk, recorded: now.Clock}}
}

// restartMarks has the backups that are whole count as new, because their dates are wrong.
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

// RecentBackupMayHave tells whether a namespace backup that was begun after a time may refer to some
// garbage. Below level 10 it knows only that the garbage is younger, and older than the newest backup.
// An orphan has no date there, so it counts as younger.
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
