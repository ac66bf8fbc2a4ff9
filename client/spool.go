package client

import (
	"errors"
	"os"
	"sync/atomic"
	"syscall"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// pageSize is the unit of a spool, in bytes.
const pageSize = dfs.BlockSize

// Scratch is the local memory and disk that Drafts share. It is safe for concurrent use.
type Scratch struct {
	dir     string
	free    atomic.Int64 // bytes of disk
	reads   turns        // to read ahead
	writes  turns        // to send what is written at once
	commits turns        // of drafts that do not stream
}

// maxCommits is how many drafts at once send their changes from the disk.
const maxCommits = 4

// NewScratch allows so many bytes in files without a name in dir, where "" is os.TempDir. So many
// drafts at once read ahead, and as many send while they are written, with four chunks of memory
// each. The others use the disk.
func NewScratch(dir string, bytes int64, streams int) *Scratch {
	s := &Scratch{dir: dir, reads: make(turns, streams), writes: make(turns, streams), commits: make(turns, maxCommits)}
	s.free.Store(bytes)
	return s
}

// hold tries to get a turn unless it is held already, and tells whether it is held now.
func hold(t turns, held *bool) bool {
	if !*held {
		select {
		case t <- struct{}{}:
			*held = true
		default:
		}
	}
	return *held
}

func letGo(t turns, held *bool) {
	if *held {
		t.give()
	}
	*held = false
}

// spool keeps whole pages of a file on the local disk.
type spool struct {
	scratch *Scratch
	file    *os.File        // nil until there is a page
	slots   map[int64]int64 // by the number of a page, where it lies in file
	spare   []int64         // places in file whose pages were cut off
	size    int64           // of file
}

// at returns where the byte at an offset of the draft lies in the spool.
func (s *spool) at(offset int64) (int64, bool) {
	slot, ok := s.slots[offset/pageSize]
	return slot + offset%pageSize, ok
}

func (s *spool) overlaps(from, to int64) bool {
	for page := from / pageSize; len(s.slots) > 0 && page*pageSize < to; page++ {
		if _, ok := s.slots[page]; ok {
			return true
		}
	}
	return false
}

func (s *spool) add(number int64, page []byte) error {
	if s.file == nil {
		file, err := os.CreateTemp(s.scratch.dir, "dfs-spool-")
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
func (s *spool) place() (slot int64, err error) {
	if last := len(s.spare) - 1; last >= 0 {
		slot, s.spare = s.spare[last], s.spare[:last]
		return slot, nil
	}
	if s.scratch.free.Add(-pageSize) < 0 {
		s.scratch.free.Add(pageSize)
		return 0, dfs.Errorf(dfs.NoSpace, "the local spool for changes is full; close or sync files sooner, or allow it more room")
	}
	s.size += pageSize
	return s.size - pageSize, nil
}

// truncate leaves nothing but zeros from an offset on.
func (s *spool) truncate(size int64) (err error) {
	for page, slot := range s.slots {
		if page*pageSize >= size {
			delete(s.slots, page)
			s.spare = append(s.spare, slot)
		}
	}
	if at, ok := s.at(size); ok {
		_, err = s.file.WriteAt(make([]byte, pageSize-size%pageSize), at)
	}
	return spoolError(err)
}

func (s *spool) clear() {
	if s.file != nil {
		_ = s.file.Close() // nobody needs what is in it
	}
	s.scratch.free.Add(s.size)
	*s = spool{scratch: s.scratch}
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
