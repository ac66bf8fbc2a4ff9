package raftdir

import (
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/durable"
	"github.com/dfs-go/dfs-go/internal/localfs/owner"
)

// What raft's FileSnapshotStore has in a directory.
const (
	retainedSnapshots = 2
	snapshotsName     = "snapshots" // a subdirectory, with a directory for each snapshot

	snapshotMeta  = "meta.json"
	snapshotState = "state.bin"
	snapshotTmp   = ".tmp" // ends the name of one that is being made

	maxSnapshotMeta  = 1 << 20 // bytes: a configuration of a few members
	maxSnapshotState = 1 << 41 // bytes
)

// Snapshots wraps raft's snapshot store. It syncs a snapshot while it is written, verifies it when it is opened
// (verify.go), and returns readers from which MetaOf gets the last index and term.
type Snapshots struct {
	raft.SnapshotStore
	dir   string       // what the store was made with
	check func() error // that the directory is still the one that was opened; nil for none
	moved func()       // reports progress: a piece was written or verified; may be nil

	written  *atomic.Int64 // counts the bytes of all snapshots written; may be nil
	verified *atomic.Value // the ID of the snapshot that Open last found intact; may be nil
}

// Create is part of raft.SnapshotStore. It begins a snapshot, unless another directory has replaced the one that
// was opened: with a snapshot in it, that other directory would look like a NameNode's.
func (s Snapshots) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration, configurationIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	if s.check != nil {
		if err := s.check(); err != nil {
			return nil, err
		}
	}
	sink, err := s.SnapshotStore.Create(version, index, term, configuration, configurationIndex, trans)
	if err != nil {
		return nil, errors.Join(err, s.removeUnfinished(err))
	}
	// Raft does not hand out the file that it writes, so open it a second time, to sync and to truncate it.
	unfinished := filepath.Join(s.dir, snapshotsName, sink.ID()+snapshotTmp)
	state, err := os.OpenFile(filepath.Join(unfinished, snapshotState), os.O_WRONLY, 0)
	if err != nil {
		return nil, errors.Join(err, sink.Cancel())
	}
	return &watchedSink{SnapshotSink: sink, unfinished: unfinished, state: state, steady: durable.Steady(sink, state.Sync), moved: s.moved, written: s.written}, nil
}

// removeUnfinished removes the directory of a snapshot in which raft could not make its files. It takes the
// directory's name from the path in failure, because other unfinished directories may belong to snapshots under way.
func (s Snapshots) removeUnfinished(failure error) error {
	var file *fs.PathError
	if !errors.As(failure, &file) {
		return nil
	}
	name := filepath.Base(filepath.Dir(file.Path))
	if !strings.HasSuffix(name, snapshotTmp) {
		return nil
	}
	return os.RemoveAll(filepath.Join(s.dir, snapshotsName, name))
}

// watchedSink syncs a snapshot while it is written, tells of each write, and leaves nothing
// behind of a snapshot that fails.
type watchedSink struct {
	raft.SnapshotSink
	unfinished string        // the directory, until the snapshot is whole
	state      *os.File      // state.bin in that directory; nil after Close or Cancel
	steady     io.Writer     // writes to the sink, and syncs state at intervals
	moved      func()        // see Snapshots
	written    *atomic.Int64 // see Snapshots
}

// Close is part of raft.SnapshotSink.
func (s *watchedSink) Close() error { return s.end(s.SnapshotSink.Close()) }

// Cancel is part of raft.SnapshotSink.
func (s *watchedSink) Cancel() error { return s.end(s.SnapshotSink.Cancel()) }

// end closes s.state, and returns failure, the result of raft's Close or Cancel. If that has failed, end also frees
// the snapshot's disk space. On a full disk raft's sink neither removes nor closes its file, which would keep every
// later snapshot from fitting.
func (s *watchedSink) end(failure error) error {
	state := s.state
	if state == nil {
		return failure
	}
	s.state = nil
	defer state.Close() // nothing was written through it
	if failure == nil {
		return nil
	}
	if err := os.RemoveAll(s.unfinished); err != nil {
		return errors.Join(failure, err)
	}
	info, err := state.Stat()
	if err != nil {
		return errors.Join(failure, err)
	}
	// Raft's open descriptor keeps the blocks of the removed file, so truncate it. But if the file still has a name,
	// raft had renamed the directory before the failure. Then the snapshot is complete, and must stay.
	if stat, ok := info.Sys().(*syscall.Stat_t); ok && stat.Nlink == 0 {
		return errors.Join(failure, state.Truncate(0))
	}
	return failure
}

// Write is part of raft.SnapshotSink.
func (s *watchedSink) Write(p []byte) (int, error) {
	n, err := s.steady.Write(p)
	if s.written != nil {
		s.written.Add(int64(n))
	}
	if s.moved != nil {
		s.moved()
	}
	return n, err
}

// Last returns the index that the newest snapshot covers, 0 for none.
func (s Snapshots) Last() (uint64, error) {
	metas, err := s.List()
	if err != nil || len(metas) == 0 {
		return 0, err
	}
	return metas[0].Index, nil
}

// snapshotReader is what Open returns. It carries the metadata through raft to MetaOf.
type snapshotReader struct {
	io.Reader
	io.Closer
	meta *raft.SnapshotMeta
}

// MetaOf returns the metadata of the snapshot whose reader raft passes to FSM.Restore.
func MetaOf(r io.ReadCloser) (*raft.SnapshotMeta, error) {
	for {
		switch v := r.(type) {
		case *snapshotReader:
			return v.meta, nil
		case raft.ReadCloserWrapper:
			r = v.WrappedReadCloser()
		default:
			return nil, dfs.Errorf(dfs.Internal, "a snapshot without a last index or term")
		}
	}
}

// checkSnapshotFiles refuses snapshot files that raft would read without end, or block on, such as a device or a
// pipe: raft's store opens whatever has the right name. A snapshot that is merely damaged passes, because raft
// then falls back to another one.
func checkSnapshotFiles(dir string) error {
	dir = filepath.Join(dir, snapshotsName)
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return dfs.Errorf(dfs.Corrupt, "the snapshots cannot be read (%w): %s", err, RejoinAdvice)
	}
	for _, entry := range entries {
		if !entry.IsDir() || strings.HasSuffix(entry.Name(), snapshotTmp) {
			continue // raft passes it over, too
		}
		if err := checkSnapshot(filepath.Join(dir, entry.Name())); err != nil {
			return dfs.Errorf(dfs.Corrupt, "a snapshot cannot be used (%w): %s", err, RejoinAdvice)
		}
	}
	return nil
}

// checkSnapshot checks that the two files of one snapshot are regular files, and not too long; package owner reports
// both faults as Corrupt. It ignores other errors, such as a missing file, because raft skips such a snapshot.
func checkSnapshot(dir string) error {
	content, metaErr := owner.ReadFile(filepath.Join(dir, snapshotMeta), maxSnapshotMeta)
	if dfs.CodeOf(metaErr) == dfs.Corrupt {
		return metaErr
	}
	path := filepath.Join(dir, snapshotState)
	if err := owner.CheckFile(path, maxSnapshotState); dfs.CodeOf(err) == dfs.Corrupt {
		return err
	}
	var meta struct{ Size int64 }
	if metaErr != nil || json.Unmarshal(content, &meta) != nil {
		return nil // raft passes it over
	}
	info, err := os.Stat(path)
	if err == nil && info.Size() > meta.Size {
		return dfs.Errorf(dfs.Corrupt, "%s has %d bytes instead of %d", path, info.Size(), meta.Size)
	}
	return nil
}
