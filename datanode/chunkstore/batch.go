package chunkstore

import (
	"bytes"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/internal/segment"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Small is a chunk in memory, with the checksum that its sender has announced.
type Small struct {
	ID     dfs.ChunkID
	Data   []byte
	CRC32C dfs.Checksum
}

// PutTogether stores small chunks on one disk with one wait for the disk. For each chunk it returns what Put
// would, or ErrAlone if the caller must use Put: the chunk is invalid, too large, held or claimed already, or
// the disk has no free space. The data must not be changed afterwards: a disk that hangs may still read it.
func (s *Store) PutTogether(chunks []Small) []error {
	errs := slices.Repeat([]error{ErrAlone}, len(chunks))
	writes := make([]*segment.Write, len(chunks)) // nil for those that are left out
	var size int64
	for i, c := range chunks {
		if n := int64(len(c.Data)); s.Packs(n) && s.mayCreate(c.ID, n) == nil && dfs.ChecksumOf(c.Data) == c.CRC32C {
			writes[i] = &segment.Write{ID: c.ID, Data: c.Data, CRC32C: c.CRC32C}
			size += segment.RecordSize(n)
		}
	}
	disks := disk.ChooseForSmall(s.disks(), size)
	if len(disks) == 0 {
		return errs
	}
	claimed, release := s.claimNew(writes)
	if len(claimed) == 0 {
		return errs
	}
	v := s.volumes()[disks[0].Index]
	v.Expect(size)                  // counts as load on the disk until Done
	last := claimed[len(claimed)-1] // writes end in their order
	last.Done = func() { v.Expect(-size); release() }
	task, err := v.segments.Write(claimed...)
	if err != nil {
		last.Done()
		return errs
	}
	hangs := task.Wait(disk.WriteTimeout) != nil
	for i, w := range writes {
		switch {
		case w == nil: // left out; stays ErrAlone
		case hangs:
			errs[i] = disk.Unanswered(w.ID)
		case dfs.CodeOf(w.Err) != dfs.NoSpace: // after NoSpace it stays ErrAlone, since Put tries other disks
			errs[i] = w.Err
		}
	}
	return errs
}

// ReadTogether returns for each chunk its verified data, or the error of OpenChunk, or ErrAlone if the caller
// must use OpenChunk. Chunks that are not in the page cache ("cold") are read from the disks in parallel. A
// chunk gets ErrAlone if it is not a packed chunk of one block, has more than limit bytes, or is not read
// within coldTimeout.
func (s *Store) ReadTogether(ids []dfs.ChunkID, limit uint32) (data [][]byte, errs []error) {
	data, errs = make([][]byte, len(ids)), make([]error, len(ids))
	buffer := s.buffers.Get().(*segment.Buffer)
	defer s.buffers.Put(buffer)
	var cold []int
	for i, id := range ids {
		switch e, err := s.entry(id); {
		case err == errLoading:
			errs[i] = ErrAlone // OpenChunk may find it
		case err != nil:
			errs[i] = err
		case !isShortRecord(e) || e.Size > limit:
			errs[i] = ErrAlone
		case s.volumes()[e.Volume].segments.ReadNow(e.Record(id), e.Segment, buffer) == nil:
			s.volumes()[e.Volume].ReadWell() // resets the disk's count of failed reads
			data[i] = bytes.Clone(buffer.Data(e.Size))
		default: // not in the page cache, or not intact there
			cold, errs[i] = append(cold, i), ErrAlone
		}
	}
	if len(cold) > 0 {
		s.readCold(ids, cold, limit, data, errs)
	}
	return data, errs
}

const (
	maxColdReads = 64                     // concurrent reads per disk; each takes a thread and a buffer
	coldTimeout  = 250 * time.Millisecond // how long a batch waits for its cold reads
)

// readCold reads the chunks at the positions that cold lists, and fills in data and errs for those that arrive
// in time. Each read sends its result as a function that only this goroutine runs, so a late read never writes
// to the caller's slices.
func (s *Store) readCold(ids []dfs.ChunkID, cold []int, limit uint32, data [][]byte, errs []error) {
	notes, begun := make(chan func(), len(cold)), 0
	for _, i := range cold {
		id := ids[i]
		e, err := s.entry(id)
		v := s.volumes()[e.Volume]
		if err != nil || !v.coldReads.TryAcquire(1) {
			continue
		}
		read := func(*disk.Task) error {
			defer v.coldReads.Release(1)
			content, err := s.readPacked(id, limit)
			notes <- func() { data[i], errs[i] = content, err }
			return nil
		}
		if v.NewReading("read a chunk of a batch").Begin(read, nil) { // else the disk is closed for good
			begun++
		}
	}
	for timeout := time.After(coldTimeout); begun > 0; begun-- {
		select {
		case note := <-notes:
			note()
		case <-timeout:
			return
		}
	}
}

func (s *Store) readPacked(id dfs.ChunkID, limit uint32) ([]byte, error) {
	c, err := s.OpenChunk(id)
	if err != nil {
		return nil, err
	}
	defer c.discard()
	if c.data == nil || c.Size > int64(limit) { // it was put anew meanwhile
		return nil, ErrAlone
	}
	return bytes.Clone(c.data), nil
}
