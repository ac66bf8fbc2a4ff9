package raftdir

import (
	"context"
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bbolterrors "go.etcd.io/bbolt/errors"

	"github.com/dfs-go/dfs-go/cluster/internal/wal"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/owner"
	"github.com/dfs-go/dfs-go/internal/runclock"
)

const (
	storeName    = "raft.db"
	storeTmpName = "raft.db.tmp"
	lockTimeout  = 2 * time.Second // to wait for the file lock of raft.db
	checksumSize = 4               // bytes of the CRC-32C at the end of an entry
	deleteBatch  = 8192            // entries that one transaction deletes
	maxStoreSize = 1 << 40         // bytes of raft.db; it is mapped, not read
)

// Store keeps the log, the term and the vote in one bbolt file, and the newest
// entries in a journal in front of it. Beyond those it
//
//   - ends every entry with a CRC-32C and checks it on the way back, since an
//     entry may lie on the disk for days before a follower needs it;
//   - reports a write that fails, or that takes longer than timeout, and writes
//     nothing more after that: a leader with a broken disk would otherwise go
//     on sending heartbeats and keep the whole group from working. A disk that
//     is merely full is no such failure: see space.go.
type Store struct {
	bolt    *raftboltdb.BoltStore // raft.db
	log     *wal.Log              // the journal and bolt, as one log
	timeout time.Duration         // Config.Timeout
	report  func(error)           // Config.Report
	space   *spaceReserver
	broken  atomic.Bool // writing has failed or was stopped, for good
	cut     atomic.Bool // the end of the log was deleted, and nothing was stored since
	leads   func() bool // Config.Leads; nil counts as not leading
	votes   *votes      // the current term and the vote; see vote.go
	stats   stats

	replicates func() bool // see Config.Replicates; nil: never
	reporting  sync.Once   // only the first failure is reported
}

// OpenStore opens the store in dir and makes it when there is none. report is
// called with the reason when the node must not go on.
func OpenStore(dir string, timeout time.Duration, report func(error)) (*Store, error) {
	return openStore(dir, timeout, report, monitor{})
}

// openStore is OpenStore with callbacks that observe the fsyncs of the journal. The caller sets those in the
// monitor disk, and openStore sets disk.store.
func openStore(dir string, timeout time.Duration, report func(error), disk monitor) (*Store, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, dfs.Errorf(dfs.Internal, "cannot make the directory of the Raft log: %w", err)
	}
	path := filepath.Join(dir, storeName)
	err := owner.CheckFile(path, maxStoreSize)
	if errors.Is(err, fs.ErrNotExist) {
		if err := refuseJournalAlone(dir); err != nil {
			return nil, err
		}
		err = createStore(dir)
	}
	if err == nil {
		err = checkNotEmpty(path)
	}
	if dfs.CodeOf(err) == dfs.Corrupt {
		return nil, openFailure(path, err)
	}
	if err != nil {
		return nil, dfs.Errorf(dfs.Internal, "cannot use the Raft log in %s: %w", dir, err)
	}
	if err := readThrough(path); err != nil {
		return nil, openFailure(path, err)
	}
	bolt, err := raftboltdb.New(boltOptions(path))
	if err != nil {
		return nil, openFailure(path, err)
	}
	reserver := &spaceReserver{path: path, reserve: spaceReserve, allocate: takeBlocks, free: freeBytes}
	if copiesOnWrite(dir) {
		reserver.ballast = openBallast(dir)
	}
	s := &Store{bolt: bolt, timeout: timeout, report: report, space: reserver}
	if s.votes, err = openVotes(bolt, s.write); err != nil {
		return nil, errors.Join(openFailure(path, err), bolt.Close())
	}
	disk.store = s
	if s.log, err = openJournal(filepath.Join(dir, journalName), bolt, s.attempt, disk); err != nil {
		return nil, errors.Join(err, bolt.Close())
	}
	return s, nil
}

// checkNotEmpty refuses a file without anything in it, which bbolt would take for a
// new one.
func checkNotEmpty(path string) error {
	info, err := os.Stat(path)
	if err == nil && info.Size() == 0 {
		return dfs.Errorf(dfs.Corrupt, "it is empty")
	}
	return err
}

func boltOptions(path string) raftboltdb.Options {
	return raftboltdb.Options{
		Path: path,
		BoltOptions: &bbolt.Options{
			Timeout:        lockTimeout,
			NoFreelistSync: true, // else each commit rewrites a list that only grows
			FreelistType:   bbolt.FreelistMapType,
		},
	}
}

