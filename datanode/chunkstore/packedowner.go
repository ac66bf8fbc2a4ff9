package chunkstore

import (
	"errors"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/internal/segment"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// packedOwner implements segment.Owner: it connects the segments of a volume to the catalog.
type packedOwner struct{ volume *volume }

// Hold adds records that have become durable to the catalog. Their writers hold the claims.
func (o packedOwner) Hold(writes []*segment.Write) {
	o.volume.requests.Add(1)
	o.volume.chunks.addPacked(writes, o.volume.Disk)
}

// Move claims and reads a packed chunk, and returns the write that copies it. It returns nil, nil if the chunk
// is not held in that record, is damaged (it goes into quarantine), or cannot be read (it stays where it is).
func (o packedOwner) Move(number uint32, r segment.Record) (*segment.Write, error) {
	v := o.volume
	from := segment.Location{Segment: number, At: r.At}
	e, err := v.chunks.entry(r.ID)
	if err != nil || e.Location != from || e.Volume != v.Index {
		return nil, nil // removed, or put elsewhere
	}
	release, err := v.chunks.claim(r.ID)
	if err != nil {
		return nil, err
	}
	if now, err := v.chunks.entry(r.ID); err != nil || now != e { // it has changed before the claim was taken
		release()
		return nil, nil
	}
	var data []byte
	err = v.NewReading("read a chunk").Run(disk.HangTimeout, func(*disk.Task) (err error) {
		data, err = v.segments.ReadData(r, number)
		return err
	}, nil)
	if err == nil {
		return &segment.Write{ID: r.ID, Data: data, CRC32C: r.CRC32C, From: from, Done: release}, nil
	}
	release()
	var bad disk.Damage
	switch {
	case errors.As(err, new(*disk.NoResponse)), dfs.CodeOf(err) == dfs.Unavailable:
		return nil, disk.Unanswered(r.ID)
	case errors.As(err, &bad):
		_ = v.condemn(r.ID, e.Location, err) // its result is only the error for a reader
		return nil, nil
	case disk.IsShortage(err):
		return nil, readError(r.ID, err)
	}
	v.readFailed(spotOf(r.ID, e.Location), err)
	return nil, nil
}

// Held tells whether one of the records is still the held copy of its chunk. If so after a compaction, Move could
// not read that chunk.
func (o packedOwner) Held(number uint32, records []segment.Record) bool {
	return o.volume.chunks.holdsAny(o.volume.Index, number, records)
}
