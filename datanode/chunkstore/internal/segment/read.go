package segment

import (
	"errors"
	"fmt"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// ErrNotCached is of a record that cannot be had without asking the disk.
var ErrNotCached = errors.New("not in memory")

// Buffer has room for the largest record, without its padding.
type Buffer [recordHead + dfs.BlockSize]byte

// Data is where so many bytes of data will be.
func (b *Buffer) Data(size uint32) []byte { return b[recordHead:][:size] }

// record is where a record with so many bytes of data will be.
func (b *Buffer) record(size uint32) []byte { return b[:recordHead+int(size)] }

// ReadInto reads the record of a chunk into a buffer, and checks all of it. It fails
// with a damage, ErrGone, or the error of the disk.
func (g *Segments) ReadInto(want Record, number uint32, b *Buffer) error {
	return g.readRecord(want, number, b.record(want.Size))
}

// ReadNow is readInto for what is in memory. Such a read cannot hang, and so
// needs nobody who watches it.
func (g *Segments) ReadNow(want Record, number uint32, buffer *Buffer) error {
	b := buffer.record(want.Size)
	seg := g.lookup(number)
	if seg == nil || !g.use(seg) {
		return ErrNotCached
	}
	defer g.release(seg)
	if !g.disk.ReadCached(seg.file, b, int64(want.At)) {
		return ErrNotCached
	}
	return seg.check(want, b)
}

// use is acquire for a file that is open already.
func (g *Segments) use(seg *segment) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if seg.file == nil || g.closed {
		return false
	}
	seg.users++
	return true
}

func checkRecordData(want Record, b []byte) error {
	if dfs.ChecksumOf(b[recordHead:]) != want.CRC32C {
		return disk.Damage("its data is not what was written")
	}
	return nil
}

// ReadData reads the data of a chunk and checks it. What could be read is returned
// also when it is damaged.
func (g *Segments) ReadData(want Record, number uint32) ([]byte, error) {
	b := make([]byte, recordHead+int(want.Size))
	err := g.readRecord(want, number, b)
	return b[recordHead:], err
}

// Quarantine writes what can be read of a chunk to a chunk file in quarantine, and removes
// the record. When that fails the segment stays, with the only copy of the damaged
// bytes: compacting would not end with it.
func (g *Segments) Quarantine(want Record, number uint32) error {
	err := g.copyAway(want, number)
	if errors.Is(err, ErrGone) {
		return nil
	}
	if seg := g.lookup(number); err != nil && seg != nil {
		g.setAside(seg)
	}
	return disk.QuarantineError(want.ID, err)
}

func (g *Segments) copyAway(want Record, number uint32) error {
	data, err := g.ReadData(want, number)
	switch {
	case err == nil, disk.IsDamage(err):
		if err := g.files.QuarantineData(want.info(), data); err != nil {
			return err
		}
	case disk.IsUnreadable(err):
		g.disk.Log.Warn("nothing is left of a damaged chunk for the quarantine", "chunk", want.ID, "error", err)
	default:
		return err
	}
	return g.ThrowAway(Place{number, want.At}, want.Size, 0)
}

// Audit compares what is counted as alive in each segment with what is held of it, and
// the number of open files with its bound. It is for tests, while nothing goes on.
func (g *Segments) Audit(live map[uint32]int64) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.open > maxOpenSegments+1 {
		return fmt.Errorf("%d files are open", g.open)
	}
	for number, seg := range g.known {
		if seg.live != live[number] || seg.dead() < 0 {
			return fmt.Errorf("segment %d: %d bytes live, %d counted, %d dead", number, live[number], seg.live, seg.dead())
		}
	}
	return nil
}
