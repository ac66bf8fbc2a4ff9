package wal

import (
	"bytes"
	"errors"
	"os"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	fileSize    = 8 << 20  // bytes; also bounds what is held in memory
	maxFileSize = 64 << 20 // bytes; Open refuses a longer file
)

// Guard runs write, and reports it if it fails or takes too long; what names the write in that report. A Guard
// may also return an error without running write.
type Guard func(what string, write func() error) error

// settings holds the values and functions that tests replace.
type settings struct {
	interval   time.Duration // how long the mover waits before it carries pending entries
	batchBytes int64         // pending bytes at which it stops waiting
	read       func(path string) ([]byte, error)
	open       func(path string) (storage, error)
}

// checkpointDelay is the default of settings.interval. Within two seconds of each entry, a leader appends a second
// entry that notes the first as durable. The delay is longer than that, so that in a quiet cluster the two entries
// share one checkpoint, which costs three fsyncs.
const checkpointDelay = 3 * time.Second

func defaults() settings {
	return settings{interval: checkpointDelay, batchBytes: 1 << 20, read: read, open: openStorage}
}

func openStorage(path string) (storage, error) {
	f, err := os.OpenFile(path, os.O_RDWR|syscall.O_NONBLOCK, 0)
	return diskFile{f}, err
}

// Open returns a Log of the journal at path and the store base, after carrying the journal's entries to base.
// guard runs the writes of the mover. An error with the code dfs.Corrupt means
// that the journal is damaged, or not the one of this base: acknowledged entries
// may be lost.
func Open(path string, id ID, base raft.LogStore, guard Guard) (*Log, error) {
	return open(path, id, base, guard, defaults())
}

// Monitor runs each system call that changes the journal, to time it.
type Monitor interface {
	Write(write func() error) error
	Sync(sync func() error) error
}

// OpenMonitored is Open with a Monitor.
func OpenMonitored(path string, id ID, base raft.LogStore, guard Guard, monitor Monitor) (*Log, error) {
	s := defaults()
	s.open = func(path string) (storage, error) {
		file, err := openStorage(path)
		return monitoredStorage{file, monitor}, err
	}
	return open(path, id, base, guard, s)
}

type monitoredStorage struct {
	storage
	monitor Monitor
}

func (m monitoredStorage) WriteAt(p []byte, offset int64) (n int, err error) {
	err = m.monitor.Write(func() (err error) {
		n, err = m.storage.WriteAt(p, offset)
		return err
	})
	return n, err
}

func (m monitoredStorage) SyncData() error { return m.monitor.Sync(m.storage.SyncData) }

func open(path string, id ID, base raft.LogStore, guard Guard, s settings) (*Log, error) {
	image, err := s.read(path)
	if err != nil {
		return nil, err
	}
	h, entries, err := scan(image)
	if err != nil {
		return nil, err
	}
	if h.id != id {
		return nil, dfs.Errorf(dfs.Corrupt, "it belongs to another log")
	}
	missing, err := missingEntries(base, h, entries)
	if err != nil {
		return nil, err
	}
	storage, err := s.open(path)
	if err != nil {
		return nil, err
	}
	f := &file{storage: storage, head: h, end: recordsFrom, written: h.written}
	last, err := restore(base, f, missing)
	if err != nil {
		return nil, errors.Join(err, storage.Close())
	}
	l := &Log{
		base: base, guard: guard, settings: s, file: f, last: last, changes: make(changeLock, 1),
		wake: make(chan struct{}, 1), hurry: make(chan struct{}, 1), stop: make(chan struct{}), ended: make(chan struct{}),
	}
	go l.run()
	return l, nil
}

// Empty tells whether the journal at path holds no entries. It returns an error for a damaged journal.
func Empty(path string) (bool, error) {
	image, err := read(path)
	if err != nil {
		return false, err
	}
	_, entries, err := scan(image)
	if err != nil {
		return false, err
	}
	return len(entries) == 0, nil
}

// restore stores the missing entries in base, empties the journal, and returns the last index of the log.
//
// It raises the journal's limit first, because the last record may have been read from the page cache without being
// durable. A power failure during restore could then leave base with more entries than the journal, which the next
// Open would refuse.
func restore(base raft.LogStore, f *file, missing []*raft.Log) (uint64, error) {
	if n := len(missing); n > 0 {
		if err := f.raiseLimit(missing[n-1].Index); err != nil {
			return 0, err
		}
		if err := base.StoreLogs(missing); err != nil {
			return 0, err
		}
	}
	last, err := base.LastIndex()
	if err != nil {
		return 0, err
	}
	return last, f.empty(last)
}

// missingEntries returns those of the journal's entries that base lacks. It returns dfs.Corrupt if base and the
// journal do not fit together: base reaches too far, there is a gap between them, or a common entry differs.
func missingEntries(base raft.LogStore, h head, entries []*raft.Log) ([]*raft.Log, error) {
	last, err := base.LastIndex()
	if err != nil {
		return nil, err
	}
	end := h.limit // the last index that base may hold
	if n := len(entries); n > 0 {
		end = max(end, entries[n-1].Index)
	}
	if last > end {
		return nil, dfs.Errorf(dfs.Corrupt, "it ends with entry %d, while the log behind it goes on to %d: entries are missing, or another version has written to that", end, last)
	}
	if len(entries) == 0 {
		return nil, nil
	}
	first := entries[0].Index
	if last > 0 && last+1 < first {
		return nil, dfs.Errorf(dfs.Corrupt, "it begins with entry %d, while the log behind it ends with %d", first, last)
	}
	for len(entries) > 0 && entries[0].Index <= last {
		if err := checkSame(base, entries[0]); err != nil {
			return nil, err
		}
		entries = entries[1:]
	}
	return entries, nil
}

// checkSame refuses an entry of the journal that base holds with other content, or has deleted.
func checkSame(base raft.LogStore, e *raft.Log) error {
	var held raft.Log
	err := base.GetLog(e.Index, &held)
	switch {
	case errors.Is(err, raft.ErrLogNotFound):
		return dfs.Errorf(dfs.Corrupt, "the log behind it lacks entry %d", e.Index)
	case err != nil:
		return err
	}
	sameHeader := held.Index == e.Index && held.Term == e.Term && held.Type == e.Type
	sameContent := bytes.Equal(held.Data, e.Data) && bytes.Equal(held.Extensions, e.Extensions)
	if !sameHeader || !sameContent {
		return dfs.Errorf(dfs.Corrupt, "the log behind it has another entry %d", e.Index)
	}
	return nil
}
