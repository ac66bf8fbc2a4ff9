package metadir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/dfs-go/dfs-go/internal/localfs/durable"
	"github.com/dfs-go/dfs-go/internal/localfs/owner"
)

// historyFile holds events and samples. Nothing depends on it: it may be deleted.
const historyFile = "history.json"

// History returns what SetHistory has stored, or nil if there is nothing. It fails if the file exceeds maxBytes.
func (d *Dir) History(maxBytes int64) ([]byte, error) {
	content, err := owner.ReadFile(filepath.Join(d.path, historyFile), maxBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return content, err
}

// SetHistory stores the history of the cluster. It fails if the directory was replaced since Open.
func (d *Dir) SetHistory(content []byte) error {
	if err := d.Check(); err != nil {
		return err
	}
	return durable.Replace(filepath.Join(d.path, historyFile), content)
}

// SnapshotTime is when this NameNode wrote its newest snapshot; zero when it has written none. It
// does not wait for the disk.
func (d *Dir) SnapshotTime() time.Time {
	at, _ := d.snapshotAt.Load().(time.Time)
	return at
}

// RecordSnapshot updates SnapshotTime from the disk. Call it at the start, and after each snapshot.
func (d *Dir) RecordSnapshot() {
	if info, err := os.Stat(filepath.Join(d.path, "nodes.json")); err == nil { // a document of every snapshot
		d.snapshotAt.Store(info.ModTime().UTC())
	}
}
