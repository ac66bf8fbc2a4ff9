package disk

import (
	"errors"
	"syscall"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file decides whether a disk takes new files. That depends on the figures of the file system (space.go),
// and on the last write that the disk refused despite those figures (Disk.short, a rejection).

// Reason is why a store, or one of its directories, takes no new chunks: in one
// word, for those who show it in a table.
type Reason string

// The reasons. The first three are over when something is deleted or more is
// allowed, and say nothing against the disk.
const (
	Full         Reason = "full"      // no bytes beyond the reserve
	Inodes       Reason = "inodes"    // bytes, but no file can be made
	Quota        Reason = "quota"     // this user may not have more
	ReadOnly     Reason = "read_only" // the file system is mounted that way
	Unresponsive Reason = "silent"    // the disk does not answer
	Broken       Reason = "broken"    // the disk has failed or is gone
	Reading      Reason = "reading"   // the node is starting: it does not know yet what it holds, or is not accepted yet
)

const (
	// ReservedFiles is how many inodes stay free, for what is not a chunk: the
	// identity, a segment and its index, a damaged chunk for the quarantine.
	ReservedFiles = 16

	// FilesOfASegment is a segment and its index.
	FilesOfASegment = 2

	// tellInterval is how often it is logged that a directory takes chunks or not.
	tellInterval = 10 * time.Second
)

// rejection is what a disk was found to refuse, although its figures do not say
// so: a quota, a reserve of the file system, a table that is full. The zero
// rejection is none.
type rejection struct {
	reason Reason
	size   int64 // of the smallest file for which there was no space; 0: any
	naming bool  // a new file or name was refused; appending to a file may still work
}

// Scarcity classifies the error of a write as Quota, Full or ReadOnly. It returns "" for nil and for any other
// error.
func Scarcity(err error) Reason {
	switch {
	case errors.Is(err, syscall.EDQUOT):
		return Quota
	case errors.Is(err, syscall.ENOSPC):
		return Full
	case isReadOnly(err):
		return ReadOnly
	}
	return ""
}

// learn records a write that failed for a Scarcity. Every failed write comes here. Of several rejections it
// keeps the one with the smallest size, which is the strictest.
func (d *Disk) learn(op Op, size int64, err error) {
	why := Scarcity(err)
	if why == "" {
		return
	}
	naming := op == OpCreate || op == OpMkdir || op == OpRename || op == OpSyncDir
	if op != OpAllocate {
		size = 0 // how much less would have been taken is not known
	}
	d.mu.Lock()
	if why == Full && naming && d.figures.Available > 0 {
		why = Inodes // or a directory that cannot grow, which comes to the same
	}
	if old := d.short; old.reason == "" || size <= old.size {
		d.short = rejection{why, size, naming && why != ReadOnly}
	}
	d.mu.Unlock()
	d.tell()
}

// WentWell records a successful write of size bytes; named says that it made a new file. That clears the
// recorded rejection if the write was at least as large, and made a file if a file had been refused.
func (d *Disk) WentWell(size int64, named bool) {
	d.mu.Lock()
	short := d.short
	resolved := short.reason != "" && size >= short.size && (named || !short.naming)
	if resolved {
		d.short = rejection{}
	}
	d.mu.Unlock()
	if resolved {
		d.tell()
	}
}

// lacks tells why the disk takes no file of size bytes, or "" if it takes one. The caller holds mu.
func (d *Disk) lacks(size int64) Reason {
	switch {
	case d.failure != nil:
		return Broken
	case d.overdue > 0:
		return Unresponsive
	case d.short.reason == ReadOnly:
		return ReadOnly
	case !d.hasFiles(1):
		return Inodes
	case d.short.reason != "" && size >= d.short.size: // a write that was no larger has been refused
		return d.short.reason
	case d.free() < size:
		return Full
	}
	return ""
}

// hasFiles tells whether so many files can be made, when those in the trash are
// given up: under the lock.
func (d *Disk) hasFiles(count int64) bool {
	return !d.figures.CountsFiles || d.figures.Files+d.trash.count() >= count
}

// Obstacle tells why the disk takes no file, however small, and the error to say it
// with: "" and nil when it does.
func (d *Disk) Obstacle() (Reason, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	why := d.lacks(d.config.Smallest)
	switch why {
	case "":
		return "", nil
	case Full:
		return why, dfs.Errorf(dfs.NoSpace, "the disk is full: %d bytes are free beyond the reserve; delete files or add a DataNode", d.free())
	case Inodes:
		return why, dfs.Errorf(dfs.NoSpace, "no file can be made on the disk, because it has no free inodes beyond the reserve of %d (%d bytes are free); delete files or add a DataNode", ReservedFiles, max(0, d.figures.Available))
	case Quota:
		return why, dfs.Errorf(dfs.NoSpace, "the quota of this DataNode on its disk is used up; raise it, delete files or add a DataNode")
	}
	return why, d.trouble()
}

// trouble tells why nobody should rely on the disk, however full it is: under the
// lock. A file system becomes read-only, as a rule, when its disk has failed.
func (d *Disk) trouble() error {
	if err := d.blocked(); err != nil {
		return err
	}
	if d.short.reason == ReadOnly {
		return dfs.Errorf(dfs.Internal, "the file system of a data directory is read-only; see in the log of the kernel why, repair it and mount it for writing")
	}
	return nil
}

// Steady returns an error if the disk has failed, is gone, is stalled or is read-only. A full disk is steady.
func (d *Disk) Steady() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.trouble()
}

