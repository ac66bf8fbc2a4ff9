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
	backupShare = 20 // old backups are deleted while all together take more than 1/backupShare of their disk
	// raftSpace is the space that backups leave free for the Raft log. It is less than a DataNode leaves free, so a
	// disk that is full of chunks still takes backups.
	raftSpace = 64 << 20

	// Arguments of prune.
	newestByModTime     = "" // no backup was just written, so the modification times tell which is the newest
	unknownSnapshotSize = 0
)

// boundedShelf is a backup.Shelf, a place for backups, on the disk of the meta-dir. It deletes old backups, and
// refuses new ones, so that the NameNode does not run out of space.
type boundedShelf struct {
	backup.Directory
	space func(dir string) (free, size int64, err error)
}

// BackupShelf returns the directory backups/ as a place for backups that does not fill its disk.
func (d *Dir) BackupShelf() backup.Shelf {
	return boundedShelf{backup.Directory(d.File(Backups)), diskSpace}
}

// OutdatedBackups is the subdirectory that holds the backups of former voters. A restore does not look there.
const OutdatedBackups = "outdated"

// RetireBackups moves the backups of one NameNode from dir into its subdirectory OutdatedBackups, and returns how
// many there were. It leaves the backups of other NameNodes, which may share dir.
func RetireBackups(dir string, cluster dfs.ClusterID, id dfs.NodeID) (moved int, err error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	entries = slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return !backup.IsNameOf(e.Name(), cluster, id) })
	if len(entries) == 0 {
		return 0, nil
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

// Put stores a backup, as backup.Shelf requires, but fails rather than fill the disk. It prunes old backups three
// times: before it creates the file, when the first write reveals the size of a snapshot, and once the new backup
// is complete.
func (s boundedShelf) Put(ctx context.Context, name string, write func(io.Writer) error, check func(io.Reader) error) error {
	if _, err := s.prune(ctx, newestByModTime, unknownSnapshotSize); err != nil { // even an empty file needs free space
		return err
	}
	var snapshotSize int64 = unknownSnapshotSize
	bounded := &boundedWriter{findLimit: func(firstWrite []byte) (int64, error) {
		// The header of an encrypted backup cannot be read here, so its snapshot size stays unknown.
		if header, err := backup.ReadHeader(bytes.NewReader(firstWrite)); err == nil {
			snapshotSize = header.FilesSize + header.NodesSize
		}
		return s.prune(ctx, newestByModTime, snapshotSize)
	}}
	writeBounded := func(w io.Writer) error {
		bounded.w = w
		return write(bounded)
	}
	if err := s.Directory.Put(ctx, name, writeBounded, check); err != nil {
		return err
	}
	_, err := s.prune(ctx, name, snapshotSize)
	return err
}

// prune removes the oldest backups until the rest fit into their share of the disk, and there is free space for a
// backup of twice the size of the newest. The newest backup, which the caller may name, always stays. prune returns
// how large the next backup may be. snapshotSize is the size of a Raft snapshot in bytes.
func (s boundedShelf) prune(ctx context.Context, newest string, snapshotSize int64) (limit int64, err error) {
	files, total, err := s.files(ctx, newest)
	if err != nil {
		return 0, err
	}
	free, diskSize, err := s.space(string(s.Directory))
	if err != nil {
		return 0, err
	}
	for {
		// A backup must leave space for two snapshots. A snapshot is as large as an uncompressed backup, so a backup
		// may take a third of the usable space at most, and less if the snapshots are known to be larger.
		usable := free - raftSpace
		limit = max(min(usable/3, usable-2*snapshotSize), 0)
		if len(files) <= 1 {
			return limit, nil
		}
		withinShare := total <= diskSize/backupShare
		nextFits := limit >= 2*files[len(files)-1].Size()
		if withinShare && nextFits {
			return limit, nil
		}
		if err := s.Remove(ctx, files[0].Name()); err != nil {
			return 0, err
		}
		total -= files[0].Size()
		free += files[0].Size()
		files = files[1:]
	}
}

// files returns the backups, the oldest first, and their total size. The backup whose name is in newest
// comes last even if its modification time is older, because the clock may have been set back.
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
	findLimit      func(firstWrite []byte) (int64, error) // called with the first write, to set limit
	written, limit int64
}

func (b *boundedWriter) Write(p []byte) (_ int, err error) {
	if b.written == 0 {
		if b.limit, err = b.findLimit(p); err != nil {
			return 0, err
		}
	}
	b.written += int64(len(p))
	if b.written > b.limit {
		return 0, fmt.Errorf("the disk has no room for a backup of more than %s; free some space, or set backup-dir", health.Size(b.limit))
	}
	return b.w.Write(p)
}
