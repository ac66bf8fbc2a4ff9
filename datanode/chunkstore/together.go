package chunkstore

import (
	"cmp"
	"errors"
	"slices"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/internal/inventory"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/internal/segment"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// ErrAlone says that a batch operation has not handled a chunk. The caller must use Remove, Put or OpenChunk
// for it.
var ErrAlone = errors.New("the chunk is to be handled by itself")

// removalBatch is packed chunks of one volume that are removed together.
type removalBatch struct {
	volume   *volume
	claim    chan struct{} // shared by all its chunks; closed when it is released
	removals []*leaving    // sorted by segment and offset
	task     *disk.Task
	begun    bool
}

// leaving is a chunk that is not held any more, and whose record is to be removed.
type leaving struct {
	id    dfs.ChunkID
	entry inventory.Entry
	err   error
}

// RemoveTogether is Remove for many chunks, of which those that are packed need one
// task, and one file to be opened for each segment. It says of each chunk what Remove
// would, or ErrAlone when the chunk has a file of its own, is being changed by somebody
// else, or lies on a disk that does not answer: it waits for nobody but the
// disk.
func (s *Store) RemoveTogether(ids []dfs.ChunkID) []error {
	errs := make([]error, len(ids))
	removals, batches := s.takeOut(ids, errs, s.volumeSet)
	for _, p := range batches {
		slices.SortFunc(p.removals, func(a, b *leaving) int {
			return cmp.Or(cmp.Compare(a.entry.Segment, b.entry.Segment), cmp.Compare(a.entry.At, b.entry.At))
		})
		p.task = p.volume.NewTask("remove small chunks")
		p.begun = p.task.Begin(func(t *disk.Task) error { return s.throwAway(p, t) }, nil)
	}
	results := make(map[*volume]error, len(batches))
	for _, p := range batches {
		if p.begun {
			results[p.volume] = p.task.Wait(disk.HangTimeout)
		} else {
			s.letGo(p)
			results[p.volume] = disk.ErrClosed()
		}
	}
	for i, r := range removals {
		if r == nil {
			continue
		}
		switch err := results[s.volumes()[r.entry.Volume]]; {
		case err == nil:
			errs[i] = r.err
		case errors.As(err, new(*disk.NoResponse)): // the task still runs and owns r.err
			errs[i] = disk.Unanswered(r.id)
		default:
			errs[i] = err
		}
	}
	return errs
}

// throwAway removes the records of a batch and releases its claims. A chunk whose removal fails is held again.
func (s *Store) throwAway(p *removalBatch, t *disk.Task) error {
	defer s.letGo(p)
	records := make([]*segment.Removal, len(p.removals))
	for i, r := range p.removals {
		records[i] = &segment.Removal{Location: r.entry.Location, Size: r.entry.Size}
	}
	p.volume.segments.ThrowAwayAll(records, s.keep, t.Moved)
	for i, r := range p.removals {
		r.err = s.removed(r.id, r.entry, records[i].Err)
	}
	return nil
}
