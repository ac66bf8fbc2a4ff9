package segment

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file reads the segments at the start. For each segment it reads the index, or else scans the records
// (scan.go). It quarantines damage, cuts off what a crash has torn, and writes a missing index. Start at Load.

const (
	// loaders is how many segments are examined at once.
	loaders = 4

	maxEstimate = 16 << 20 // chunks
)

// catalog takes in what is found in segments.
type catalog interface {
	// Expect says about how many chunks will come.
	Expect(chunks int64)
	// Take is told what a segment has, removed records too, and which of its chunks
	// were damaged. It is called by one at a time.
	Take(segment uint32, records, damaged []Record)
}

// loading is what is found in the segments at the start.
type loading struct {
	g       *Segments
	restore map[dfs.ChunkID]struct{} // removed chunks to bring back

	mu      sync.Mutex // guards what follows
	into    catalog
	back    map[string]struct{}      // directories that have got restored chunks, and need an fsync
	full    bool                     // the disk has no room for all of them
	missing map[dfs.ChunkID]struct{} // those of restore that were not found
}

// Load finds out what the segments hold. Where there is a good index the
// segment is not read.
func (g *Segments) Load(ctx context.Context, into catalog, moved func()) error {
	names, err := g.list()
	if err != nil {
		return err
	}
	l := &loading{g: g, into: into, back: make(map[string]struct{})}
	l.restore, err = g.wanted()
	if dfs.CodeOf(err) == dfs.Invalid {
		return err // it says all
	}
	if err != nil {
		return disk.Unreadable(g.disk.Dir, err)
	}
	l.missing = maps.Clone(l.restore)
	// What the last process has unlinked must not come back: its number may be
	// used again.
	if err := disk.UnlessReadOnly(g.disk.SyncDir(g.Dir())); err != nil {
		return disk.Unreadable(g.disk.Dir, err)
	}
	into.Expect(g.estimate(names))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(loaders)
	for i, name := range names {
		last := i == len(names)-1
		group.Go(func() error {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			moved()
			return l.load(name, last, moved)
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return l.endRestoring()
}

// estimate says how many chunks there may be, by the length of the indexes: to
// grow a list of millions step by step would take twice the memory.
func (g *Segments) estimate(names []segmentName) (count int64) {
	for _, name := range names {
		if info, err := os.Lstat(g.index(name)); err == nil && info.Size() <= maxIndex {
			count += disk.Allocated(info) / indexEntry
		}
	}
	return min(count, maxEstimate)
}

// list returns the segments in the order of their numbers, and removes what
// does not belong to any.
func (g *Segments) list() ([]segmentName, error) {
	entries, err := disk.ReadDir(g.Dir())
	if err != nil {
		return nil, disk.Unreadable(g.disk.Dir, err)
	}
	var names []segmentName
	var indexes []segmentName
	for _, e := range entries {
		path := filepath.Join(g.Dir(), e.Name())
		text, suffix := strings.CutSuffix(e.Name(), suffix)
		name, ok := parseSegmentName(text)
		if suffix && ok && e.Type().IsRegular() {
			names = append(names, name)
			g.last = max(g.last, name.number)
			continue
		}
		text, suffix = strings.CutSuffix(strings.TrimSuffix(e.Name(), ".tmp"), indexSuffix)
		name, ok = parseSegmentName(text)
		switch {
		case suffix && ok && strings.HasSuffix(e.Name(), ".tmp"): // a half-written index
			g.discard(path)
		case suffix && ok:
			indexes = append(indexes, name)
			g.last = max(g.last, name.number)
		case e.Name() != restoreFile:
			g.disk.Log.Warn("this is not a segment and is left alone", "path", path)
		}
	}
	slices.SortFunc(names, func(a, b segmentName) int { return strings.Compare(a.String(), b.String()) })
	for i := 1; i < len(names); i++ {
		if names[i].number == names[i-1].number {
			return nil, dfs.Errorf(dfs.Conflict, "the data directory %s has two segments with the number %d; it was mixed with another: move one of %s and %s away",
				g.disk.Dir, names[i].number, names[i-1], names[i])
		}
	}
	for _, index := range indexes {
		if !slices.Contains(names, index) { // its segment was given up
			g.discard(g.index(index))
		}
	}
	return names, nil
}

// load takes in one segment.
func (l *loading) load(name segmentName, last bool, moved func()) error {
	g, d := l.g, l.g.disk
	found, err := g.find(name, last, moved)
	if err != nil {
		return l.classify(name, err)
	}
	seg := &segment{segmentName: name, sealed: true, length: max(found.end, headSize), indexed: found.indexed}
	seg.long = slices.ContainsFunc(found.records, Record.long)
	if found.indexed == 0 {
		seg.records = found.records
	}
	for _, r := range found.records {
		if !r.Removed {
			seg.live += r.length()
		}
	}
	for _, r := range found.damaged {
		seg.live += r.length() // until it is in quarantine
	}
	g.mu.Lock()
	g.known[name.number] = seg
	g.mu.Unlock()
	if len(found.records) == 0 && len(found.damaged) == 0 && len(found.gaps) == 0 {
		g.unlink(seg)
		return nil
	}
	kept, err := l.keepDamaged(seg, found, moved)
	if err != nil {
		return err
	}
	if !found.wasIndexed && kept { // or else the next start is to find it again
		if err := g.writeIndex(seg, found.records); err != nil {
			d.Log.Warn("a segment has no index until the next start", "segment", name, "error", err)
		}
	}
	return l.take(seg, found, moved)
}

// keepDamaged copies what is damaged in a segment into quarantine, and tells whether all of it is there. When the
// disk is full or read-only it stays where it is: that is no reason not to serve the rest.
func (l *loading) keepDamaged(seg *segment, found segmentContent, moved func()) (kept bool, err error) {
	g, d := l.g, l.g.disk
	kept = true
	for _, r := range found.damaged {
		moved()
		d.Log.Error("a damaged chunk goes into quarantine", "chunk", r.ID, "why", "its record is damaged", "segment", seg.segmentName)
		err := g.Quarantine(r, seg.number)
		if err != nil && disk.Scarcity(err) == "" {
			return false, err
		}
		if err != nil {
			d.Log.Error("it could not be put there and stays where it is until the next start", "chunk", r.ID, "error", err)
			kept = false
		}
	}
	for _, gap := range found.gaps {
		moved()
		err := g.keepGap(seg, gap)
		if err != nil && disk.Scarcity(err) == "" {
			return false, disk.Unreadable(d.Dir, err)
		}
		if err != nil {
			d.Log.Error("it could not be put there and stays where it is until the next start", "segment", seg.segmentName, "error", err)
			g.setAside(seg)
			kept = false
		}
	}
	return kept, nil
}

// keepGap copies a part of a segment of which nothing is known into quarantine.
// What was there is missing from the inventory.
func (g *Segments) keepGap(seg *segment, gap gap) error {
	d := g.disk
	name := fmt.Sprintf("segment-%s-%d", seg.segmentName, gap.from)
	d.Log.Error("a part of a segment is damaged and its chunks cannot be identified; it goes into quarantine", "file", name, "bytes", gap.to-gap.from)
	_, f, err := g.acquire(seg.number)
	if err != nil {
		return err
	}
	defer g.release(seg)
	return d.ReplaceFile(filepath.Join(g.files.QuarantineDir(), name), func(to *os.File) error {
		content := make([]byte, min(gap.to-gap.from, logBuffer))
		for at := gap.from; at < gap.to; at += int64(len(content)) {
			content = content[:min(gap.to-at, logBuffer)]
			if err := d.ReadWhole(f, content, at); err != nil {
				return err
			}
			if err := d.Write(to, content); err != nil {
				return err
			}
		}
		return nil
	})
}

// take passes the records of a segment to the catalog. Removed records go into the trash, and those on the
// restore list are brought back (restore.go).
func (l *loading) take(seg *segment, s segmentContent, moved func()) error {
	trash := waiting{segment: seg.number, since: time.Now()}
	for _, r := range s.records {
		if _, wanted := l.restore[r.ID]; r.Removed && wanted {
			moved()
			if err := l.bringBack(seg, r); err != nil {
				return err
			}
		}
		if r.Removed {
			trash.chunks++
			trash.bytes += r.length()
		}
	}
	if trash.chunks > 0 {
		l.g.await(trash) // into the trash
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.into.Take(seg.number, s.records, s.damaged)
	return nil
}

// classify handles a segment that cannot be read. A damaged or unreadable segment is skipped and stays where it
// is. Other errors fail the whole load.
func (l *loading) classify(name segmentName, err error) error {
	d := l.g.disk
	switch {
	case errors.Is(err, disk.ErrNewer):
		return dfs.Errorf(dfs.Conflict, "the segment %s %w; start that version", l.g.path(name), err)
	case disk.IsDamage(err), d.MayPassOver(err):
		d.Log.Error("a segment cannot be read from the disk, and its chunks are not offered; it stays where it is", "path", l.g.path(name), "error", err)
		return nil
	}
	return disk.Unreadable(d.Dir, err)
}

// segmentContent is what a segment was found to have.
type segmentContent struct {
	scan
	wasIndexed bool
	indexed    int64 // records in the index
}

// find reads the index of a segment, or else the segment.
func (g *Segments) find(name segmentName, last bool, moved func()) (segmentContent, error) {
	d := g.disk
	f, err := d.Open(g.path(name))
	if err != nil {
		return segmentContent{}, err
	}
	defer f.Close() // what was written has been fsynced, or is cut off again at the next start
	stat, err := f.Stat()
	if err != nil {
		return segmentContent{}, err
	}
	if err := g.checkHead(name, f, stat.Size()); err != nil {
		return segmentContent{}, err
	}
	if records, length, err := g.readIndex(name); err == nil {
		return known(records, length, stat.Size()), nil
	}
	s, err := name.scan(diskFile{d, f}, disk.DataEnd(f, min(stat.Size(), maxSegment)), !last, moved) // !last: sealed
	if err != nil {
		return segmentContent{}, err
	}
	return segmentContent{scan: s}, disk.UnlessReadOnly(g.settle(name, s, last))
}

// known returns the content that an index lists. Live records that end beyond the file's size count as damaged.
func known(records []Record, length, size int64) segmentContent {
	c := segmentContent{end: length, wasIndexed: true, indexed: int64(len(records))}
	for _, r := range records {
		if r.end() > size && !r.Removed {
			c.damaged = append(c.damaged, r)
		} else {
			c.records = append(c.records, r)
		}
	}
	return c
}

// settle fsyncs a scanned segment, because its writer may have died before it could. It zeroes torn writes
// between whole records, and cuts them off the end of the last segment, so that a later scan does not take them
// for damage.
func (g *Segments) settle(name segmentName, s scan, last bool) error {
	d := g.disk
	f, err := d.OpenToMark(g.path(name))
	if err != nil {
		return err
	}
	for _, torn := range s.torn {
		err = errors.Join(err, d.WriteAt(f, make([]byte, torn.to-torn.from), torn.from))
	}
	if last && err == nil {
		err = d.Truncate(f, s.end)
	}
	if err == nil {
		err = d.SyncFile(f)
	}
	return errors.Join(err, f.Close())
}

func (g *Segments) checkHead(name segmentName, f *os.File, size int64) error {
	head := make([]byte, min(size, headSize))
	if err := g.disk.ReadWhole(f, head, 0); err != nil {
		return err
	}
	err := name.checkHead(head)
	if _, ok := errors.AsType[disk.Damage](err); ok {
		g.disk.Log.Warn("the beginning of a segment is damaged; its records may be intact", "segment", name)
		return nil
	}
	return err
}

// readIndex fails with a damage when the index is of no use.
func (g *Segments) readIndex(name segmentName) ([]Record, int64, error) {
	f, err := g.disk.Open(g.index(name))
	if err != nil {
		return nil, 0, err
	}
	defer f.Close() // only read from
	if err := g.disk.Before(disk.OpRead, f.Name()); err != nil {
		return nil, 0, err
	}
	stat, err := f.Stat()
	if err != nil {
		return nil, 0, err
	}
	head := make([]byte, indexHead)
	if _, err := io.ReadFull(f, head); err != nil {
		return nil, 0, err
	}
	if length, ok := name.indexLength(head); !ok || length != stat.Size() {
		return nil, 0, disk.Damage("the index is damaged")
	}
	content := append(make([]byte, 0, stat.Size()), head...)[:stat.Size()]
	if _, err := io.ReadFull(f, content[indexHead:]); err != nil {
		return nil, 0, err
	}
	records, length, ok := name.decodeIndex(content)
	if !ok {
		return nil, 0, disk.Damage("the index is damaged")
	}
	return records, length, nil
}

// diskFile reads a file through the disk.
type diskFile struct {
	disk *disk.Disk
	file *os.File
}

// ReadAt implements io.ReaderAt.
func (f diskFile) ReadAt(p []byte, offset int64) (int, error) {
	if err := f.disk.ReadWhole(f.file, p, offset); err != nil {
		return 0, err
	}
	return len(p), nil
}
