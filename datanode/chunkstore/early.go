package chunkstore

import (
	"cmp"
	"slices"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/internal/inventory"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Loading lists every chunk directory, and opens the files that the inventory lacks. That takes
// minutes when there are millions. Meanwhile single chunks are looked up on the disks: a chunk
// file is found by its name, and a packed chunk in the indexes of the segments, which are loaded first.
//
// A lookup changes nothing, and leaves damage for loading to find. A chunk may be written once every volume has
// said that it does not have it. The chunk is then "admitted": loading skips it, so loading and writers never
// deal with the same chunk.

// lookup is catalog.entry that also works while loading. Then it fails with errLoading
// when it cannot tell whether the chunk is held.
func (set *volumeSet) lookup(id dfs.ChunkID) (inventory.Entry, error) {
	e, err := set.chunks.entry(id)
	if err != errLoading {
		return e, err
	}
	if set.chunks.wasAdmitted(id) {
		return set.chunks.admittedEntry(id)
	}
	failure := notHeld(id)
	for _, v := range set.volumes() {
		if !v.Serves() {
			continue
		}
		e, err := v.lookup(id)
		if err == nil {
			return e, nil
		}
		if err == errLoading { // this volume cannot tell, but another may still have the chunk
			failure = err
		}
	}
	if e, err := set.chunks.entry(id); err != errLoading { // loading has ended meanwhile
		return e, err
	}
	return inventory.Entry{}, failure
}

// lookup looks for a chunk on this volume while it is loading. It fails with NotFound or errLoading. The entry
// of a chunk file has At == 0, which no entry in the catalog has; Find recognizes it by that.
func (v *volume) lookup(id dfs.ChunkID) (inventory.Entry, error) {
	// Read earlyPacked before looking for the file. Loading the segments may restore chunk files, so a missing file
	// proves nothing unless the segments were loaded before.
	packed := v.earlyPacked.Load()
	if packed != nil {
		byID := func(c chunkCopy, id dfs.ChunkID) int { return cmp.Compare(c.id, id) }
		if i, ok := slices.BinarySearchFunc(*packed, id, byID); ok {
			return (*packed)[i].Entry, nil
		}
	}
	if !v.Reads() { // a read of this disk hangs
		return inventory.Entry{}, errLoading
	}
	var info Info
	err := v.NewReading("look for a chunk").Run(disk.HangTimeout, func(*disk.Task) (err error) {
		info, err = v.files.Stat(id)
		return err
	}, nil)
	switch {
	case err == nil:
		return inventory.Entry{Size: uint32(info.Size), CRC32C: info.CRC32C, Volume: v.Index}, nil
	case disk.IsMissing(err) && packed != nil: // neither a file nor in the segments
		return inventory.Entry{}, notHeld(id)
	}
	return inventory.Entry{}, errLoading
}

// mayWrite is Ready for writers, who only need the segments of every volume to be loaded.
func (set *volumeSet) mayWrite() error {
	err := set.chunks.Ready()
	if err != errLoading {
		return err
	}
	for _, v := range set.volumes() {
		if !v.Serves() {
			continue
		}
		canLookUp := v.earlyPacked.Load() != nil && v.Reads()
		if !canLookUp {
			return set.chunks.Ready() // errLoading, unless loading has ended meanwhile
		}
	}
	return nil
}

// mayWriteChunk returns nil if a chunk may be written now. During loading, that requires that no volume has the
// chunk from an earlier process; mayWriteChunk then admits the chunk.
func (set *volumeSet) mayWriteChunk(id dfs.ChunkID) error {
	if err := set.chunks.Ready(); err != errLoading {
		return err
	}
	if err := set.mayWrite(); err != nil {
		return err
	}
	_, err := set.lookup(id)
	isNew := dfs.CodeOf(err) == dfs.NotFound || set.chunks.wasAdmitted(id)
	if !isNew {
		return set.chunks.Ready() // errLoading, unless loading has ended meanwhile
	}
	set.chunks.admit(id)
	return nil
}

// Find tells what is held durably under an ID. Unlike Stat it also knows, before Ready,
// what an earlier process has stored. It fails with NotFound when the chunk is not held,
// and else like Ready.
func (set *volumeSet) Find(id dfs.ChunkID) (Info, error) {
	e, err := set.lookup(id)
	if err != nil {
		return e.Info(id), err
	}
	foundByName := !e.Packed() && e.At == 0 // only volume.lookup returns a chunk file without a serial number
	if !foundByName {
		return e.Info(id), nil
	}
	// The last process may have died before it made the file's name durable, so fsync the directory first.
	v := set.volumes()[e.Volume]
	if !v.Responds() || v.Failure() != nil {
		return Info{}, errLoading
	}
	err = v.Within(disk.HangTimeout, "sync a directory", func() error {
		err := v.SyncDir(v.files.ShardOf(id))
		if err != nil {
			v.Blame(&disk.Fault{What: "fsync of a directory", Err: err, OfSync: true})
		}
		return err
	})
	if err != nil {
		return Info{}, errLoading
	}
	return e.Info(id), nil
}