// readOnlyOptions returns the options to open raft.db for reading. Call unlock before the database is closed:
// bbolt does not unlock a file that it has opened for reading.
func readOnlyOptions() (options *bbolt.Options, unlock func()) {
	var file *os.File
	open := func(name string, flag int, mode os.FileMode) (_ *os.File, err error) {
		file, err = os.OpenFile(name, flag, mode)
		return file, err
	}
	return &bbolt.Options{Timeout: lockTimeout, ReadOnly: true, OpenFile: open}, func() { owner.Unlock(file) }
}

// createStore creates an empty raft.db in dir. It builds the file under another name and renames it, so that
// a crash cannot leave a raft.db that cannot be opened.
func createStore(dir string) error {
	tmp := filepath.Join(dir, storeTmpName)
	if err := os.Remove(tmp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	bolt, err := raftboltdb.New(boltOptions(tmp))
	if err != nil {
		return err
	}
	if err := bolt.Close(); err != nil {
		return err
	}
	if err := syncFile(tmp); err != nil {
		return err
	}
	if err := os.Rename(tmp, filepath.Join(dir, storeName)); err != nil {
		return err
	}
	if err := syncFile(dir); err != nil {
		return err
	}
	return syncFile(filepath.Dir(dir))
}

// syncFile makes a file, or the names in a directory, durable.
func syncFile(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	return f.Sync()
}

// readThrough visits every page that holds data. bbolt reacts to damage with
// panics, some of them in goroutines of its own where nobody can catch them;
// here they become an error, before it is opened for writing.
func readThrough(path string) (err error) {
	defer DamageAsError(&err)()
	options, unlock := readOnlyOptions()
	db, err := bbolt.Open(path, 0o600, options)
	if err != nil {
		return err
	}
	defer db.Close()
	defer unlock()
	return db.View(func(tx *bbolt.Tx) error {
		if err := checkLength(tx); err != nil {
			return err
		}
		return tx.ForEach(func(_ []byte, b *bbolt.Bucket) error {
			return b.ForEach(func(_, _ []byte) error { return nil })
		})
	})
}

// checkLength finds a file that was cut off: pages that are missing at the end
// need not hold data today, but will be written to as if they existed.
func checkLength(tx *bbolt.Tx) error {
	info, err := os.Stat(tx.DB().Path())
	if err != nil {
		return err
	}
	if info.Size() < tx.Size() {
		return dfs.Errorf(dfs.Corrupt, "it is %d bytes long instead of %d", info.Size(), tx.Size())
	}
	return nil
}

// DamageAsError turns a panic, and a fault in mapped memory, into an error.
// Use it as: defer DamageAsError(&err)()
func DamageAsError(err *error) func() {
	before := debug.SetPanicOnFault(true)
	return func() {
		if p := recover(); p != nil {
			*err = dfs.Errorf(dfs.Corrupt, "damaged: %v", p)
		}
		debug.SetPanicOnFault(before)
	}
}

// RejoinAdvice is what an operator is to do with a member that has forgotten something.
const RejoinAdvice = "remove this NameNode from the group (dfs admin remove ID), move its whole meta-dir away, and let it join again with a new one"

// MustRejoin marks the errors of an open log whose message includes RejoinAdvice, so that callers do not add it again.
const MustRejoin dfs.Reason = "must_rejoin"

// openFailure turns an error in opening path into one that tells the operator what to do.
func openFailure(path string, err error) error {
	switch {
	case errors.Is(err, bbolterrors.ErrTimeout):
		return dfs.Errorf(dfs.Conflict, "%s is in use by another process: stop that one first", path)
	case errors.Is(err, fs.ErrPermission):
		return dfs.Errorf(dfs.Internal, "may not open %s: %w", path, err)
	case isFull(err):
		return dfs.Errorf(dfs.NoSpace, "no space for %s: free some space on that disk: %w", path, err)
	}
	return dfs.Errorf(dfs.Corrupt, "cannot open %s: %w: %s", path, err, RejoinAdvice)
}

// Close stores the exact term and vote, moves the journal's entries to raft.db, and closes both files. If writing
// has failed before, or the disk is full, the journal keeps its entries for the next start.
func (s *Store) Close() error {
	defer s.space.close()
	s.votes.background.Wait()
	var voteErr, logErr error
	if !s.broken.Load() {
		voteErr = s.votes.settle()
		if dfs.CodeOf(voteErr) == dfs.NoSpace {
			voteErr = nil // the reserved term stays, which is safe (see votes)
		}
	}
	if s.broken.Load() { // read again, because settle may have failed
		logErr = s.log.Stop()
	} else {
		logErr = s.log.Close()
	}
	if refusedForSpace(logErr) {
		logErr = nil
	}
	return errors.Join(voteErr, logErr, s.bolt.Close())
}

// fail stops all writing, and reports err if it is the first failure. Every caller waits until that report is
// done, because the report disconnects this member: after some failures raft would go on as if there were none.
func (s *Store) fail(err error) error {
	s.broken.Store(true)
	s.reporting.Do(func() { s.report(err) })
	return err
}

// write runs a single write with all three safeguards below: attempt handles its failure, watchEssential a full
// disk, and watch a disk that hangs. what names the write in errors.
func (s *Store) write(what string, f func() error) error {
	return s.attempt(what, func() error { return s.watchEssential(what, f) })
}

// watchEssential is watch for a write that Raft cannot do without. On a full disk it may use up the reserve
// (space.go).
func (s *Store) watchEssential(what string, f func() error) error {
	return s.space.spendOn(func() error { return s.watch(what, f) })
}

// watch runs the write f, and fails the store if f takes longer than s.timeout. Raft would go on sending
// heartbeats for a leader whose disk hangs (hashicorp/raft#503).
func (s *Store) watch(what string, f func() error) error {
	watchdog := runclock.AfterFunc(s.timeout, func() {
		_ = s.fail(dfs.Errorf(dfs.Internal, "the disk has not completed a write (%s) for %s", what, s.timeout)) // reported
	})
	defer watchdog.Stop()
	return f()
}

// attempt runs the change f, unless the store has failed. An error of f fails the store, except that a full disk
// only returns NoSpace.
func (s *Store) attempt(what string, f func() error) error {
	if s.broken.Load() {
		return dfs.Errorf(dfs.Internal, "the Raft log is closed to writing after a failure")
	}
	switch err := f(); {
	case refusedForSpace(err):
		return dfs.Errorf(dfs.NoSpace, "the disk is full (%s): %w", what, err) // not fatal here; see StoreLogs
	case err != nil:
		return s.fail(dfs.Errorf(dfs.Internal, "the disk failed (%s): %w", what, err))
	}
	return nil
}

// FirstIndex is part of raft.LogStore.
func (s *Store) FirstIndex() (uint64, error) { return s.log.FirstIndex() }

// LastIndex is part of raft.LogStore.
func (s *Store) LastIndex() (uint64, error) { return s.log.LastIndex() }

// GetLog is part of raft.LogStore.
func (s *Store) GetLog(index uint64, entry *raft.Log) error {
	err := s.log.GetLog(index, entry)
	if errors.Is(err, raft.ErrLogNotFound) {
		return err // not wrapped, because raft compares it with ==
	}
	if err == nil {
		err = unseal(index, entry)
	}
	if err != nil {
		return s.fail(dfs.Because(MustRejoin, dfs.Errorf(dfs.Corrupt, "entry %d of the Raft log is damaged (%w): %s", index, err, RejoinAdvice)))
	}
	return nil
}

// StoreLog is part of raft.LogStore.
func (s *Store) StoreLog(entry *raft.Log) error { return s.StoreLogs([]*raft.Log{entry}) }

// StoreLogs is part of raft.LogStore. It appends entries to the log. A full disk is returned as NoSpace, and is
// fatal only where raft would go on as if the entries were stored (see raftAssumesStored).
func (s *Store) StoreLogs(entries []*raft.Log) error {
	err := s.storeLogs(entries)
	if err == nil {
		s.cut.Store(false)
		s.votes.settleInBackground()
		for _, entry := range entries {
			s.stats.logBytes.Add(EntrySize(entry))
		}
		return nil
	}
	if s.raftAssumesStored(entries) {
		return s.fail(dfs.Errorf(dfs.Internal, "the Raft log could not store entries that Raft relies on (%w); if the disk is full, free some space; then start this NameNode again", err))
	}
	return err
}

// raftAssumesStored tells whether raft's own state would be wrong, until a restart, after a failure to store entries.
func (s *Store) raftAssumesStored(entries []*raft.Log) bool {
	if s.cut.Load() {
		// Raft has just deleted conflicting entries to store these. It still believes in the old end of the log,
		// and would acknowledge entries after a hole.
		return true
	}
	// A leader takes a configuration for the latest even if it could not store it.
	return s.isLeader() && slices.ContainsFunc(entries, isConfiguration)
}

func (s *Store) isLeader() bool { return s.leads != nil && s.leads() }

func isConfiguration(entry *raft.Log) bool { return entry.Type == raft.LogConfiguration }

func isCommand(entry *raft.Log) bool { return entry.Type == raft.LogCommand }

func (s *Store) storeLogs(entries []*raft.Log) error {
	if err := s.space.admit(s.log.Pending()); err != nil {
		return err
	}
	// Only a follower's commands are checked here, because an error would make a leader step down. A leader makes
	// the same check earlier, with Dir.AdmitCommands.
	if !s.isLeader() && slices.ContainsFunc(entries, isCommand) {
		if err := s.space.admitCommands(); err != nil {
			return err
		}
	}
	sealed := make([]*raft.Log, len(entries))
	for i, entry := range entries {
		sealed[i] = seal(entry)
	}
	store := s.log.StoreLogs
	if s.maySyncLater(entries) {
		store = s.log.StartLogs
	}
	return s.attempt("log entries", func() error { return store(sealed) })
}

// maySyncLater tells whether StoreLogs may return before entries are durable. Raft counts them as stored here at
// once. That is safe only on a leader that needs a follower's response to commit, because such responses are held back
// until AwaitDurable returns. Configurations are excluded, as one may leave this member as the only voter.
func (s *Store) maySyncLater(entries []*raft.Log) bool {
	return s.replicates != nil && s.replicates() && !slices.ContainsFunc(entries, isConfiguration)
}

// AwaitDurable returns nil once the entries up to index, as far as the log has them now,
// are durable. It returns an error if they never will be, or when ctx ends.
func (s *Store) AwaitDurable(ctx context.Context, index uint64) error {
	return s.log.AwaitDurable(ctx, index)
}

// DeleteRange is part of raft.LogStore. Appends wait while entries are deleted, so a
// long range at either end of the log goes in batches, from that end inwards: the log
// has no hole after any of them.
func (s *Store) DeleteRange(first, last uint64) error {
	logFirst, err := s.FirstIndex()
	if err != nil {
		return err
	}
	logLast, err := s.LastIndex()
	if err != nil {
		return err
	}
	remove := func(from, to uint64) error {
		return s.attempt("deleting log entries", func() error { return s.log.DeleteRange(from, to) })
	}
	switch {
	case last >= logLast: // the range includes the end of the log: delete backwards
		s.cut.Store(true)
		lowest := max(first, logFirst)
		for to := logLast; to >= lowest+deleteBatch; to -= deleteBatch {
			if err := remove(to-deleteBatch+1, to); err != nil {
				return err
			}
		}
	case first <= logFirst: // the range includes the beginning of the log: delete forwards
		for from := logFirst; from+deleteBatch <= last; from += deleteBatch {
			if err := remove(from, from+deleteBatch-1); err != nil {
				return err
			}
		}
	}
	return remove(first, last) // what the batches have left of the range
}

// seal returns a copy of entry, for the disk only, whose data ends with the
// checksum.
func seal(entry *raft.Log) *raft.Log {
	sealed := *entry
	sealed.Data = make([]byte, 0, len(entry.Data)+checksumSize)
	sealed.Data = append(sealed.Data, entry.Data...)
	sealed.Data = binary.BigEndian.AppendUint32(sealed.Data, uint32(entryChecksum(entry)))
	return &sealed
}

// unseal undoes seal in place. It fails if the checksum is wrong, or if entry is not the one at index.
func unseal(index uint64, entry *raft.Log) error {
	n := len(entry.Data) - checksumSize
	if n < 0 || entry.Index != index {
		return errors.New("not an entry")
	}
	want := dfs.Checksum(binary.BigEndian.Uint32(entry.Data[n:]))
	entry.Data = entry.Data[:n:n]
	if got := entryChecksum(entry); got != want {
		return errors.New("checksum " + got.String() + " instead of " + want.String())
	}
	return nil
}

// entryChecksum covers everything that raft acts on.
func entryChecksum(entry *raft.Log) dfs.Checksum {
	head := make([]byte, 0, 17) // index 8, term 8, type 1
	head = binary.BigEndian.AppendUint64(head, entry.Index)
	head = binary.BigEndian.AppendUint64(head, entry.Term)
	head = append(head, byte(entry.Type))
	return dfs.ChecksumOf(head).Update(entry.Data).Update(entry.Extensions)
}
