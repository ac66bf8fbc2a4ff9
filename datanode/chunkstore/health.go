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
		if dfs.CodeOf(err) == dfs.Unavailable {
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

// Writable tells why the store takes no chunks: nil while it takes some, NoSpace
// when it is full, Internal when all disks have failed, and else what Ready says:
// while the directories are being read, it takes chunks as soon as their segments are.
func (set *volumeSet) Writable() error {
	_, err := set.Obstacle()
	return err
}

// Responds tells whether chunks can be read: nil while the disk of a directory
// answers, and Unavailable while none does.
func (set *volumeSet) Responds() error {
	serving := false
	for _, v := range set.volumes() {
		switch serves, reads := v.Serves(), v.Reads(); {
		case serves && reads:
			return nil
		case serves:
			serving = true
		}
	}
	if !serving {
		return nil // nothing is held any more, and that has been said
	}
	return dfs.Errorf(dfs.Unavailable, "no disk of this DataNode responds; look at its log and at that of the kernel")
}
