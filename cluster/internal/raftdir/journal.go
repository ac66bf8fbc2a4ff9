package raftdir

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/dfs-go/dfs-go/cluster/internal/wal"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const journalName = "raft.journal"

// journalKey is the key in raft.db that says which journal belongs to it. It is
// there before the journal gets its first entry.
var journalKey = []byte("dfs-journal")

// openJournal opens the journal: the append-only file that takes new entries before they are copied to bolt, which
// is raft.db (see package wal). It creates the journal if raft.db, being new or of an earlier version, has none yet.
func openJournal(path string, bolt *raftboltdb.BoltStore, guard wal.Guard, disk monitor) (*wal.Log, error) {
	var log *wal.Log
	err := func() (err error) {
		defer DamageAsError(&err)() // opening the journal reads raft.db, which panics if it is damaged
		id, err := journalID(path, bolt)
		if err == nil {
			log, err = wal.OpenMonitored(path, id, monitoredStore{bolt, disk}, guard, disk)
		}
		return err
	}()
	if err != nil {
		return nil, openFailure(path, err)
	}
	return log, nil
}

// monitor puts each system call on the journal, and each transaction of raft.db, under a timeout of its own
// (Store.watch). One timeout for a whole operation would mistake a slow disk for a hung one: deleting entries takes
// five fsyncs, and may first have to wait for five more.
type monitor struct {
	store      *Store
	synced     func(time.Duration) // Config.Synced; may be nil
	beforeSync func()              // Config.BeforeSync; may be nil
}

// Write is part of wal.Monitor.
func (m monitor) Write(write func() error) error { return m.store.watchEssential("log entries", write) }

// Sync is part of wal.Monitor.
func (m monitor) Sync(sync func() error) error {
	began := time.Now()
	err := m.store.watch("log entries", func() error {
		if m.beforeSync != nil {
			m.beforeSync()
		}
		return sync()
	})
	took := time.Since(began)
	m.store.stats.recordSync(began.Add(took), took)
	if m.synced != nil {
		m.synced(took)
	}
	return err
}

// monitoredStore is raft.db as the journal sees it, with a timeout on each transaction.
type monitoredStore struct {
	raft.LogStore
	disk monitor
}

// StoreLogs is part of raft.LogStore.
func (s monitoredStore) StoreLogs(entries []*raft.Log) error {
	return s.disk.store.watch("log entries", func() error { return s.LogStore.StoreLogs(entries) })
}

// DeleteRange is part of raft.LogStore.
func (s monitoredStore) DeleteRange(first, last uint64) error {
	return s.disk.store.watch("log entries", func() error { return s.LogStore.DeleteRange(first, last) })
}

// journalID returns the ID of the journal that belongs to raft.db. If there is none yet, it creates the journal.
func journalID(path string, bolt *raftboltdb.BoltStore) (wal.ID, error) {
	var id wal.ID
	known, err := bolt.Get(journalKey)
	if err == nil {
		if len(known) != len(id) {
			return id, dfs.Errorf(dfs.Corrupt, "its ID in raft.db has an invalid length of %d bytes", len(known))
		}
		return wal.ID(known), nil
	}
	if !errors.Is(err, raftboltdb.ErrKeyNotFound) {
		return id, err
	}
	// raft.db names no journal yet. A crash between the Create and the Set below may have left one, which is
	// empty, and so safe to replace.
	switch empty, err := wal.Empty(path); {
	case errors.Is(err, fs.ErrNotExist): // the usual case: it is created below
	case err != nil:
		return id, err
	case !empty:
		return id, dfs.Errorf(dfs.Corrupt, "it holds entries, but raft.db is older than it")
	}
	if _, err := rand.Read(id[:]); err != nil {
		return id, err
	}
	if err := wal.Create(path, id); err != nil {
		return id, err
	}
	return id, bolt.Set(journalKey, id[:])
}

// refuseJournalAlone is called when dir has no raft.db, and fails if dir has a journal. Such a member has lost its
// votes and most of its entries, and must not start as if it were new.
func refuseJournalAlone(dir string) error {
	path := filepath.Join(dir, journalName)
	_, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = dfs.Errorf(dfs.Corrupt, "the Raft log is gone: there is no %s beside it", storeName)
	}
	return openFailure(path, err)
}
