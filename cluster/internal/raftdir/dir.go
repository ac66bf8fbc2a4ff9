package raftdir

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/owner"
	"github.com/dfs-go/dfs-go/internal/runclock"
)

// watchInterval is how often Watch checks that the directory is still in place. Entries that are written to
// files which were deleted or moved would be acknowledged, and then lost at the next start.
const watchInterval = time.Second

// Config is what Open needs. BeforeSync, Free, Leads, Moved, Replicates and Synced may be left out.
type Config struct {
	Path    string        // of the directory
	Timeout time.Duration // a write that takes longer is reported
	Report  func(error)   // called with the failure after which nothing may be written
	Leads   func() bool   // whether this member leads

	Check   func() error                          // whether Path is still the directory that was opened
	Moved   func()                                // progress: a piece of a snapshot was received, verified or written
	Verify  func(io.Reader) error                 // whether a state can be read from a snapshot
	Foresee func(index uint64, data []byte)       // Open calls it for each command after the newest snapshot, in order
	Free    func(directory string) (int64, error) // free bytes; nil asks the file system
	Synced  func(time.Duration)                   // told how long each fsync of the journal took
	Logger  hclog.Logger

	// BeforeSync runs before each fsync of the journal, and counts as part of it. It is for tests.
	BeforeSync func()

	// KeepLog keeps the entries since the older of the two retained snapshots, even if raft asks to compact them.
	KeepLog bool

	// Replicates tells whether this member leads and needs another voter's response to
	// commit. Then Store.StoreLogs returns before its fsync, and the caller must keep
	// responses from raft until Store.AwaitDurable returns.
	Replicates func() bool
}

// Dir is the directory of a member that runs.
type Dir struct {
	Store     *Store // entries, terms and votes
	Log       *Log   // the entries as raft sees them
	Snapshots Snapshots
	Incoming  *Incoming // snapshots of leaders
	HadState  bool      // it had been used before it was opened

	path  string
	check func() error // Config.Check
	files owner.Opened // which files were opened, so that Check notices a replacement

	// snapshotsDir stays open, because overlayfs gives a directory that nobody uses a new inode
	// number at any time. Check would take it for another one.
	snapshotsDir *os.File
}

// Open opens the directory of a member, and makes it when there is none. All
// damage that stands in the way comes back as an error.
func Open(c Config) (*Dir, error) {
	store, err := openStore(c.Path, c.Timeout, c.Report, monitor{synced: c.Synced, beforeSync: c.BeforeSync})
	if err != nil {
		return nil, err
	}
	if c.Free != nil {
		store.space.free = c.Free
	}
	store.leads, store.replicates = c.Leads, c.Replicates
	d := &Dir{Store: store, path: c.Path, check: c.Check}
	d.Incoming = NewIncoming(c.Path)
	d.Incoming.free = store.space.free
	d.Incoming.full = store.space.full.Load
	d.Incoming.verify = c.Verify
	if c.Moved != nil {
		d.Incoming.moved = c.Moved
	}
	if err := d.read(c); err != nil {
		d.Close() // err matters more than a failure to close
		return nil, err
	}
	return d, nil
}

// read removes unfinished snapshots, opens the snapshots and the log, and checks that they belong together.
func (d *Dir) read(c Config) (err error) {
	defer DamageAsError(&err)()
	if err := d.Incoming.clear(); err != nil {
		return err
	}
	if err := d.remember(storeName, journalName); err != nil {
		return err
	}
	if err := checkSnapshotFiles(d.path); err != nil {
		return err
	}
	snapshots, err := raft.NewFileSnapshotStoreWithLogger(d.path, retainedSnapshots, c.Logger)
	if err != nil {
		return dfs.Errorf(dfs.Internal, "cannot use %s: %w", filepath.Join(d.path, snapshotsName), err)
	}
	if d.snapshotsDir, err = os.Open(filepath.Join(d.path, snapshotsName)); err != nil {
		return dfs.Errorf(dfs.Internal, "cannot use %s: %w", d.path, err)
	}
	if err := d.remember(snapshotsName); err != nil {
		return err
	}
	d.Snapshots = Snapshots{
		SnapshotStore: snapshots, dir: d.path, check: d.Check, moved: c.Moved, written: &d.Store.stats.snapshotBytes, verified: new(atomic.Value),
	}
	cache, err := raft.NewLogCache(logCacheSize, d.Store)
	if err != nil {
		return err
	}
	d.Log = &Log{LogStore: cache}
	if c.KeepLog {
		d.Log.keepFor = d.Snapshots
	}
	if err := d.Log.rebaseAtStart(d.Snapshots); err != nil {
		return err
	}
	if d.HadState, err = hasState(d.Log, d.Store, d.Snapshots); err != nil {
		return err
	}
	if err := checkStoredTerm(d.Store, d.Snapshots); err != nil {
		return dfs.Errorf(dfs.Corrupt, "cannot continue from %s: %w: %s", d.path, err, RejoinAdvice)
	}
	if err := d.foresee(c.Foresee); err != nil {
		return dfs.Errorf(dfs.Corrupt, "cannot continue from the Raft log in %s: %w: %s", d.path, err, RejoinAdvice)
	}
	return nil
}

// Check returns an error if the directory, or a file that was opened in it, has been moved or replaced.
func (d *Dir) Check() error {
	if err := d.check(); err != nil {
		return err
	}
	if err := d.files.Check(); err != nil {
		return dfs.Because(MustRejoin, dfs.Errorf(dfs.Internal, "the Raft log in %s was moved or replaced while open (%w), so writes that this NameNode acknowledges would be lost; put the directory back, and start this NameNode again; if it is lost: %s", d.path, err, RejoinAdvice))
	}
	return nil
}

