package chunkstore

import (
	"errors"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Location is where the data of a chunk lies. That of a packed chunk changes when its
// segment is compacted.
type Location struct {
	Info
	Dir    string // the data directory
	File   string // in Dir
	Packed bool   // File is a segment
	Offset int64  // of the first byte of the data in File

	volume *volume
}

// Locate says where a chunk lies, without asking the disk. It fails like Ready, and with
// NotFound.
func (s *Store) Locate(id dfs.ChunkID) (Location, error) {
	e, err := s.entry(id)
	for err == nil {
		v := s.volumes()[e.Volume]
		at := Location{Info: e.Info(id), Dir: v.Dir, File: v.files.Path(id), Packed: e.Packed(), volume: v}
		if !at.Packed {
			return at, nil
		}
		var exists bool
		at.File, exists = v.segments.Locate(e.Segment)
		at.Offset = e.Record(id).DataAt()
		if exists {
			return at, nil
		}
		// The segment is gone. If compaction has just moved the chunk, the catalog has its new location.
		stale := e
		e, err = s.entry(id)
		if e == stale {
			err = notHeld(id)
		}
	}
	return Location{}, err
}

// Uncache drops the whole file of a location from the page cache, so that the next read goes to the disk. It fails
// with Unavailable when the disk does not answer, and else with the error of the operating system.
func (l *Location) Uncache() error {
	if err := l.volume.Unresponsive(l.ID); err != nil {
		return err
	}
	file := l.File
	err := l.volume.NewReading("drop a chunk from the cache").Run(disk.HangTimeout, func(*disk.Task) error { return disk.Uncache(file) }, nil)
	if errors.As(err, new(*disk.NoResponse)) {
		return disk.Unanswered(l.ID)
	}
	return err
}
