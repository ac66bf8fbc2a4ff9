package client

import (
	"cmp"
	"io"

	"github.com/dfs-go/dfs-go/client/internal/spool"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

const (
	// A shared draft asks for firstWindow extents after each change of the file, and for four times
	// as many whenever it needs others. So a commit does not make the next read cost the whole map.
	firstWindow = 64
	// maxRereads is how often a read begins again because the file has changed under it.
	maxRereads = 8
)

// Follow tells a shared draft of a newer version of its file. Its own changes stay on top.
func (d *Draft) Follow(entry Entry) error {
	if d.shared && entry.Inode == d.entry.Inode && entry.Version > d.entry.Version {
		d.dropBase()
		d.entry, d.foreign, d.window = entry, true, firstWindow
	}
	return d.failure
}

// Foreign tells whether a shared draft has met the commit of another writer since the last call.
// What the caller has cached of the file is outdated then.
func (d *Draft) Foreign() bool {
	foreign := d.foreign
	d.foreign = false
	return foreign
}

func (d *Draft) dropBase() {
	if d.base != nil {
		_ = d.base.Close() // only read from
	}
	d.scratch.reads.LetGo(&d.reading)
	d.base = nil
}

// load makes sure that base is there, and describes an offset if the file has that.
func (d *Draft) load(offset int64) error {
	if d.base != nil && d.base.v.Describes(offset) {
		return nil
	}
	d.dropBase()
	file, err := d.describe(offset)
	if err != nil || file.Content() != d.entry.Version && !d.shared {
		return cmp.Or(err, d.stale())
	}
	v, err := d.c.downloads.NewVersion(d.ctx, d.path, file)
	if err != nil {
		return err
	}
	v.Pin(d.entry.Inode)
	if d.base = newFile(d.ctx, v); file.Content() != d.entry.Version {
		d.entry, d.foreign = d.base.Entry(), true
	}
	if !v.Describes(offset) {
		return dfs.Errorf(dfs.Internal, "the NameNode was asked for byte %d of %s, and has described others", offset, d.path)
	}
	return nil
}

func (d *Draft) describe(offset int64) (protocol.File, error) {
	if !d.shared {
		return d.c.names.File(d.ctx, d.path, d.entry.Inode)
	}
	limit := d.window
	d.window = min(4*limit, dfs.MaxExtents)
	return d.c.names.FilePart(d.ctx, d.path, d.entry.Inode, offset, limit)
}

// settle prepares for a look at the bytes up to an offset: appends must have their place by then.
func (d *Draft) settle(to int64) error {
	if d.appending && to > d.entry.Size {
		return d.Merge(Attributes{})
	}
	return d.failure
}

// changesBehind returns the changes of known offsets that end behind one.
func (d *Draft) changesBehind(offset int64) spool.Changes {
	if d.appending {
		return nil
	}
	return d.buffer.changes.Behind(offset)
}

// ReadAt implements io.ReaderAt, but not for several goroutines.
func (d *Draft) ReadAt(p []byte, offset int64) (int, error) {
	if err := d.check(min(offset, 0), 0); err != nil {
		return 0, err
	}
	for tries := 0; ; tries++ {
		if err := d.settle(offset + int64(len(p))); err != nil {
			return 0, err
		}
		version, n := d.entry.Version, int(max(0, min(int64(len(p)), d.Size()-offset)))
		err := d.read(p[:n], offset)
		gone := d.shared && dfs.CodeOf(err) == dfs.NotFound // others have written over it since base was loaded
		switch {
		case (gone || err == nil && version != d.entry.Version) && tries < maxRereads:
			if gone {
				d.dropBase()
			}
			d.window = max(d.window, len(p)>>10)
			continue
		case err != nil:
			return 0, outcome(err)
		}
		if n = int(max(0, min(int64(n), d.Size()-offset))); n < len(p) {
			return n, io.EOF
		}
		return n, nil
	}
}

// Lend is ReadAt without a copy, for reads that follow each other. The bytes are valid until the
// next call of any method. It returns nil when they are not at hand in one piece: use ReadAt then.
func (d *Draft) Lend(offset int64, n int) ([]byte, error) {
	end := offset + int64(n)
	if d.failure != nil || !d.reading || offset != d.readTo || n == 0 || end > min(d.kept(), d.base.v.End()) || d.changesBehind(offset).Overlaps(offset, end) {
		return nil, nil
	}
	if _, err := d.base.Seek(offset, io.SeekStart); err != nil {
		return nil, err
	}
	data, err := d.base.peek(n)
	if data != nil {
		d.readTo, d.idle = end, false
	}
	if d.shared && CodeOf(err) == ErrNotFound {
		return nil, nil // ReadAt follows the file
	}
	return data, err
}

// read fills p, with zeros behind the end.
func (d *Draft) read(p []byte, offset int64) (err error) {
	for n := 0; len(p) > 0 && err == nil; p, offset = p[n:], offset+int64(n) {
		switch next := d.changesBehind(offset); {
		case len(next) == 0:
			n, err = d.readBase(p, offset)
		case next[0].Offset > offset:
			n, err = d.readBase(p[:min(int64(len(p)), next[0].Offset-offset)], offset)
		default:
			n, err = d.buffer.read(p, next[0].From(offset))
		}
	}
	return err
}

// readBase reads some of what is committed. It reads ahead when reads follow each other.
func (d *Draft) readBase(p []byte, offset int64) (n int, err error) {
	if offset < d.kept() {
		if err := d.load(offset); err != nil {
			return 0, err
		}
	}
	if offset >= d.kept() {
		clear(p)
		return len(p), nil
	}
	p = p[:min(int64(len(p)), d.kept()-offset, d.base.v.End()-offset)]
	follows := offset == d.readTo || offset == d.base.offset
	d.readTo, d.idle = offset+int64(len(p)), false
	if !follows || !d.scratch.reads.Hold(&d.reading) {
		return d.base.ReadAt(p, offset)
	}
	if _, err = d.base.Seek(offset, io.SeekStart); err != nil {
		return 0, err
	}
	return io.ReadFull(d.base, p)
}

// Rest drops what was read ahead, unless the draft was read since the last call.
func (d *Draft) Rest() {
	if d.idle && d.reading {
		d.base.jump(0)
		d.scratch.reads.LetGo(&d.reading)
	}
	d.idle = true
}

// SeekData returns the first offset from one on that is not in a hole, or io.EOF if there is none.
func (d *Draft) SeekData(offset int64) (int64, error) {
	offset, err := d.seek(offset, true)
	if err == nil && offset >= d.Size() {
		err = io.EOF
	}
	return offset, err
}

// SeekHole returns the first offset from one on that is in a hole, or else the size. It returns
// io.EOF for an offset that the draft does not have.
func (d *Draft) SeekHole(offset int64) (int64, error) { return d.seek(offset, false) }

func (d *Draft) seek(offset int64, wantData bool) (int64, error) {
	if err := cmp.Or(d.check(min(offset, 0), 0), d.settle(uncut)); err != nil {
		return 0, err
	}
	if offset >= d.Size() {
		return 0, io.EOF
	}
	for offset < d.Size() {
		data, end, err := d.runAt(offset)
		if err != nil || data == wantData {
			return offset, outcome(err)
		}
		offset = end
	}
	return d.Size(), nil
}

// runAt tells whether an offset has data, and up to where that holds at least.
func (d *Draft) runAt(offset int64) (data bool, end int64, err error) {
	end = uncut
	if next := d.changesBehind(offset); len(next) > 0 {
		if end = next[0].Offset; end <= offset {
			return next[0].Kind != spool.Hole, next[0].End, nil
		}
	}
	if offset < d.kept() {
		err = d.load(offset)
	}
	if err != nil || offset >= d.kept() {
		return false, end, err
	}
	data, to := d.base.v.RunAt(offset)
	return data, min(end, to, d.kept()), nil
}