// Watch calls Check every second, and returns nil when ctx ends. It returns an error as soon as
// the directory was removed, moved, unmounted or replaced, or a check hangs.
func (d *Dir) Watch(ctx context.Context) error {
	timer := time.NewTicker(watchInterval)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
		case <-ctx.Done():
			return nil
		}
		if err := d.checkInTime(); err != nil {
			return err
		}
	}
}

// checkInTime is Check, but does not wait for a disk that hangs.
func (d *Dir) checkInTime() error {
	response := make(chan error, 1)
	go func() { response <- d.Check() }() // if it hangs, Watch returns, so such goroutines do not pile up
	timedOut := make(chan struct{})
	timeout := runclock.AfterFunc(d.Store.timeout, func() { close(timedOut) })
	defer timeout.Stop()
	select {
	case err := <-response:
		return err
	case <-timedOut:
		return dfs.Errorf(dfs.Internal, "the disk has not responded for %s to a check of %s; repair it, and start this NameNode again", d.Store.timeout, d.path)
	}
}

// Full tells whether the disk had no space for more log at the last LookForSpace.
func (d *Dir) Full() bool { return d.Store.space.full.Load() }

// AdmitCommands returns NoSpace when a leader must append no more commands, because the remaining disk space is
// needed for elections.
func (d *Dir) AdmitCommands() error { return d.Store.space.admitCommands() }

// Free is how many bytes were free at the last LookForSpace.
func (d *Dir) Free() int64 { return d.Store.space.lastFree.Load() }

// SetFull makes the disk count as full, or not, with no blocks reserved, until the next LookForSpace. It is for
// tests.
func (d *Dir) SetFull(full bool) {
	d.Store.space.allocated.Store(0)
	d.Store.space.full.Store(full)
}

// LookForSpace reserves the disk space that the log will need, and tells whether the disk is full.
func (d *Dir) LookForSpace() bool { return d.Store.space.look() }

// Term returns the term that was written down last, 0 for none.
func (d *Dir) Term() uint64 {
	term, err := d.Store.GetUint64(keyCurrentTerm)
	if err != nil { // a node without a term
		return 0
	}
	return term
}

// Broken tells whether writing has failed or was stopped.
func (d *Dir) Broken() bool { return d.Store.broken.Load() }

// StopWriting refuses all that is to be written from now on.
func (d *Dir) StopWriting() { d.Store.broken.Store(true) }

// Close is to be called when raft has ended.
func (d *Dir) Close() error {
	if d.snapshotsDir != nil {
		defer d.snapshotsDir.Close() // it was only held
	}
	return d.Store.Close()
}

// remember records the identity of files in the directory, so that Check notices if they are replaced.
func (d *Dir) remember(names ...string) error {
	for _, name := range names {
		if err := d.files.Add(filepath.Join(d.path, name)); err != nil {
			return dfs.Errorf(dfs.Internal, "cannot use %s: %w", d.path, err)
		}
	}
	return nil
}

// foresee calls tell for each command in the log after the newest snapshot, in order.
func (d *Dir) foresee(tell func(index uint64, data []byte)) error {
	metas, err := d.Snapshots.List()
	if err != nil {
		return err
	}
	first, err := d.Log.FirstIndex()
	if err != nil {
		return err
	}
	last, err := d.Log.LastIndex()
	if err != nil {
		return err
	}
	if len(metas) > 0 {
		first = max(first, metas[0].Index+1)
	}
	var entry raft.Log
	for index := max(first, 1); index <= last; index++ {
		if err := d.Log.GetLog(index, &entry); err != nil {
			return err
		}
		if entry.Type == raft.LogCommand {
			tell(index, entry.Data)
		}
	}
	return nil
}

// hasState tells whether a directory was ever used. The result means nothing if there is an error.
//
// It also undoes a bootstrap that a crash has interrupted. A bootstrap stores term 1 and then the first entry, and
// elections begin with term 2. So term 1 without an entry or a snapshot can have no other cause.
func hasState(log raft.LogStore, stable raft.StableStore, snapshots raft.SnapshotStore) (bool, error) {
	has, err := raft.HasExistingState(log, stable, snapshots)
	if err != nil || !has {
		return has, err
	}
	last, err := log.LastIndex()
	if err != nil || last > 0 {
		return true, err
	}
	metas, err := snapshots.List()
	if err != nil || len(metas) > 0 {
		return true, err
	}
	if term, err := stable.GetUint64(keyCurrentTerm); err != nil || term > 1 {
		return true, err
	}
	return false, stable.SetUint64(keyCurrentTerm, 0) // only term 1 is stored: undo the bootstrap
}

// checkStoredTerm refuses a snapshot whose term is later than the stored term, which means that raft.db was lost or
// rolled back. Raft would continue from the snapshot, as a member that has forgotten its votes and the entries
// that it has acknowledged since.
func checkStoredTerm(stable raft.StableStore, snapshots raft.SnapshotStore) error {
	metas, err := snapshots.List()
	if err != nil || len(metas) == 0 {
		return err
	}
	term, err := stable.GetUint64(keyCurrentTerm)
	switch {
	case err != nil && !errors.Is(err, raftboltdb.ErrKeyNotFound):
		return err
	case term < metas[0].Term:
		return dfs.Errorf(dfs.Corrupt, "there is a snapshot of term %d, but the Raft log is gone or too old (term %d)", metas[0].Term, term)
	}
	return nil
}
