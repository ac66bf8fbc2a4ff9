package segment

import (
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/textfile"
)

// An operator can bring back removed packed chunks by listing their IDs in the file segments/restore. The next
// start turns each such record into a chunk file, and then deletes the list.

const (
	// restoreFile lists removed chunks that people want back, one ID a line.
	restoreFile    = "restore"
	maxRestoreFile = 16 << 20 // bytes
)

// readRestoreList returns the IDs on the restore list. It returns nil if there is no list.
func (g *Segments) readRestoreList() (map[dfs.ChunkID]struct{}, error) {
	f, err := disk.OpenRegular(filepath.Join(g.Dir(), restoreFile), os.O_RDONLY)
	if disk.IsDamage(err) {
		return nil, disk.Strange(filepath.Join(g.Dir(), restoreFile), err)
	}
	if disk.IsMissing(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close() // only read from
	stat, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if stat.Size() > maxRestoreFile {
		return nil, dfs.Errorf(dfs.Invalid, "the list %s has more than %d bytes; bring back some of the chunks at a time", f.Name(), maxRestoreFile)
	}
	content, err := io.ReadAll(io.LimitReader(f, maxRestoreFile))
	if err != nil {
		return nil, err
	}
	text, err := textfile.Decode(content)
	if err != nil {
		return nil, dfs.Errorf(dfs.Invalid, "the list %s cannot be read: %w", f.Name(), err)
	}
	wanted := make(map[dfs.ChunkID]struct{})
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if len(line) == 0 {
			continue
		}
		id, err := dfs.ParseChunkID(line)
		if err != nil {
			g.disk.Log.Warn("a line of the list of chunks to restore is not an ID", "line", line[:min(len(line), 40)])
			continue
		}
		wanted[id] = struct{}{}
	}
	return wanted, nil
}

// bringBack makes a chunk file of a removed record. The store finds that file because it loads the chunk
// directories after the segments.
func (l *loader) bringBack(seg *segment, r Record) error {
	d := l.g.disk
	l.mu.Lock()
	delete(l.missing, r.ID)
	l.mu.Unlock()
	record := make([]byte, r.unpadded())
	err := l.g.readRecord(r, seg.number, record)
	if disk.IsDamage(err) || disk.IsUnreadable(err) { // one lost chunk must not stop the start
		d.Log.Error("a removed chunk cannot be brought back", "chunk", r.ID, "error", err)
		return nil
	}
	if err != nil {
		return disk.Unreadable(d.Dir, err)
	}
	err = l.g.files.Restore(r.footer(record), record[r.dataOffset():])
	if disk.Scarcity(err) != "" {
		d.Log.Error("a removed chunk cannot be brought back now, and the list stays for the next start", "chunk", r.ID, "error", err)
		l.mu.Lock()
		l.restoreAgain = true
		l.mu.Unlock()
		return nil
	}
	if err != nil {
		return disk.Unreadable(d.Dir, err)
	}
	l.mu.Lock()
	l.dirsToSync[l.g.files.ShardOf(r.ID)] = struct{}{}
	l.mu.Unlock()
	d.Log.Warn("a removed chunk has been brought back", "chunk", r.ID)
	return nil
}

// endRestoring fsyncs the restored chunks, and only then deletes the list, so that a crash repeats the restore.
// The list stays if the disk was too full for some chunks.
func (l *loader) endRestoring() error {
	d := l.g.disk
	if l.restore == nil || l.restoreAgain {
		return nil
	}
	if n := len(l.missing); n > 0 {
		d.Log.Warn("some chunks in the restore list are not among the removed chunks of this directory", "count", n, "one of them", lowestID(l.missing))
	}
	for dir := range l.dirsToSync {
		if err := d.SyncDir(dir); err != nil {
			return disk.Unreadable(d.Dir, err)
		}
	}
	if err := disk.UnlessReadOnly(d.Remove(filepath.Join(l.g.Dir(), restoreFile))); err != nil {
		return disk.Unreadable(d.Dir, err)
	}
	return nil
}

// lowestID returns the lowest ID in a set.
func lowestID(set map[dfs.ChunkID]struct{}) (lowest dfs.ChunkID) {
	for id := range set {
		if lowest == 0 || id < lowest {
			lowest = id
		}
	}
	return lowest
}
