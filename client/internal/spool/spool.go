package spool

import (
	"errors"
	"os"
	"sync/atomic"
	"syscall"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// PageSize is the unit of a spool, in bytes.
const PageSize = dfs.BlockSize

// Disk is the room that spools share. It is safe for concurrent use.
type Disk struct {
	dir  string
	free atomic.Int64 // bytes
}

// NewDisk allows so many bytes in files without a name in dir, where "" is os.TempDir.
func NewDisk(dir string, bytes int64) *Disk {
	d := &Disk{dir: dir}
	d.free.Store(bytes)
	return d
}

// Spool keeps whole pages of a file on the local disk.
type Spool struct {
	disk  *Disk
	file  *os.File        // nil until there is a page
	slots map[int64]int64 // by the number of a page, where it lies in file
	spare []int64         // places in file whose pages were cut off
	size  int64           // of file
}

// New returns an empty Spool, which takes no room yet.
func New(disk *Disk) Spool { return Spool{disk: disk} }

// At returns where the byte at an offset of the draft lies in the spool.
func (s *Spool) At(offset int64) (int64, bool) {
	slot, ok := s.slots[offset/PageSize]
	return slot + offset%PageSize, ok
}

// Read fills p from a place that At has named. It must not reach beyond that page.
func (s *Spool) Read(p []byte, at int64) error {
	_, err := s.file.ReadAt(p, at)
	return spoolError(err)
}

// Write changes a page at a place that At has named.
func (s *Spool) Write(p []byte, at int64) (int, error) {
	n, err := s.file.WriteAt(p, at)
	return n, spoolError(err)
}

// Overlaps tells whether there is a page for any byte from one offset to another.
func (s *Spool) Overlaps(from, to int64) bool {
	for page := from / PageSize; len(s.slots) > 0 && page*PageSize < to; page++ {
		if _, ok := s.slots[page]; ok {
			return true
		}
	}
	return false
}

// Add keeps a whole page that is not there yet.
func (s *Spool) Add(number int64, page []byte) error {
	if s.file == nil {
		file, err := os.CreateTemp(s.disk.dir, "dfs-spool-")
		if err != nil {
			return spoolError(err)
		}
		s.file, s.slots = file, make(map[int64]int64)
		if err := os.Remove(file.Name()); err != nil {
			return spoolError(err)
		}
	}
	slot, err := s.place()
	if err != nil {
		return err
	}
	s.slots[number] = slot
	_, err = s.file.WriteAt(page, slot)
	return spoolError(err)
}

// place finds room for a page in the file.
func (s *Spool) place() (slot int64, err error) {
	if last := len(s.spare) - 1; last >= 0 {
		slot, s.spare = s.spare[last], s.spare[:last]
		return slot, nil
	}
	if s.disk.free.Add(-PageSize) < 0 {
		s.disk.free.Add(PageSize)
		return 0, dfs.Errorf(dfs.NoSpace, "the local spool for changes is full; close or sync files sooner, or increase the spool size")
	}
	s.size += PageSize
	return s.size - PageSize, nil
}

// Truncate leaves nothing but zeros from an offset on.
func (s *Spool) Truncate(size int64) (err error) {
	for page, slot := range s.slots {
		if page*PageSize >= size {
			delete(s.slots, page)
			s.spare = append(s.spare, slot)
		}
	}
	if at, ok := s.At(size); ok {
		_, err = s.file.WriteAt(make([]byte, PageSize-size%PageSize), at)
	}
	return spoolError(err)
}

// Clear drops all pages, and gives their room back.
func (s *Spool) Clear() {
	if s.file != nil {
		_ = s.file.Close() // nobody needs what is in it
	}
	s.disk.free.Add(s.size)
	*s = Spool{disk: s.disk}
}

func spoolError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, syscall.ENOSPC):
		return dfs.Errorf(dfs.NoSpace, "the disk of the local spool is full: %w", err)
	}
	return dfs.Errorf(dfs.Internal, "the local spool cannot be used: %w", err)
}
