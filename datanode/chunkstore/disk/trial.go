package disk

import (
	"fmt"
	"math"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file has the checks by which a probe tests a disk, and the counters that decide when a disk counts as
// dead.

// TempDir is the directory inside the data directory where files are tried out and
// written before they get their place.
const TempDir = "tmp"

const probeSize = 512 // bytes

// MaxBadReads is how many different chunks in a row a disk may refuse to read
// before it is taken for dead. One bad sector is one chunk.
const MaxBadReads = 3

// MaxUnresponsive is how many probes in a row (five minutes) must find a disk stalled before its chunks count as
// lost, and are copied from other replicas.
const MaxUnresponsive = 60

// StillUnresponsive is called once for each probe. It counts the probes in a row that find the disk stalled, and
// tells whether they have reached MaxUnresponsive. It counts probes rather than time, so that a pause of the
// whole process does not count against the disk.
func (d *Disk) StillUnresponsive() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.overdue == 0 || d.gone {
		d.silence = 0
		return false
	}
	d.silence++
	return d.silence >= MaxUnresponsive
}

// SeemsWritable tells, without writing, that the disk has refused nothing lately, and that the
// kernel would let this process make a file.
func (d *Disk) SeemsWritable() bool {
	d.mu.Lock()
	refused := d.short.reason != ""
	d.mu.Unlock()
	return !refused && unix.Access(filepath.Join(d.Dir, TempDir), unix.W_OK) == nil
}

// TryWriting writes a test file the way a chunk is written, and removes it. After a rejection it allocates the
// refused size, up to Config.Usual, and success clears the rejection. The result what names the operation that
// failed.
func (d *Disk) TryWriting() (what string, err error) {
	d.mu.Lock()
	size := min(max(probeSize, d.short.size), d.config.Usual)
	d.mu.Unlock()
	err = d.WithSpace(func() error {
		what, err = d.tryFile(size)
		return err
	})
	if err == nil { // claim a new file of any size, which clears any rejection
		d.WentWell(math.MaxInt64, true)
	}
	if isReadOnly(err) && strings.HasPrefix(what, "fsync") {
		// A failed fsync may have lost data. Hide the EROFS, or the caller would take it for a passing Scarcity
		// and not fail the disk.
		return what, dfs.Errorf(dfs.Internal, "the file system has become read-only meanwhile")
	}
	return what, err
}

// tryFile creates, writes, fsyncs and removes one test file. It returns the first failure, and names its operation.
func (d *Disk) tryFile(size int64) (what string, err error) {
	path := filepath.Join(d.Dir, TempDir, fmt.Sprintf("probe-%d", d.testFiles.Add(1)))
	f, err := d.MakeFile(path)
	if err != nil {
		return "create a file", err
	}
	if size > probeSize {
		what, err = "allocate space", d.allocate(f, size)
	}
	if err == nil {
		what, err = "write", d.Write(f, make([]byte, probeSize))
	}
	if err == nil {
		what, err = "fsync of a file", d.SyncFile(f)
	}
	if closeErr := f.Close(); err == nil && closeErr != nil {
		what, err = "close", closeErr
	}
	if removeErr := d.Remove(path); err == nil && removeErr != nil {
		what, err = "remove a file", removeErr
	}
	return what, err
}

// Spot is a region of the disk that can be bad by itself: a chunk file (File), or a range of a segment (Segment
// and Part), where one bad sector can affect many chunks.
type Spot struct {
	File    dfs.ChunkID
	Segment uint32
	Part    uint32
}

// ReadFailed records a failed read. It tells whether the disk counts as dead: MaxBadReads different spots have
// failed with no success between them.
func (d *Disk) ReadFailed(at Spot, err error) (dead bool) {
	if !isBadRead(err) && !IsForbidden(err) {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.badReads == nil {
		d.badReads = make(map[Spot]struct{})
	}
	d.badReads[at] = struct{}{}
	return len(d.badReads) >= MaxBadReads
}

// ReadWell records a successful read, which resets the count of ReadFailed. Call it only after reading the data
// of a chunk: a footer may come from the page cache although the disk is dead.
func (d *Disk) ReadWell() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.badReads = nil
}

// maxForbidden is how many files may lack read permission before the whole directory counts as having the wrong
// owner.
const maxForbidden = 8

// MayPassOver tells whether loading may skip a file that failed with err, and serve the other files. It counts
// the files that lack read permission.
func (d *Disk) MayPassOver(err error) bool {
	switch {
	case IsUnreadable(err):
		return true
	case IsForbidden(err):
		return d.forbidden.Add(1) <= maxForbidden
	}
	return false
}

// HasForbidden tells whether there were files that this user may not read.
func (d *Disk) HasForbidden() bool { return d.forbidden.Load() > 0 }
