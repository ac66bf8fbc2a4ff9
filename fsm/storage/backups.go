package storage

import (
	"math"

	"github.com/dfs-go/dfs-go/fsm/internal/document"
	"github.com/dfs-go/dfs-go/fsm/internal/ordered"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Backups is what the state knows of the namespace backups of all NameNodes. Such a backup has the metadata but no
// chunks, so it is complete only while the chunks that it refers to are not deleted.
type Backups struct {
	Begun, Complete uint64      // log indexes of the newest begun and the newest finished backup; 0 for none
	Noted           int64       // the clock when Begun or Complete last rose
	NextChunk       dfs.ChunkID // no backup has a chunk from this on
	Lost            int64       // chunks that the newest may refer to, and that are gone; level 9 does not count them
}

// MayHave tells whether the newest complete backup, or one that is being written, may refer to a
// chunk that has been garbage since a log index.
func (b Backups) MayHave(id dfs.ChunkID, garbageSince uint64) bool {
	return garbageSince > b.Complete && id < b.NextChunk
}

// backupTable is Backups with what only some levels keep.
type backupTable struct {
	Backups

	// Only level 8 keeps this, for NameNodes of 0.7.0: known chunks, and the log index of the last
	// compaction that replaced each.
	replaced ordered.Map[dfs.ChunkID, uint64]

	// These are kept from level 10 on; see backupmarks.go.
	marked     bool         // the state keeps marks
	marks      []backupMark // the log index, next chunk ID and time of each backup; replaced, never changed
	incomplete uint64       // the log index up to which backups may refer to chunks that are gone
}

func (t backupTable) copy() backupTable {
	t.replaced = t.replaced.Copy()
	return t
}

// needs tells whether the newest backup may refer to a chunk that compaction has replaced since. Only level 8
// records those.
func (t *backupTable) needs(id dfs.ChunkID) bool {
	index, _ := t.replaced.Get(id)
	return index > t.Complete && id < t.NextChunk
}

// forget drops a chunk that no DataNode holds any more, and counts it as Lost if the newest backup needs it.
func (t *backupTable) forget(id dfs.ChunkID) {
	if t.needs(id) {
		t.Lost++
	}
	t.replaced.Delete(id)
}

// RecordReplaced notes when compaction takes a chunk out of a file, just before it does. The chunk may become
// garbage only later, when a snapshot or a copy goes.
func (l *ChunkMap) RecordReplaced(now Moment, id dfs.ChunkID) {
	if c, _ := l.Chunks.Get(id); c.Refs > 0 {
		l.backups.replaced.Set(id, now.Index)
	}
}

// ForgetReplaced drops what RecordReplaced was told.
func (l *ChunkMap) ForgetReplaced() {
	l.backups.replaced = ordered.NewMap[dfs.ChunkID, uint64]()
	l.backups.Lost = 0
}

// RecordBackups records the log indexes of a backup that was begun and of one that is complete. Backups.Begun
// and Backups.Complete never decrease.
func (l *ChunkMap) RecordBackups(now Moment, begun, complete uint64) {
	l.markBackup(now, complete)
	l.markBackup(now, begun)
	b := &l.backups
	if newest := max(begun, complete); newest > b.Begun {
		b.Begun = newest
		b.NextChunk = l.NextChunk
		b.Noted = now.Clock
	}
	if complete > b.Complete {
		b.Complete = complete
		b.Lost = 0
		if complete <= b.incomplete { // chunks were deleted while it was being written
			b.Lost = 1
		}
		b.Noted = now.Clock
	}
}

// CodeBackups is the fields that the header of files.json has from level 8 on.
func (l *ChunkMap) CodeBackups(x *document.Coder) {
	document.SomeNumber(x, "backup_begun", &l.backups.Begun, math.MaxUint64)
	document.SomeNumber(x, "backup_complete", &l.backups.Complete, math.MaxUint64)
	document.SomeInt(x, "backup_noted_ms", &l.backups.Noted)
	document.ID(x, "backup_next_chunk", &l.backups.NextChunk)
	document.SomeNumber(x, "backup_lost", &l.backups.Lost, math.MaxInt64)
	document.SomeNumber(x, "backups_incomplete", &l.backups.incomplete, math.MaxUint64) // 0 below level 10
}

// NamespaceBackups returns what the state knows of the namespace backups.
func (r Reader) NamespaceBackups() Backups { return r.chunkMap.backups.Backups }
