package chunkstore

import (
	"cmp"
	"errors"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/chunkfile"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/internal/segment"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// A chunk moves between volumes in three steps: a verified copy becomes durable, the catalog
// points to it, and the old bytes are deleted. The NameNodes hear nothing of that. After a crash
// in between, loading finds both, and one becomes a spare.

// movesAtATime lets one file be read while another is written.
const movesAtATime = 2

// moveOff moves chunks of a volume to the other volumes, and returns the first failure. A chunk that is removed
// or found damaged meanwhile is not a failure.
func (s *Store) moveOff(v *volume, chunks []found, stripes response) error {
	var packed []found
	var files errgroup.Group
	files.SetLimit(movesAtATime)
	errs := make([]error, len(chunks))
	for i, chunk := range chunks {
		if isShortRecord(chunk.Entry) {
			packed = append(packed, chunk)
			continue
		}
		files.Go(func() error {
			errs[i] = s.moveFile(v, chunk.id, s.disks(), stripes.forDrain(chunk.id))
			return nil
		})
	}
	_ = files.Wait() // errs has the errors
	failure := s.movePacked(v, packed)
	for i, err := range errs {
		switch {
		case errors.As(err, new(unreadableError)):
			v.giveUpIfRefusedTwice(chunks[i])
		case isMoveFailure(err):
			failure = cmp.Or(failure, err)
		}
	}
	return failure
}

// isMoveFailure is false for a chunk that was removed or found damaged: it need not move any more.
func isMoveFailure(err error) bool {
	code := dfs.CodeOf(err)
	return err != nil && code != dfs.NotFound && code != dfs.Corrupt
}

// unreadableError is about a bad sector under a chunk that is to be moved.
type unreadableError struct{ error }

// blameSource wraps an error in unreadableError if the source disk could not read the chunk.
func blameSource(err error) error {
	if dfs.CodeOf(err) == dfs.Internal && disk.IsUnreadable(err) {
		return unreadableError{err}
	}
	return err
}

// giveUpIfRefusedTwice records that a drain could not read a chunk. The second time, it treats the chunk as the
// scrubber does: the chunk is reported as damaged, and replaced from other replicas.
func (v *volume) giveUpIfRefusedTwice(chunk found) {
	if !v.drain.unreadable[chunk.id] {
		v.drain.unreadable[chunk.id] = true
		return
	}
	_ = v.condemn(chunk.id, chunk.Location, errors.New("the disk could not read it in two passes of a drain")) // it only returns the reason as an error
}

// moveFile moves a chunk to one of the targets, away from the other shards of its stripe. A long record
// becomes a file there.
func (s *Store) moveFile(v *volume, id dfs.ChunkID, targets []*disk.Disk, rule moveRule) error {
	preferred, allowed, err := s.targetsOfMove(id, v.Disk, targets, rule)
	if err != nil {
		return err
	}
	source, err := s.openChunk(id)
	if err != nil {
		return blameSource(err)
	}
	defer source.discard()
	if source.volume != v || source.file == nil { // no longer here, or a short record now
		return nil // it was removed and put anew
	}
	size := chunkfile.SizeOf(source.Size)
	order := slices.Concat(disk.Choose(preferred, size), disk.Choose(allowed, size))
	w, err := s.createOnFirst(order, id, source.Size, (*chunkfile.Files).Create)
	if rule.inReserve && dfs.CodeOf(err) == dfs.NoSpace {
		w, err = s.createOnFirst(order, id, source.Size, (*chunkfile.Files).CreateInReserve)
	}
	if err != nil {
		return err
	}
	defer w.Abort()
	if err := s.copyData(w, source); err != nil {
		return err
	}
	if err := w.file.Complete(source.CRC32C); err != nil { // verifies what was read
		return v.condemn(id, source.location, errors.New("its data does not match its checksum"))
	}
	release, err := s.claim(id)
	if err != nil {
		return err
	}
	// The copy was made without the claim. It is dropped if the chunk was removed or has moved meanwhile.
	if e, err := s.entry(id); err != nil || e.Volume != v.Index || e.Location != source.location {
		release()
		return err
	}
	if err := w.file.Publish(func() error { return s.holdMoved(w, source, rule) }, release); err != nil {
		return err
	}
	w.Uncache()
	if source.location.Packed() {
		return v.deleteMovedRecords([]*segment.Removal{{Location: source.location, Size: uint32(source.Size)}})
	}
	return s.deleteMovedFile(v, id)
}

func (s *Store) copyData(w *Writer, source *Chunk) error {
	v := source.volume
	source.WillSend(0, source.Size)
	buffer := make([]byte, min(source.Size, 1<<20))
	for at := int64(0); at < source.Size; at += int64(len(buffer)) {
		piece := buffer[:min(int64(len(buffer)), source.Size-at)]
		err := v.NewReading("read a chunk").Run(disk.HangTimeout, func(*disk.Task) error {
			_, err := source.ReadAt(piece, at)
			return err
		}, nil)
		if errors.As(err, new(*disk.NoResponse)) {
			return disk.Unanswered(source.ID)
		}
		if err != nil {
			s.ReadEnded(source, err)
			return blameSource(readError(source.ID, err))
		}
		if _, err := w.file.Write(piece); err != nil {
			return err
		}
	}
	v.ReadWell()
	return nil
}

// deleteMovedFile deletes the old file of a chunk. A disk that refuses keeps it: it is not held.
func (s *Store) deleteMovedFile(v *volume, id dfs.ChunkID) error {
	release, err := s.claim(id)
	if err != nil {
		return err
	}
	if e, err := s.entry(id); err == nil && e.Volume == v.Index {
		release()
		return nil // a writer that began before the drain has put it there again
	}
	err = v.Within(disk.HangTimeout, "delete a moved chunk", func() error {
		defer release()
		if err := v.Remove(v.files.Path(id)); err != nil {
			v.Log.Debug("the old file of a moved chunk stays", "chunk", id, "error", err)
		}
		return nil
	})
	return ended(id, err, release)
}

// movePacked appends chunks to a segment of another volume, as compaction does within one.
func (s *Store) movePacked(v *volume, chunks []found) error {
	if len(chunks) == 0 {
		return nil
	}
	var size int64
	for _, chunk := range chunks {
		size += segment.RecordSize(int64(chunk.Size))
	}
	targets := disk.ChooseForSmall(s.disks(), size)
	if len(targets) == 0 {
		return errNoVolume()
	}
	target := s.volumes()[targets[0].Index]
	var last *disk.Task
	var failure error
	writes := make([]*segment.Write, len(chunks)) // nil for those that stay
	for i, chunk := range chunks {
		w, err := packedOwner{v}.Move(chunk.Segment, chunk.Record(chunk.id))
		if failure = err; err != nil {
			break
		}
		if w == nil { // not held there any more, or unreadable
			if e, err := s.entry(chunk.id); err == nil && e == chunk.Entry {
				v.giveUpIfRefusedTwice(chunk)
			}
			continue
		}
		w.From = segment.Location{} // to the target it is a new chunk
		task, err := target.segments.Write(w)
		if failure = err; err != nil {
			w.Done()
			break
		}
		writes[i], last = w, task
	}
	if last == nil {
		return failure
	}
	if err := last.Wait(disk.WriteTimeout); err != nil { // they end in order
		return err
	}
	var moved []*segment.Removal
	for i, w := range writes {
		switch {
		case w == nil: // the chunk stays
		case w.Err != nil:
			failure = cmp.Or(failure, w.Err)
		default:
			moved = append(moved, &segment.Removal{Location: chunks[i].Location, Size: chunks[i].Size})
		}
	}
	return cmp.Or(failure, v.deleteMovedRecords(moved))
}

// deleteMovedRecords marks the old records of chunks as removed, as far as the disk lets it.
func (v *volume) deleteMovedRecords(records []*segment.Removal) error {
	slices.SortFunc(records, func(a, b *segment.Removal) int {
		return cmp.Or(cmp.Compare(a.Segment, b.Segment), cmp.Compare(a.At, b.At))
	})
	return v.NewTask("delete moved chunks").Run(disk.HangTimeout, func(t *disk.Task) error {
		v.segments.ThrowAwayAll(records, 0, t.Moved) // 0: not into the trash
		return nil
	}, nil)
}
