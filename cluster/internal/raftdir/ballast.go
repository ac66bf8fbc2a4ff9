package raftdir

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	ballastFiles = 8
	ballastSize  = spaceReserve / ballastFiles // bytes of each

	// A file system may take some seconds to reuse the blocks of a deleted file.
	releaseWait      = 2 * time.Second
	releasePoll      = 100 * time.Millisecond
	releasesPerWrite = 3
)

// ballast is the disk space that is reserved for the Raft log (space.go) on a copy-on-write file system. There
// every write needs new blocks, also one into a file that was preallocated. So the reserve is held as filler
// files, and a write that finds the disk full deletes one. They are deleted one at a time, because whatever has
// filled the disk may take the freed space too.
//
// The files are open and have no names. A snapshot of the file system would keep the blocks of a named
// file, while Btrfs drops a file without a name from each snapshot. ZFS does not.
type ballast struct {
	dir string

	mu    sync.Mutex   // held while a file is made or given up
	files []*os.File   // guarded by mu
	held  atomic.Int64 // len(files), readable without mu
}

// openBallast returns a ballast without files; fill makes them. It deletes ballast files that still have a name:
// version 0.10.0 kept the names, and a crash may leave one.
func openBallast(dir string) *ballast {
	b := &ballast{dir: dir}
	for number := range ballastFiles {
		_ = os.Remove(b.path(number)) // usually there is none, and one that stays only takes space
	}
	return b
}

func (b *ballast) path(number int) string {
	return filepath.Join(b.dir, fmt.Sprint("reserve-", number))
}

// fill creates the missing files. free is the free space in bytes. If less than spaceLeft would remain, fill
// returns ENOSPC instead.
func (b *ballast) fill(free int64) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	missing := ballastFiles - b.held.Load()
	if missing > 0 && free < missing*ballastSize+spaceLeft {
		return syscall.ENOSPC
	}
	for len(b.files) < ballastFiles {
		file, err := unnamedBallast(b.path(len(b.files)))
		if err != nil {
			return err
		}
		b.files = append(b.files, file)
		b.held.Add(1)
	}
	return nil
}

// unnamedBallast creates a file at path, unlinks it, fills it with ballastSize bytes, and returns it open.
func unnamedBallast(path string) (*os.File, error) {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err = os.Remove(path); err == nil {
		_, err = io.CopyN(file, rand.Reader, ballastSize) // zeros would be compressed away
	}
	if err == nil {
		err = file.Sync()
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// release closes one file, which frees its blocks, and tells whether there was one.
func (b *ballast) release() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.files) == 0 {
		return false
	}
	last := len(b.files) - 1
	_ = b.files[last].Close() // its content is of no use
	b.files = b.files[:last]
	b.held.Add(-1)
	return true
}

// isLow tells whether at most half of the files are left. Those must be kept for the writes of elections.
func (b *ballast) isLow() bool { return b.held.Load() <= ballastFiles/2 }

// spendOn runs write, which must be safe to repeat. If the disk is full, it releases one file and retries for
// releaseWait. It releases at most releasesPerWrite files for one write.
func (b *ballast) spendOn(write func() error) error {
	err := write()
	for range releasesPerWrite {
		if !refusedForSpace(err) || !b.release() {
			break
		}
		err = retryWhileFull(write)
	}
	return err
}

// retryWhileFull runs write, and repeats it for up to releaseWait while it finds the disk full.
func retryWhileFull(write func() error) error {
	err := write()
	began := time.Now()
	for refusedForSpace(err) && time.Since(began) < releaseWait {
		time.Sleep(releasePoll)
		err = write()
	}
	return err
}
