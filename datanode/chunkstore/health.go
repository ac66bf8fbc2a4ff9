package chunkstore

import (
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Space sums up the directories that serve, as they were when they were asked
// last: by Probe, or for a new chunk. Two directories on one file system count
// it once, and one that takes no chunks has no room. Room that a drain still needs is not free.
// An error means that no directory serves.
func (set *volumeSet) Space() (disk.Space, error) {
	space, err := disk.SpaceOf(set.disks())
	for _, v := range set.leavingTheirDisks(nil) {
		space.Free = max(0, space.Free-set.chunks.tally(v.Index).Used)
	}
	return space, err
}

// Obstacle tells in a word why the store takes no chunks, and what Writable says
// in full. It is "" while a directory has room for a small chunk: which larger
// ones fit follows from Space. Of several directories one that is full comes
// before one that has failed.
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
