package raftdir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	// spaceReserve is how many bytes of the disk are held in advance for the log.
	spaceReserve = 16 << 20
	spaceLeft    = 8 << 20 // bytes that must be free besides, for snapshots and whatever else
)

// spaceReserver keeps blocks of the disk for the log file, beyond what it uses, so that
// a disk which others fill up is noticed while terms and votes can still be
// written. A member without space hands the leadership to another.
type spaceReserver struct {
	path     string                                // of the log file
	reserve  int64                                 // bytes
	allocate func(path string, length int64) error // preallocates blocks
	free     func(dir string) (int64, error)       // bytes
	ballast  *ballast                              // replaces allocate on a copy-on-write file system; else nil

	// The results of the last call of look.
	allocated atomic.Int64 // how many bytes of the file, from its beginning, have their blocks
	full      atomic.Bool
	lastFree  atomic.Int64 // bytes
}

// look tops up the reserve, and records and returns whether the disk is full.
func (r *spaceReserver) look() bool {
	full := r.topUp()
	r.full.Store(full)
	return full
}

// topUp preallocates r.reserve bytes beyond the end of the log file. It tells whether the disk is full: the
// reserve does not fit, or less than spaceLeft remains.
func (r *spaceReserver) topUp() (full bool) {
	if r.ballast != nil {
		return r.topUpBallast()
	}
	info, err := os.Stat(r.path)
	if err != nil {
		return r.full.Load() // keep the last result; a missing file is noticed elsewhere
	}
	if wanted := info.Size() + r.reserve; wanted > r.allocated.Load() {
		switch err := r.allocate(r.path, wanted); {
		case isFull(err):
			r.lastFree.Store(0)
			return true
		case err != nil && !errors.Is(err, errors.ErrUnsupported):
			return r.full.Load() // the error says nothing about free space
		}
		r.allocated.Store(wanted)
	}
	free, err := r.free(filepath.Dir(r.path))
	r.lastFree.Store(free)
	return err == nil && free < spaceLeft
}

// topUpBallast is topUp for a copy-on-write file system: it refills the ballast instead of preallocating.
func (r *spaceReserver) topUpBallast() (full bool) {
	free, err := r.free(filepath.Dir(r.path))
	if err != nil {
		return r.full.Load() // the error says nothing about free space
	}
	r.lastFree.Store(free)
	if free < spaceLeft {
		return true
	}
	return isFull(r.ballast.fill(free))
}

// spendOn runs a write that Raft cannot do without. On a full disk it frees ballast, if there is any, and tries
// again, so write must be safe to repeat.
func (r *spaceReserver) spendOn(write func() error) error {
	if r.ballast == nil {
		return write() // the blocks are preallocated
	}
	return r.ballast.spendOn(write)
}

// close frees all files of the ballast.
func (r *spaceReserver) close() {
	for r.ballast != nil && r.ballast.release() {
	}
}

// admitCommands protects the reserve on a copy-on-write file system. It refuses new commands when the disk is full
// and half of the ballast is used up. The rest is kept for the writes of elections, because even reads need a leader.
func (r *spaceReserver) admitCommands() error {
	if r.ballast == nil {
		return nil
	}
	if r.full.Load() && r.ballast.isLow() {
		return dfs.Errorf(dfs.NoSpace, "the disk of the meta-dir is full: free some space")
	}
	return nil
}

// admit protects the reserve on other file systems. It refuses new entries if the disk is full and the log file has
// outgrown its preallocated blocks, or will when it gets the pending bytes from the journal. The space that is left
// is for terms and votes: raft panics if it cannot store those.
func (r *spaceReserver) admit(pending int64) error {
	if !r.full.Load() || r.ballast != nil {
		return nil
	}
	info, err := os.Stat(r.path)
	if err != nil || info.Size()+pending <= r.allocated.Load() {
		return nil
	}
	return dfs.Errorf(dfs.NoSpace, "the disk is full")
}

// isFull tells whether err is of a full disk.
func isFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// refusedForSpace tells whether err is of a write that did not take place because the disk is full, and so can be
// repeated. It is false for an fsync that fails on a full disk, because that may have lost earlier writes.
func refusedForSpace(err error) bool {
	var pathErr *fs.PathError
	if !isFull(err) || !errors.As(err, &pathErr) {
		return false
	}
	return pathErr.Op == "write" || pathErr.Op == "truncate"
}
