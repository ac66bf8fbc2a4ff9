package wal

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/internal/localfs/owner"
)

// chunkSize is the step, in bytes, in which the file is filled with zeros ahead of the records. The first write
// to a block, even a preallocated one, makes fdatasync commit file system metadata too; this way few records pay
// for it.
const chunkSize = 256 << 10

// storage is what a journal needs of a file.
type storage interface {
	WriteAt(p []byte, offset int64) (int, error)
	SyncData() error
	Close() error
}

type diskFile struct{ *os.File }

func (f diskFile) SyncData() error { return syncData(f.File) }

// file is a journal that is written to, by one caller at a time.
type file struct {
	storage storage
	head    head   // as last written to the first sector
	end     int64  // offset of the end of the last record, where its mark lies
	written int64  // offset up to which the file has been written at least once
	touched bool   // the journal may hold a record: a write, even a failed one, was tried since it was emptied
	buffer  []byte // reused to encode records
	failed  error  // a final failure, which all later writes return
}

var errFailed = errors.New("the journal cannot be written to after a failure")

// used returns how many bytes of records there are.
func (f *file) used() int64 { return f.end - recordsFrom }

// capacity returns how many bytes of records the journal can hold, leaving room for the mark after the last.
func (f *file) capacity() int64 { return f.head.size - recordsFrom - recordHead }

// append writes entries as one record, and syncs it. The caller has made sure that there is room.
func (f *file) append(entries []*raft.Log) error {
	if err := f.writeRecord(entries); err != nil {
		return err
	}
	return f.syncRecord()
}

// writeRecord writes entries as one record, without a sync. After a success, the next call must be syncRecord.
func (f *file) writeRecord(entries []*raft.Log) error {
	record := f.head.appendRecord(f.buffer[:0], f.end, entries)
	end := f.end + int64(len(record))
	padded := record
	// If the record and its mark reach unwritten blocks, append zeros up to the next multiple of chunkSize.
	if markEnd := end + recordHead; markEnd > f.written {
		chunkEnd := (markEnd + chunkSize - 1) / chunkSize * chunkSize
		paddedEnd := min(chunkEnd, f.head.size)
		padded = append(padded, make([]byte, paddedEnd-end)...)
	}
	if cap(record) <= chunkSize { // do not keep a huge buffer
		f.buffer = record[:0]
	}
	f.touched = true
	if err := f.write(padded, f.end); err != nil {
		return err
	}
	f.written = max(f.written, f.end+int64(len(padded)))
	f.end = end
	return nil
}

// syncRecord syncs the record of writeRecord, and writes its mark. A failure is final.
func (f *file) syncRecord() error {
	if err := f.sync(); err != nil {
		return err
	}
	return f.mark()
}

// mark writes a header without entries after the last record, to show that the record is durable (see doc.go).
// It does not sync.
func (f *file) mark() error {
	header := f.head.appendRecord(f.buffer[:0], f.end, nil)
	if err := f.write(header, f.end); err != nil {
		return f.giveUp(err) // the record is durable, but will not be acknowledged
	}
	return nil
}

// reset calls empty, and makes any failure of it final.
func (f *file) reset(limit uint64) error {
	if err := f.empty(limit); err != nil {
		return f.giveUp(err) // the disk may hold the old head or the new one
	}
	return nil
}

// empty invalidates all records by writing a head of the next generation. Their entries must be durable in the store
// behind. limit becomes the new head.limit.
func (f *file) empty(limit uint64) error {
	h := f.head
	h.generation++
	h.limit = limit
	h.written = f.written
	if err := f.writeHead(h); err != nil {
		return err
	}
	f.end = recordsFrom
	f.touched = false
	return nil
}

// raiseLimit lets the store behind hold entries up to limit, without emptying the
// journal.
func (f *file) raiseLimit(limit uint64) error {
	h := f.head
	h.limit = max(h.limit, limit)
	return f.writeHead(h)
}

func (f *file) writeHead(h head) error {
	if err := f.write(h.encode(), 0); err != nil {
		return err
	}
	if err := f.sync(); err != nil {
		return err
	}
	f.head = h
	return nil
}

// write writes b at an offset. A failure is final, unless the disk is full: then nothing counts as written, and
// the caller may try the same offset again.
func (f *file) write(b []byte, at int64) error {
	if f.failed != nil {
		return f.failed
	}
	_, err := f.storage.WriteAt(b, at)
	if err != nil && !isFull(err) {
		f.failed = errors.Join(errFailed, err)
	}
	return err
}

func isFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// giveUp makes all later writes fail. It keeps only the text of err, so that callers do not take it for a full
// disk, after which they would retry.
func (f *file) giveUp(err error) error {
	if errors.Is(err, errFailed) {
		return err
	}
	f.failed = errors.Join(errFailed, errors.New(err.Error()))
	return f.failed
}

func (f *file) sync() error {
	err := f.storage.SyncData()
	if err != nil {
		f.failed = errors.Join(errFailed, err)
	}
	return err
}

// Create makes an empty journal at path, atomically replacing any that is there. An error
// that wraps syscall.ENOSPC says that there is no space for it.
func Create(path string, id ID) error { return create(path, id, fileSize) }

// newHead returns the head of a new journal. It sets no limit, because the store behind may hold any entries
// already.
func newHead(id ID, size int64) head {
	return head{id: id, size: size, limit: noLimit, written: recordsFrom}
}

func create(path string, id ID, size int64) error {
	tmp := path + ".tmp"
	if err := writeEmpty(tmp, newHead(id, size)); err != nil {
		_ = os.Remove(tmp) // the next try writes over it
		return err
	}
	if err := os.Rename(tmp, path); err != nil {
		return err
	}
	return syncDir(filepath.Dir(path))
}

func writeEmpty(path string, h head) error {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	err = allocate(f, h.size)
	if err == nil {
		paddedHead := append(h.encode(), make([]byte, recordsFrom-headLength)...)
		_, err = f.WriteAt(paddedHead, 0)
	}
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

func syncDir(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// read returns all bytes of a journal. It refuses what is no regular file, or longer than maxFileSize.
func read(path string) ([]byte, error) {
	return owner.ReadFile(path, maxFileSize)
}
