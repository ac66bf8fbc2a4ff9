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
	// spaceReserve is the part of the disk, in bytes, that belongs to the log
	// before it needs it.
	spaceReserve = 16 << 20
	spaceLeft    = 8 << 20 // bytes that must be free besides, for snapshots and whatever else
)

// spaceReserver keeps blocks of the disk for the log file, beyond what it uses, so that
// a disk which others fill up is noticed while terms and votes can still be
// written. A member without room hands the leadership to another.
type spaceReserver struct {
	path    string // of the log file
	reserve int64  // bytes
	take    func(path string, length int64) error
	free    func(dir string) (int64, error) // bytes
	ballast *ballast                        // takes the place of take on a copy-on-write file system; nil on others

	taken atomic.Int64 // how far, in bytes from its beginning, the file has its blocks
	full  atomic.Bool
	left  atomic.Int64 // bytes that were free at the last look
}

// look takes what is missing, and tells whether the disk is full.
func (r *spaceReserver) look() bool {
	full := r.short()
	r.full.Store(full)
	return full
}

func (r *spaceReserver) short() bool {
	if r.ballast != nil {
		return r.shortOfBallast()
	}
	info, err := os.Stat(r.path)
	if err != nil {
		return r.full.Load() // the store itself will notice
	}
	if wanted := info.Size() + r.reserve; wanted > r.taken.Load() {
		switch err := r.take(r.path, wanted); {
		case isFull(err):
			r.left.Store(0)
			return true
		case err != nil && !errors.Is(err, errors.ErrUnsupported):
			return r.full.Load() // says nothing of the room
		}
		r.taken.Store(wanted)
	}
	free, err := r.free(filepath.Dir(r.path))
	r.left.Store(free)
	return err == nil && free < spaceLeft
}

func (r *spaceReserver) shortOfBallast() bool {
	free, err := r.free(filepath.Dir(r.path))
	if err != nil {
		return r.full.Load() // says nothing of the room
	}
	r.left.Store(free)
	return free < spaceLeft || isFull(r.ballast.fill(free))
}

// spendOn runs a write that Raft cannot do without, and that may be repeated.
func (r *spaceReserver) spendOn(write func() error) error {
	if r.ballast == nil {
		return write() // it has its blocks
	}
	return r.ballast.spendOn(write)
}

// close gives up the ballast.
func (r *spaceReserver) close() {
	for r.ballast != nil && r.ballast.release() {
	}
}

// admitCommands refuses commands once the rest of the ballast is needed to keep a leader, which reads
// depend on.
func (r *spaceReserver) admitCommands() error {
	if r.ballast != nil && r.full.Load() && r.ballast.isLow() {
		return dfs.Errorf(dfs.NoSpace, "the disk of the meta-dir is full: free some space")
	}
	return nil
}

// admit refuses new entries when the log file has grown beyond what was taken for
// it, or will when it gets the pending bytes that are still in the journal: what
// is left is for terms and votes, without which raft ends with a panic.
func (r *spaceReserver) admit(pending int64) error {
	if !r.full.Load() || r.ballast != nil {
		return nil
	}
	info, err := os.Stat(r.path)
	if err != nil || info.Size()+pending <= r.taken.Load() {
		return nil
	}
	return dfs.Errorf(dfs.NoSpace, "the disk is full")
}

// isFull tells whether err is of a full disk.
func isFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// notWritten tells whether err is of a write that did not take place because
// the disk is full. An fsync that fails so is not meant: what it has lost is
// unknown.
func notWritten(err error) bool {
	var path *fs.PathError
	return isFull(err) && errors.As(err, &path) && (path.Op == "write" || path.Op == "truncate")
}
