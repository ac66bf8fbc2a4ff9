package chunkstore

import (
	"errors"
	"io"
	"os"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/chunkfile"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/internal/inventory"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/internal/segment"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Chunk is an open chunk. It stays readable when the chunk is removed. A short record is read into memory when it is
// opened, and has no file. Every other chunk is read through file.
type Chunk struct {
	Info

	file   *os.File       // the chunk's own file, or the segment of a long record; nil for a short record
	start  int64          // the offset of the data in file
	at     int64          // the seek position of file; negative when it is not known
	blocks []dfs.Checksum // of each block; nil for a short record
	ahead  disk.ReadAhead // see WillSend

	data    []byte // of a short record: all of it, verified, in buffer
	buffer  *segment.Buffer
	buffers *sync.Pool // where Close returns buffer

	location segment.Location // at the time of opening; tells this copy from a later one
	volume   *volume
}

// Close closes the file. The chunk is not to be used afterwards.
func (c *Chunk) Close() error {
	if c.buffer != nil {
		c.buffers.Put(c.buffer)
		c.buffer, c.data = nil, nil
	}
	if c.file == nil {
		return nil
	}
	return c.file.Close()
}

// Blocks returns the checksum of each block of the data, as written. They are
// not to be changed.
func (c *Chunk) Blocks() []dfs.Checksum {
	if c.file == nil {
		return []dfs.Checksum{c.CRC32C}
	}
	return c.blocks
}

// WillSend says which range the following calls of Send or ReadAt will ask for, from front to back.
func (c *Chunk) WillSend(offset, length int64) {
	if c.file != nil {
		c.ahead = c.volume.NewReadAhead(c.file, c.start+offset, length)
	}
}

// Send writes n bytes of the data, from an offset on, to w. Data from a file is sent by the kernel (sendfile) if w
// allows it. Send returns the errors of w and of the disk. It is not for concurrent use.
func (c *Chunk) Send(w io.Writer, offset, n int64) (int64, error) {
	if c.file == nil {
		written, err := w.Write(c.data[offset : offset+n])
		return int64(written), err
	}
	offset += c.start
	c.ahead.Before(offset, n) // lets the kernel read ahead
	if c.at != offset {
		if _, err := c.file.Seek(offset, io.SeekStart); err != nil {
			return 0, err
		}
	}
	sent, err := io.CopyN(w, c.file, n)
	c.at = offset + sent
	if err != nil {
		c.at = -1 // more may have been read than was sent
	}
	return sent, err
}

// InMemory tells whether the chunk was read wholly when it was opened, so that no read needs the disk.
func (c *Chunk) InMemory() bool { return c.file == nil }

// ReadCached fills p with the data from an offset on, and tells whether all of it was in memory. It does
// not wait for data, but can still hang: the kernel starts to read ahead, and waits if the disk's queue is full.
func (c *Chunk) ReadCached(p []byte, offset int64) bool {
	if offset < 0 || int64(len(p)) > c.Size-offset {
		return false
	}
	if c.file == nil {
		copy(p, c.data[offset:])
		return true
	}
	c.volume.requests.Add(1)
	if c.volume.Before(disk.OpRead, c.file.Name()) != nil { // a hook by which tests inject faults
		return false
	}
	return c.volume.ReadCached(c.file, p, c.start+offset)
}

// ReadAt implements io.ReaderAt for the data. After WillSend it is not for concurrent use.
func (c *Chunk) ReadAt(p []byte, offset int64) (int, error) {
	if offset < 0 || offset >= c.Size {
		return 0, io.EOF
	}
	pastEnd := int64(len(p)) > c.Size-offset
	if pastEnd {
		p = p[:c.Size-offset]
	}
	if c.file == nil {
		copy(p, c.data[offset:])
	} else {
		c.ahead.Before(c.start+offset, int64(len(p)))
		if err := c.volume.ReadAt(c.file, p, c.start+offset); err != nil {
			return 0, err
		}
	}
	if pastEnd {
		return len(p), io.EOF
	}
	return len(p), nil
}

// OpenChunk opens a chunk for reading. A packed chunk of one block is checked
// wholly; of any other the data is not checked. It fails with NotFound when the
// chunk is not held, Corrupt when it turns out to be damaged, which puts it into
// quarantine, Internal when the disk fails, Unavailable when it does not answer,
// and else like Ready. Before Ready it opens the chunks that it can find.
func (s *Store) OpenChunk(id dfs.ChunkID) (*Chunk, error) {
	c, err := s.openChunk(id)
	if err == nil {
		c.volume.requests.Add(1)
	}
	return c, err
}

// openChunk is OpenChunk that does not count as client load. It looks the chunk up again if compaction
// (segment.ErrGone) or a move to another volume has made the opening fail.
func (s *Store) openChunk(id dfs.ChunkID) (*Chunk, error) {
	for {
		e, err := s.lookup(id)
		if err != nil {
			return nil, err
		}
		if err := s.volumes()[e.Volume].Unresponsive(id); err != nil {
			return nil, err
		}
		open := s.openFile
		if isShortRecord(e) {
			open = s.openShort
		} else if e.Packed() {
			open = s.openLong
		}
		c, err := open(id, e)
		if err == nil {
			return c, nil
		}
		moved := errors.Is(err, segment.ErrGone) || s.hasLeft(id, e.Volume)
		if !moved {
			return c, err
		}
	}
}

// hasLeft tells whether a chunk is held on another volume now.
func (s *Store) hasLeft(id dfs.ChunkID, volume uint8) bool {
	now, err := s.entry(id)
	return err == nil && now.Volume != volume
}

func (s *Store) openFile(id dfs.ChunkID, e inventory.Entry) (*Chunk, error) {
	v := s.volumes()[e.Volume]
	c := &Chunk{Info: e.Info(id), location: e.Location, volume: v}
	var foot chunkfile.Footer
	err := v.NewReading("open a chunk").Run(disk.HangTimeout, func(*disk.Task) (err error) {
		c.file, foot, err = v.files.Open(id)
		return err
	}, c.discard)
	if errors.As(err, new(*disk.NoResponse)) {
		return nil, disk.Unanswered(id)
	}
	if err = c.checkOpened(e, foot, err); err != nil {
		c.discard()
		return nil, err
	}
	c.blocks = foot.Blocks
	return c, nil
}

// discard is Close without its error, which does not matter for a file that was only read.
func (c *Chunk) discard() { _ = c.Close() }

// checkOpened checks the result of opening a chunk file, and returns the error for the reader. It corrects an
// outdated catalog entry from the footer, and quarantines a damaged file.
func (c *Chunk) checkOpened(e inventory.Entry, foot chunkfile.Footer, err error) error {
	if err == nil && foot.ID != c.ID {
		err = disk.Damage("the footer is that of another chunk")
	}
	if err == nil && foot.Info != c.Info { // the inventory is older than the file
		c.volume.chunks.correct(e, foot.Info)
		c.Info = foot.Info
	}
	var bad disk.Damage
	switch {
	case err == nil:
		return nil
	case c.file == nil && disk.IsMissing(err):
		return c.volume.fileVanished(c.ID, e)
	// A newer format means damage here, because the file's format was a known one when the store was opened.
	case errors.As(err, &bad), errors.Is(err, disk.ErrNewer):
		return c.volume.condemn(c.ID, c.location, err)
	case dfs.CodeOf(err) == dfs.Unavailable: // the store is being closed
		return err
	}
	c.volume.readFailed(spotOf(c.ID, c.location), err)
	if disk.IsForbidden(err) && c.volume.Serves() {
		return c.volume.condemn(c.ID, c.location, err) // only this file is affected, since the directory still serves
	}
	return readError(c.ID, err)
}

// fileVanished handles a held chunk whose file is missing. If the whole directory is gone, it returns NotFound.
// Otherwise it reports the chunk as damaged.
func (v *volume) fileVanished(id dfs.ChunkID, e inventory.Entry) error {
	if !v.stillThere() {
		return notHeld(id)
	}
	if err := v.quarantine(id, e.Location, "the file has vanished"); err != nil {
		return err // removed meanwhile
	}
	return damagedError(id, errors.New("the file has vanished"))
}

// Verify reads a whole chunk and compares each block with its checksum. It fails like OpenChunk. Unlike OpenChunk,
// it always fails before Ready.
func (s *Store) Verify(id dfs.ChunkID) error {
	if err := s.Ready(); err != nil {
		return err
	}
	c, err := s.openChunk(id)
	if err != nil {
		return err
	}
	if c.file == nil { // a short record, which openChunk has verified
		return c.Close()
	}
	v := c.volume
	err = v.NewReading("read a chunk").Run(disk.HangTimeout, func(t *disk.Task) error {
		return v.files.Check(c.file, c.start, chunkfile.Footer{Info: c.Info, Blocks: c.blocks}, t.Moved)
	}, c.discard)
	if errors.As(err, new(*disk.NoResponse)) {
		return disk.Unanswered(id) // the task discards c when it ends
	}
	defer c.discard()
	var bad disk.Damage
	switch {
	case errors.As(err, &bad):
		return v.condemn(id, c.location, err) // quarantines it
	case dfs.CodeOf(err) == dfs.Unavailable: // the store is being closed
		return err
	case err != nil:
		v.readFailed(spotOf(id, c.location), err)
		return readError(id, err)
	}
	v.ReadWell() // resets the disk's count of failed reads
	return nil
}

// ReadEnded records the result of reading the data of a chunk. Errors that are not the disk's are ignored. A
// disk that fails to read several chunks in a row is taken out of service.
func (s *Store) ReadEnded(c *Chunk, err error) {
	if err == nil {
		c.volume.ReadWell()
		return
	}
	c.volume.readFailed(spotOf(c.ID, c.location), err)
}

// Reading watches one read of a chunk. Call it before the read, and call done afterwards. If limit passes in
// between, the disk counts as hanging.
func (s *Store) Reading(c *Chunk, limit time.Duration) (done func()) {
	if c.file == nil {
		return func() {} // all of it is in memory
	}
	c.volume.requests.Add(1)
	t := c.volume.NewReading("send a chunk")                  // never begun: it stands for the caller's own read
	timer := time.AfterFunc(limit, func() { _ = t.GiveUp() }) // marks the disk as stalled
	return func() {
		timer.Stop()
		t.End(nil)
	}
}

// Steady returns nil if a chunk is held on a disk that can be relied on. It returns NotFound when the chunk is not
// held, and Internal or Unavailable when its disk has failed or hangs, even if the chunk can still be read.
func (s *Store) Steady(id dfs.ChunkID) error {
	e, err := s.entry(id)
	if err != nil {
		return err
	}
	v := s.volumes()[e.Volume]
	if err := v.Steady(); err != nil {
		return err
	}
	if !e.Packed() {
		return nil
	}
	// A segment stays open, so it can be read even when its directory is gone. Hence check the directory itself:
	// cheaply with Lstat, and with stillThere only if that fails.
	err = v.Within(disk.HangTimeout, "look for the directory", func() error {
		if _, err := os.Lstat(v.identityPath()); err != nil && !v.stillThere() {
			return notHeld(id)
		}
		return nil
	})
	if errors.As(err, new(*disk.NoResponse)) {
		return disk.Unanswered(id)
	}
	return err
}

func notHeld(id dfs.ChunkID) error {
	return dfs.Errorf(dfs.NotFound, "chunk %s is not on this DataNode", id)
}

func damagedError(id dfs.ChunkID, why error) error {
	return dfs.Errorf(dfs.Corrupt, "chunk %s is damaged on this DataNode (%w); read another replica", id, why)
}

func readError(id dfs.ChunkID, err error) error {
	return dfs.Errorf(dfs.Internal, "chunk %s could not be read from the disk (%w); read another replica and look at the log of this DataNode", id, disk.Cause(err))
}