// announce tells the owner that there is news that should not wait.
func (d *Disk) announce() {
	if d.config.Alarm != nil {
		d.config.Alarm()
	}
}

// tell logs a change in whether the directory takes chunks, and calls Config.Alarm. A change from one obstacle
// to another is logged at most once in tellInterval.
func (d *Disk) tell() {
	d.mu.Lock()
	why := d.lacks(d.config.Smallest)
	if why == d.told || d.gone || time.Since(d.toldAt) < tellInterval && d.told != "" && why != "" {
		d.mu.Unlock()
		return
	}
	before := d.told
	d.told, d.toldAt = why, time.Now()
	free, files := d.figures.Available, d.figures.Files
	d.mu.Unlock()
	switch {
	case why == Broken, why == Unresponsive, why == "" && (before == Broken || before == Unresponsive): // which is logged where it is found
	case why == "":
		d.Log.Info("the disk takes chunks again", "after", before)
	default:
		d.Log.Warn("the disk rejects new chunks until this is resolved", "reason", why, "free_bytes", max(0, free), "free_inodes", max(0, files))
	}
	d.announce()
}

// Status is how one disk is doing. Sizes are in bytes.
type Status struct {
	Dir         string
	FileSystem  string // the same for all directories on one file system, also of other processes; "" if unknown
	HasMetaDir  bool   // Config.MetaDir is on that file system
	Capacity    int64  // of the file system
	Free        int64  // that files may still take; those in the trash count as free
	TrashBytes  int64
	TrashFiles  int64
	Failure     error  // why it takes no files, however full it is; nil when all is well
	Gone        bool   // out of service: what lies there does not count
	Obstacle    Reason // why it takes no files, full or not; "" when it takes some
	CountsFiles bool   // or else their number is not limited
	FreeFiles   int64  // that can still be made; those in the trash count as free
}

// Status tells how the disk is doing. It never waits for it.
func (d *Disk) Status() Status {
	d.mu.Lock()
	defer d.mu.Unlock()
	status := Status{
		Dir: d.Dir, TrashBytes: d.trash.bytes, TrashFiles: d.trash.count(),
		Failure: d.trouble(), Gone: d.gone, Obstacle: d.lacks(d.config.Smallest),
		CountsFiles: d.figures.CountsFiles, FreeFiles: max(0, d.figures.Files+d.trash.count()),
	}
	if !d.gone {
		status.Capacity = d.figures.Capacity
		if m := d.mounted.Load(); m != nil {
			status.FileSystem = m.id
			status.HasMetaDir = m.hasMeta
		}
	}
	if status.Failure == nil {
		status.Free = d.free()
	}
	return status
}
