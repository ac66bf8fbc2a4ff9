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
	NextChunk       dfs.ChunkID // no backup refers to a chunk with this ID or a higher one
	Lost            int64       // deleted chunks that the newest complete backup may refer to; not counted at level 9
}

// MayHave tells whether the newest complete backup, or one that is being written, may refer to a
// chunk that has been garbage since a log index.
func (b Backups) MayHave(id dfs.ChunkID, garbageSince uint64) bool {
	return garbageSince > b.Complete && id < b.NextChunk
}

// backupTable is Backups with what only some levels keep.
type backupTable struct {
	Backups

	// replaced maps a chunk to the log index of the last compaction that took it out of a file. It is filled only
	// at level 8, so that this version reaches the same state as a NameNode of release 0.7.0.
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

// forgetReplaced removes a chunk that no DataNode holds any more from t.replaced. It counts the chunk as Lost if
// the newest complete backup may refer to it.
func (t *backupTable) forgetReplaced(id dfs.ChunkID) {
	replacedAt, _ := t.replaced.Get(id)
	if t.MayHave(id, replacedAt) {
		t.Lost++
	}
	t.replaced.Delete(id)
}

// RecordReplaced notes that compaction is about to take a chunk out of a file. The chunk may become garbage only
// later, when a snapshot or a copy of the file is deleted.
func (l *ChunkMap) RecordReplaced(now Moment, id dfs.ChunkID) {
	if l.hasRefs(id) {
		l.backups.replaced.Set(id, now.Index)
	}
}

// ForgetReplaced drops all that RecordReplaced has noted, and resets Backups.Lost.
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
			b.Lost = 1 // how many is not known
		}
		b.Noted = now.Clock
	}
}

// CodeBackups writes or reads the fields about backups, which the header of files.json has from level 8 on.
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
