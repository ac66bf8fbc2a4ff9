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

	"github.com/dfs-go/dfs-go/internal/localfs/durable"
)

const (
	ballastFiles = 8
	ballastSize  = roomReserve / ballastFiles // bytes of each

	// A file system may take some seconds to reuse the blocks of a deleted file.
	releaseWait      = 2 * time.Second
	releasePoll      = 100 * time.Millisecond
	releasesPerWrite = 3
)

// ballast is the reserve on a copy-on-write file system. There every write needs new blocks, also one
// into a file that was preallocated. So the reserve is held as files, and a write that finds the disk
// full deletes one. They go one at a time, because whatever has filled the disk may take the space too.
type ballast struct {
	dir string

	mu   sync.Mutex   // held while a file is made or deleted
	held atomic.Int64 // the files with the numbers below this exist
}

// openBallast counts what an earlier process has left.
func openBallast(dir string) *ballast {
	b := &ballast{dir: dir}
	for b.held.Load() < ballastFiles {
		if info, err := os.Stat(b.file(b.held.Load())); err != nil || info.Size() != ballastSize {
			break
		}
		b.held.Add(1)
	}
	return b
}

func (b *ballast) file(number int64) string {
	return filepath.Join(b.dir, fmt.Sprint("reserve-", number))
}

// fill makes the missing files, if that leaves roomLeft of so many free bytes. Otherwise it returns ENOSPC.
func (b *ballast) fill(free int64) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	missing := ballastFiles - b.held.Load()
	if missing > 0 && free < missing*ballastSize+roomLeft {
		return syscall.ENOSPC
	}
	for ; b.held.Load() < ballastFiles; b.held.Add(1) {
		path := b.file(b.held.Load())
		err := durable.Write(path, func(w io.Writer) error {
			_, err := io.CopyN(w, rand.Reader, ballastSize) // zeros would be compressed away
			return err
		})
		if err != nil {
			return errors.Join(err, durable.Remove(path))
		}
	}
	return nil
}

// release deletes one file, and tells whether there was one.
func (b *ballast) release() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.held.Load() == 0 || os.Remove(b.file(b.held.Load()-1)) != nil {
		return false
	}
	b.held.Add(-1)
	return true
}

// isLow tells whether what is left must be kept for elections.
func (b *ballast) isLow() bool { return b.held.Load() <= ballastFiles/2 }

// spendOn runs a write that may be repeated. While that finds the disk full, it gives up ballast.
func (b *ballast) spendOn(write func() error) error {
	err := write()
	for range releasesPerWrite {
		if !notWritten(err) || !b.release() {
			break
		}
		err = write()
		for began := time.Now(); notWritten(err) && time.Since(began) < releaseWait; err = write() {
			time.Sleep(releasePoll)
		}
	}
	return err
}
