package segment

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/chunkfile"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/iolock"
)

const (
	// maxLength is how long a segment gets, and step how much of it is
	// allocated at a time.
	maxLength = 64 << 20
	step      = 1 << 20

	// maxRecords is how many records make a segment full, however small they
	// are: their list is in memory while it is written to.
	maxRecords = 1 << 17

	// maxOpenSegments is how many files of segments are open at a time,
	// besides those that are being read.
	maxOpenSegments = 128
)

// Segments are where the small chunks of a data directory lie. Only the last one is
// written to, by the log writer (log.go); the others are sealed.
type Segments struct {
	Limit int64 // of the length of a segment; less in tests
	Step  int64 // how much of it is allocated at a time

	disk  *disk.Disk
	files *chunkfile.Files // for chunks that leave their segment
	owner Owner

	mu      sync.Mutex // guards what follows; never held during I/O
	known   map[uint32]*segment
	last    uint32   // the highest number that was ever used
	next    *batch   // takes what is to be written; nil when nothing is
	ending  *segment // to be sealed, if it is being written to; nil when none is
	writing bool     // the log writer is at work
	open    int      // files
	closed  bool
	trash   []waiting // the oldest first

	trashed, trashedChunks int64 // bytes and chunks in trash

	log logWriter // owned by the log writer's goroutine
}

// segment is one file with records, and its index once it is sealed.
type segment struct {
	segmentName

	marking iolock.Mutex // one removal at a time, and none while the index is written; guards records and indexed
	records []Record     // of the one that is written to, in order
	indexed int64        // records in the index file; 0 while there is none

	// Guarded by Segments.mu.
	file    *os.File // nil when it is not open
	users   int      // of file
	sealed  bool     // nothing is appended any more
	gone    bool     // unlinked
	failed  bool     // something in it cannot be read: it is not compacted
	long    bool     // it has long records
	length  int64    // bytes up to the end of the last durable record
	live    int64    // bytes of records that are not removed
	waiting int64    // bytes of removed records in the trash
}

// Owner knows which chunks are held, and where. The segments do not.
type Owner interface {
	// Hold takes in records that are durable now. It sets the error of those that it
	// does not take, and of those that were to be moved and are not held any more.
	Hold(writes []*Write)
	// Move claims and reads a chunk of a segment that is to be written to another, and
	// returns nil when there is nothing to be moved: it is not held there, or cannot be
	// read.
	Move(segment uint32, r Record) (*Write, error)
	// Held tells whether any of some records of a segment is held.
	Held(segment uint32, records []Record) bool
}

// New returns the segments on a disk. It does no I/O.
func New(d *disk.Disk, files *chunkfile.Files, o Owner) *Segments {
	return &Segments{Limit: maxLength, Step: step, disk: d, files: files, owner: o, known: make(map[uint32]*segment)}
}

// Dir is the directory of the segments.
func (g *Segments) Dir() string { return filepath.Join(g.disk.Dir, "segments") }

func (g *Segments) path(n segmentName) string {
	return filepath.Join(g.Dir(), n.String()+suffix)
}

func (g *Segments) index(n segmentName) string {
	return filepath.Join(g.Dir(), n.String()+indexSuffix)
}

// ErrGone says that a segment no longer exists. Its live records have been copied elsewhere.
var ErrGone = errors.New("the segment has been abandoned")

func (g *Segments) lookup(number uint32) *segment {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.known[number]
}

// Locate returns the file of a segment. Known is false when the segment has been given up.
func (g *Segments) Locate(number uint32) (path string, known bool) {
	seg := g.lookup(number)
	if seg == nil {
		return "", false
	}
	return g.path(seg.segmentName), true
}

