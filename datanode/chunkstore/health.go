package chunkstore

import (
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Space sums up the directories in service, as last measured by Probe or for a new chunk. Two directories on
// one file system count it once, and a directory that takes no chunks adds no free space. Space that a drain
// still needs is not free. An error means that no directory is in service.
func (set *volumeSet) Space() (disk.Space, error) {
	space, err := disk.SpaceOf(set.disks())
	for _, v := range set.leavingTheirDisks(nil) {
		space.Free = max(0, space.Free-set.chunks.tally(v.Index).Used)
	}
	return space, err
}

// Obstacle tells why the store takes no chunks: as one word, and as the error of Writable. The word is "" while
// some directory has space for a small chunk; Space tells which larger chunks fit. If the directories have
// different obstacles, a full one is reported rather than a failed one.
func (set *volumeSet) Obstacle() (disk.Reason, error) {
	if err := set.mayWrite(); err != nil {
		if dfs.CodeOf(err) == dfs.Unavailable { // still loading, or closed
			return disk.Reading, err
		}
		return disk.Broken, err
	}
	var reason disk.Reason
	var failure error
	for _, v := range set.volumes() {
		if v.Draining() || v.retired.Load() {
			continue
		}
		why, err := v.Obstacle()
		if why == "" {
			return "", nil
		}
		if failure == nil || dfs.CodeOf(err) == dfs.NoSpace {
			reason, failure = why, err
		}
	}
	if failure == nil { // all are draining
		return disk.Broken, errNoVolume()
	}
	return reason, failure
}

// Writable returns nil while the store takes chunks, NoSpace when it is full, Internal when all disks have failed,
// and else the error of Ready. During loading, it returns nil as soon as the segments of all directories are loaded.
func (set *volumeSet) Writable() error {
	_, err := set.Obstacle()
	return err
}

// Responds fails with Unavailable if reads hang on every directory in service. Otherwise it returns nil.
func (set *volumeSet) Responds() error {
	anyServes := false
	for _, v := range set.volumes() {
		if !v.Serves() {
			continue
		}
		if v.Reads() {
			return nil
		}
		anyServes = true
	}
	if !anyServes {
		return nil // no read can hang: all chunks have been reported as removed
	}
	return dfs.Errorf(dfs.Unavailable, "no disk of this DataNode responds; look at its log and at that of the kernel")
}
