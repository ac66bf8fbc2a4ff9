package serverdir

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/durable"
	"github.com/dfs-go/dfs-go/namenode/backup"
)

const (
	backupShare = 20 // the backups take a twentieth of their disk at most, or else only the newest stays
	// raftSpace stays free for the Raft log, besides space for two snapshots, each as large as an uncompressed
	// backup. It is below the reserve of a DataNode, so a disk that is full of chunks still takes backups.
	raftSpace = 64 << 20
)

// boundedShelf is a backup.Shelf, a place for backups, on the disk of the meta-dir. It deletes old backups, and
// refuses new ones, so that the NameNode does not run out of space.
type boundedShelf struct {
	backup.Directory
	space func(dir string) (free, size int64, err error)
}

// BackupShelf returns backups/.
func (d *Dir) BackupShelf() backup.Shelf {
	return boundedShelf{backup.Directory(d.File(Backups)), diskSpace}
}

// OutdatedBackups is where in a directory of backups those of a former voter are. A restore does not look there.
const OutdatedBackups = "outdated"

// RetireBackups moves the backups of one NameNode out of the way of a restore, and returns how many
// there were. Other NameNodes may share the directory.
func RetireBackups(dir string, cluster dfs.ClusterID, id dfs.NodeID) (moved int, err error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	entries = slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return !backup.IsNameOf(e.Name(), cluster, id) })
	if err != nil || len(entries) == 0 {
		return 0, err
	}
	outdated := filepath.Join(dir, OutdatedBackups)
	if err := os.MkdirAll(outdated, 0o700); err != nil {
		return 0, err
	}
	for _, e := range entries {
		if err := os.Rename(filepath.Join(dir, e.Name()), filepath.Join(outdated, e.Name())); err != nil {
			return 0, err
		}
	}
	return len(entries), errors.Join(durable.SyncDir(outdated), durable.SyncDir(dir))
}

func diskSpace(dir string) (free, size int64, err error) {
	var space unix.Statfs_t
	err = unix.Statfs(dir, &space)
	return int64(space.Bavail) * int64(space.Bsize), int64(space.Blocks) * int64(space.Bsize), err
}

// Put is part of backup.Shelf. It fails rather than fill the disk.
func (s boundedShelf) Put(ctx context.Context, name string, write func(io.Writer) error, check func(io.Reader) error) error {
	var snapshot int64
	bounded := &boundedWriter{freeSpace: func(first []byte) (int64, error) {
		if header, err := backup.ReadHeader(bytes.NewReader(first)); err == nil { // an encrypted one does not tell
			snapshot = header.FilesSize + header.NodesSize
		}
		return s.prune(ctx, "", snapshot)
	}}
	if _, err := s.prune(ctx, "", 0); err != nil { // even an empty file needs free space
		return err
	}
	err := s.Directory.Put(ctx, name, func(w io.Writer) error {
		bounded.w = w
		return write(bounded)
	}, check)
	if err != nil {
		return err
	}
	_, err = s.prune(ctx, name, snapshot)
	return err
}

// prune removes the oldest backups until the rest fit into their share of the disk, and there is free space for a
// backup of twice the size of the newest. The newest backup always stays. It returns how large the next backup may
// be. Snapshot is the size of a Raft snapshot in bytes, or 0 if that is not known.
func (s boundedShelf) prune(ctx context.Context, newest string, snapshot int64) (freeSpace int64, err error) {
	files, total, err := s.files(ctx, newest)
	if err != nil {
		return 0, err
	}
	free, size, err := s.space(string(s.Directory))
	if err != nil {
		return 0, err
	}
	for {
		// A backup may take a third of the usable space, and must leave space for two snapshots.
		freeSpace = max(min((free-raftSpace)/3, free-raftSpace-2*snapshot), 0)
		if len(files) <= 1 || total <= size/backupShare && freeSpace >= 2*files[len(files)-1].Size() {
			return freeSpace, nil
		}
		if err := s.Remove(ctx, files[0].Name()); err != nil {
			return 0, err
		}
		total -= files[0].Size()
		free += files[0].Size()
		files = files[1:]
	}
}

// files returns the backups, the oldest first, and their total size. The one called newest comes
// last, whatever the clock has said.
func (s boundedShelf) files(ctx context.Context, newest string) (files []fs.FileInfo, total int64, err error) {
	names, err := s.List(ctx, "")
	if err != nil {
		return nil, 0, err
	}
	for _, name := range names {
		if !backup.IsName(name) {
			continue
		}
		info, err := os.Stat(filepath.Join(string(s.Directory), name))
		if err != nil {
			return nil, 0, err
		}
		files = append(files, info)
		total += info.Size()
	}
	slices.SortStableFunc(files, func(a, b fs.FileInfo) int {
		switch newest {
		case a.Name():
			return 1
		case b.Name():
			return -1
		}
		return a.ModTime().Compare(b.ModTime())
	})
	return files, total, nil
}

// boundedWriter fails once more than limit bytes are written to it.
type boundedWriter struct {
	w              io.Writer
	freeSpace      func(first []byte) (int64, error) // called with the first write; returns limit
	written, limit int64
}

func (b *boundedWriter) Write(p []byte) (_ int, err error) {
	if b.written == 0 {
		if b.limit, err = b.freeSpace(p); err != nil {
			return 0, err
		}
	}
	b.written += int64(len(p))
	if b.written > b.limit {
		return 0, fmt.Errorf("the disk has no room for a backup of more than %s; free some space, or set backup-dir", health.Size(b.limit))
	}
	return b.w.Write(p)
}