// acquire opens the file of a segment, or finds it open. Who acquires must
// release.
func (g *Segments) acquire(number uint32) (*segment, *os.File, error) {
	g.mu.Lock()
	seg := g.known[number]
	if seg == nil {
		g.mu.Unlock()
		return nil, nil, ErrGone
	}
	seg.users++
	f := seg.file
	g.mu.Unlock()
	if f != nil {
		return seg, f, nil
	}
	f, err := g.disk.Open(g.path(seg.segmentName))
	g.mu.Lock()
	spare := f
	if err == nil && seg.file == nil {
		spare, seg.file = nil, f
		g.open++
	}
	if err == nil {
		f = seg.file // somebody else may have been quicker
	}
	g.mu.Unlock()
	if spare != nil {
		_ = spare.Close() // only read from
	}
	if err != nil {
		g.release(seg)
		if errors.Is(err, fs.ErrNotExist) && g.lookup(number) != seg {
			err = ErrGone
		}
		return nil, nil, err
	}
	return seg, f, nil
}

// release closes what nobody needs: the file of a segment that is gone, and any
// when too many are open.
func (g *Segments) release(seg *segment) {
	g.mu.Lock()
	seg.users--
	var idle *os.File
	if seg.gone || g.closed {
		idle = g.takeIdle(seg)
	} else if g.open > maxOpenSegments {
		for _, other := range g.known {
			if idle = g.takeIdle(other); idle != nil {
				break
			}
		}
	}
	g.mu.Unlock()
	if idle != nil {
		_ = idle.Close() // what was written has been fsynced
	}
}

// takeIdle takes the file of a segment if nobody uses it: under the lock.
func (g *Segments) takeIdle(seg *segment) *os.File {
	if seg.users > 0 || seg.file == nil || !seg.sealed && !g.closed {
		return nil
	}
	f := seg.file
	seg.file = nil
	g.open--
	return f
}

// Close closes all files, those that are being read when that has ended.
func (g *Segments) Close() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closed = true
	var err error
	for _, seg := range g.known {
		if f := g.takeIdle(seg); f != nil {
			err = errors.Join(err, f.Close())
		}
	}
	return err
}

// unlink removes a segment in which nothing is worth keeping. If its file cannot be
// removed, it is set aside with its index, which says what has been removed from it.
func (g *Segments) unlink(seg *segment) {
	g.mu.Lock()
	delete(g.known, seg.number)
	seg.gone = true
	idle := g.takeIdle(seg)
	g.mu.Unlock()
	if idle != nil {
		_ = idle.Close() // nothing in it matters
	}
	if !g.discard(g.path(seg.segmentName)) {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.known[seg.number], seg.gone, seg.failed = seg, false, true
		return
	}
	g.discard(g.index(seg.segmentName)) // the next start removes one that is alone
}

// discard removes a file that nobody needs, and tells whether it is gone.
func (g *Segments) discard(path string) bool {
	if err := g.disk.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		g.disk.Log.Warn("a file that is not needed stays until the next start", "path", path, "error", err)
		return false
	}
	return true
}

// readRecord reads the record of a chunk into b, which has its length without
// the padding, and checks all of it. It fails with a damage, ErrGone, or
// the error of the disk.
func (g *Segments) readRecord(want Record, number uint32, b []byte) error {
	seg, f, err := g.acquire(number)
	if err != nil {
		return err
	}
	defer g.release(seg)
	if err := g.disk.ReadWhole(f, b, int64(want.At)); err != nil {
		return err
	}
	return seg.check(want, b)
}

// check compares a record that was read with what it should be.
func (n segmentName) check(want Record, b []byte) error {
	err := n.checkHeader(want, b)
	if err == nil && !want.intact(b) {
		return disk.Damage("its data is not what was written")
	}
	return err
}

// checkHeader compares the header of a record with want. It ignores a mark of removal, because that does not
// decide what is held.
func (n segmentName) checkHeader(want Record, b []byte) error {
	got, _, ok := n.decodeHeader(b, want.At)
	got.Removed = want.Removed
	switch {
	case !ok:
		return disk.Damage("the header of its record is damaged")
	case got != want:
		return disk.Damage("the record is that of another chunk")
	}
	return nil
}

// Count adds to the live and the waiting (trashed) bytes of a segment. The amounts may be negative.
func (g *Segments) Count(number uint32, live, waiting int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if seg := g.known[number]; seg != nil {
		seg.live += live
		seg.waiting += waiting
	}
}
