package chunkstore

import (
	"errors"
	"fmt"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/internal/segment"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

var errUnresponsive = errors.New("its disk has not responded for minutes")

// probeAll is Store.Probe. CatchUp brings the identity of a volume up to date.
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
	var what string
	var err error
	if alwaysWrite || !v.SeemsWritable() {
		what, err = v.TryWriting()
	}
	if err == nil {
		what, err = "write "+IdentityFile, catchUp(v)
	}
	if err != nil && disk.Scarcity(err) == "" && !disk.IsShortage(err) {
		v.Fail(what, err)
	}
}

// missing tells why the directory is not what was opened: nil while it is, or
// while that cannot be told.
func (v *volume) missing() error {
	for _, path := range []string{v.Dir, v.identityPath()} {
		if err := v.Before(disk.OpStat, path); err != nil {
			return vanished(err)
		}
	}
	found, err := ReadIdentity(v.Dir)
	switch {
	case dfs.CodeOf(err) == dfs.Corrupt:
		v.Fail("read "+IdentityFile, err)
		return nil
	case err != nil:
		return vanished(err)
	case found.Instance != v.instance || found.Volume != v.id:
		return errors.New("another directory has replaced it")
	}
	return nil
}

// vanished is err if it says that the directory is not there.
func vanished(err error) error {
	if disk.IsVanished(err) {
		return err
	}
	return nil // of the process, not of the disk
}

// lose takes a volume out of service: its chunks are removed from what is
// held, and that is reported. ReattachDirs takes back what returns.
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

func spotOf(id dfs.ChunkID, where segment.Location) disk.Spot {
	if where.Packed() {
		return disk.Spot{Segment: where.Segment, Part: where.At / spotSize}
	}
	return disk.Spot{File: id}
}

// readFailed notes that the disk refused to read a chunk. When several different
// ones fail and none succeeds between, the disk is taken for dead.
func (v *volume) readFailed(at disk.Spot, err error) {
	if v.ReadFailed(at, err) {
		v.lose(fmt.Errorf("%d chunks in a row could not be read: %w", disk.MaxBadReads, disk.Cause(err)))
	}
}

// stillThere finds out, when a file has vanished, whether the whole directory
// has, or another is in its place: then nothing is known of the chunk.
func (v *volume) stillThere() bool {
	why := v.missing()
	if why == nil {
		return true
	}
	v.absence.away.Store(true)
	v.lose(why)
	return false
}
