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
		n := int64(len(c.Data))
		if s.Packs(n) && s.mayCreate(c.ID, n) == nil && dfs.ChecksumOf(c.Data) == c.CRC32C {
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
	v.Expect(size) // counts as load on the disk until Done
	// The writes end in their order, so the last one cleans up for the whole batch.
	last := claimed[len(claimed)-1]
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
		case dfs.CodeOf(w.Err) == dfs.NoSpace: // stays ErrAlone, since Put tries other disks
		default:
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
		default:
			v := s.volumes()[e.Volume]
			if v.segments.ReadNow(e.Record(id), e.Segment, buffer) != nil { // not cached, or not intact in the cache
				cold = append(cold, i)
				errs[i] = ErrAlone // unless readCold reads it in time
				continue
			}
			v.ReadWell() // resets the disk's count of failed reads
			data[i] = bytes.Clone(buffer.Data(e.Size))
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
// in time. The reads send their results through a channel, so a late read never writes to the caller's slices.
func (s *Store) readCold(ids []dfs.ChunkID, cold []int, limit uint32, data [][]byte, errs []error) {
	type result struct {
		index int // in ids
		data  []byte
		err   error
	}
	results := make(chan result, len(cold))
	begun := 0
	for _, i := range cold {
		id := ids[i]
		e, err := s.entry(id)
		if err != nil {
			continue
		}
		v := s.volumes()[e.Volume]
		if !v.coldReads.TryAcquire(1) {
			continue
		}
		read := func(*disk.Task) error {
			defer v.coldReads.Release(1)
			content, err := s.readPacked(id, limit)
			results <- result{i, content, err}
			return nil
		}
		// Begin fails only if the disk is closed for good, and then coldReads need not be released.
		if v.NewReading("read a chunk of a batch").Begin(read, nil) {
			begun++
		}
	}
	timeout := time.After(coldTimeout)
	for range begun {
		select {
		case r := <-results:
			data[r.index], errs[r.index] = r.data, r.err
		case <-timeout:
			return
		}
	}
}

// readPacked returns the data of a short record, or ErrAlone if the chunk is something else or exceeds limit.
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
