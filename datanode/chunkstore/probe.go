package chunkstore

import (
	"errors"
	"fmt"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/internal/segment"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file finds disks that are in trouble. There are two reactions:
//
//   - Disk.Fail stops all writes to a disk. Its chunks stay held and can be read.
//   - volume.lose takes the whole directory out of service, and reports its chunks as removed. It calls
//     Disk.Leave, which only sets the state of the disk and knows nothing of chunks.

var errUnresponsive = errors.New("its disk has not responded for minutes")

// The values of alwaysWrite in a probe.
const withTestFile, testFileIfSuspect = true, false

// probeAll implements Store.Probe and Store.ProbeLightly. The function catchUp brings the identity.json of a
// volume up to date.
func (set *volumeSet) probeAll(catchUp func(*volume) error, alwaysWrite bool) {
	set.probing.Lock()
	defer set.probing.Unlock()
	set.onEach("probe", func(v *volume) error {
		v.probe(catchUp, alwaysWrite)
		return nil
	})
	for _, v := range set.volumes() {
		if v.StillUnresponsive() {
			v.lose(errUnresponsive)
		}
	}
}

// probe checks that the directory is still there, measures its free space, and tries to write to it. Without
// alwaysWrite, it writes a test file only if the disk shows a sign of trouble.
func (v *volume) probe(catchUp func(*volume) error, alwaysWrite bool) {
	if !v.stillThere() {
		return
	}
	if err := v.Measure(); err != nil {
		if disk.IsVanished(err) {
			v.lose(err)
		}
		return
	}
	if v.Writable() != nil {
		return
	}
	var what string // the operation that err is about
	var err error
	if alwaysWrite || !v.SeemsWritable() {
		what, err = v.TryWriting()
	}
	if err == nil {
		what = "write " + IdentityFile
		err = catchUp(v)
	}
	// Two kinds of error do not fail the disk, because they may pass: a full or read-only file system
	// (Scarcity), and a lack of file descriptors or memory (IsShortage).
	if err != nil && disk.Scarcity(err) == "" && !disk.IsShortage(err) {
		v.Fail(what, err)
	}
}

// checkPresent returns an error if the directory has vanished or another directory has replaced it. It returns nil
// if the directory is still there, or if that cannot be determined. A damaged identity.json only stops writes.
func (v *volume) checkPresent() error {
	for _, path := range []string{v.Dir, v.identityPath()} {
		if err := v.Before(disk.OpStat, path); err != nil { // a hook by which tests inject faults
			return onlyIfVanished(err)
		}
	}
	found, err := ReadIdentity(v.Dir)
	switch {
	case dfs.CodeOf(err) == dfs.Corrupt:
		v.Fail("read "+IdentityFile, err)
		return nil
	case err != nil:
		return onlyIfVanished(err)
	case found.Instance != v.instance || found.Volume != v.id:
		return errors.New("another directory has replaced it")
	}
	return nil
}

// onlyIfVanished returns err if it says that the directory is not there, and nil for any other error.
func onlyIfVanished(err error) error {
	if disk.IsVanished(err) {
		return err
	}
	return nil // such an error is about the process, not about the disk
}

// lose takes a volume out of service. It removes the volume's chunks from the catalog, and asks for an early
// heartbeat (Hurry) to report that. ReattachDirs takes the directory back if it returns.
func (v *volume) lose(why error) {
	gone := dfs.Errorf(dfs.Internal, "a data directory of this DataNode is out of service (%w); repair or mount the disk", disk.Cause(why))
	if !v.Leave(gone) {
		return
	}
	lost := v.chunks.removeVolume(v.Index) // the catalog adds nothing to a volume that is gone
	v.Log.Error("the data directory is out of service", "why", why, "chunks", lost)
	v.chunks.Hurry()
}

const spotSize = 1 << 20 // bytes of a segment

// spotOf returns the region of the disk that a failed read is counted against: the chunk's own file, or
// spotSize bytes of its segment. So one bad sector under many packed chunks counts as one failure.
func spotOf(id dfs.ChunkID, where segment.Location) disk.Spot {
	if where.Packed() {
		return disk.Spot{Segment: where.Segment, Part: where.At / spotSize}
	}
	return disk.Spot{File: id}
}

// readFailed records a failed read. When reads of disk.MaxBadReads different regions fail with no success
// between them, it takes the volume out of service.
func (v *volume) readFailed(at disk.Spot, err error) {
	if v.ReadFailed(at, err) {
		v.lose(fmt.Errorf("%d chunks in a row could not be read: %w", disk.MaxBadReads, disk.Cause(err)))
	}
}

// stillThere tells whether the directory is still the one that was opened, and takes the volume out of service
// if not. A reader that misses a file uses it to distinguish a lost chunk from an unmounted disk.
func (v *volume) stillThere() bool {
	why := v.checkPresent()
	if why == nil {
		return true
	}
	v.absence.away.Store(true)
	v.lose(why)
	return false
}
