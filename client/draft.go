package client

import (
	"cmp"
	"context"
	"io"

	"github.com/dfs-go/dfs-go/client/internal/spool"
	"github.com/dfs-go/dfs-go/client/internal/upload"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// Draft is one version of a file with changes that nobody else sees until Commit. It is read and
// written at any offset, as a local file is. It is for one goroutine at a time.
//
// What is written in order at the end goes to the DataNodes at once, and needs no local disk. All
// else waits in the Scratch. When changes are lost, every later call fails with the same error.
type Draft struct {
	c       *Client
	ctx     context.Context
	scratch *Scratch
	entry   Entry // as it was committed last
	path    dfs.Path
	pin     protocol.Pinned
	failure error

	// The content is the first bytes of base, the staged chunks, tail, and zeros up to size. The
	// pages of the spool lie over all that.
	base    *File           // nil until it is needed
	kept    int64           // bytes of base
	staging *upload.Staging // nil until tail outgrows a page
	tail    []byte
	buffer  *[]byte // of the staging, in which tail lies
	size    int64
	spool   spool.Spool
	changed bool

	reading, writing bool  // it has a turn of the Scratch for that
	readTo           int64 // where the last read of base has ended
	idle             bool  // base was not read since Rest
}

// Edit begins a draft of the version of a file that entry describes. Opened may be nil, or that
// version, which is the draft's to close unless there is an error.
// It works until ctx ends. The caller must call Close.
func (c *Client) Edit(ctx context.Context, entry Entry, opened *File, scratch *Scratch) (*Draft, error) {
	if entry.Type != TypeFile || entry.Version == 0 || dfs.CheckChunkSize(entry.ChunkSize) != nil {
		return nil, outcome(dfs.Errorf(dfs.Invalid, "%s cannot be edited: it is no file, or the upgrade of the cluster is not finalized", entry.Path))
	}
	path, err := dfs.ParsePath(entry.Path)
	if err != nil {
		return nil, outcome(err)
	}
	return &Draft{c: c, ctx: ctx, scratch: scratch, entry: entry, path: path, base: opened, kept: entry.Size, size: entry.Size, spool: spool.New(scratch.disk)}, nil
}

// Size returns how many bytes the draft has.
func (d *Draft) Size() int64 { return d.size }

// Version returns the one that the changes apply to.
func (d *Draft) Version() uint64 { return d.entry.Version }

// Changed tells whether there is something to commit.
func (d *Draft) Changed() bool { return d.changed }

// Err returns why changes were lost, or nil.
func (d *Draft) Err() error { return d.failure }

// Moved tells the draft where the file is now. Without a Pin, commit before the file is moved: what
// was sent for another path fails with ErrConflict.
func (d *Draft) Moved(name string) error {
	path, err := dfs.ParsePath(name)
	if err != nil || path == d.path {
		return outcome(err)
	}
	if d.path = path; d.base != nil {
		d.base.jump(0) // so that nobody uses the old one
		d.base.v.Path = path
	}
	return nil
}

// Pin has a session keep the file until Close: it can then be read when it is deleted, and
// committed wherever it is moved. Errors: ErrConflict when the session is over or another file is
// at the path, ErrTooLarge when the session has 1,024 pins.
func (d *Draft) Pin(session Lease) error {
	if d.pin.Session == session.Token {
		return nil
	}
	var pin protocol.Pinned
	if err := d.c.names.Call(d.ctx, protocol.Pin, leader.Call{Body: protocol.PinRequest{Session: session.Token, Path: d.path.String()}, Out: &pin}); err != nil {
		return outcome(err)
	}
	if pin.Inode != d.entry.Inode {
		d.c.names.Tidy(d.ctx, protocol.Unpin, leader.Call{Body: pin})
		return outcome(d.stale())
	}
	if d.pin = pin; d.base != nil {
		d.base.v.Pin(pin.Inode)
	}
	return nil
}

func (d *Draft) stale() error {
	return dfs.Errorf(dfs.Conflict, "somebody else has changed %s since it was opened; open it again", d.path)
}

// load makes sure that base is there.
func (d *Draft) load() error {
	if d.base != nil {
		return nil
	}
	file, err := d.c.names.File(d.ctx, d.path, d.entry.Inode)
	if err != nil || file.Version != d.entry.Version {
		return cmp.Or(err, d.stale())
	}
	v, err := d.c.downloads.NewVersion(d.ctx, d.path, file)
	if err != nil {
		return err
	}
	v.Pin(d.entry.Inode)
	d.base = newFile(d.ctx, v)
	return nil
}

func (d *Draft) tailStart() int64 {
	if d.staging == nil {
		return d.kept
	}
	return d.kept + int64(len(d.staging.Chunks))*d.entry.ChunkSize
}

// ReadAt implements io.ReaderAt, but not for several goroutines.
func (d *Draft) ReadAt(p []byte, offset int64) (int, error) {
	if err := d.check(min(offset, 0), 0); err != nil {
		return 0, err
	}
	n := int(max(0, min(int64(len(p)), d.size-offset)))
	if err := d.read(p[:n], offset); err != nil {
		return 0, outcome(err)
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// Lend is ReadAt without a copy, for reads that follow each other. The bytes are valid until the
// next call of any method. It returns nil when they are not at hand in one piece: use ReadAt then.
func (d *Draft) Lend(offset int64, n int) ([]byte, error) {
	end := offset + int64(n)
	if d.failure != nil || !d.reading || offset != d.readTo || n == 0 || end > d.kept || d.spool.Overlaps(offset, end) {
		return nil, nil
	}
	if _, err := d.base.Seek(offset, io.SeekStart); err != nil {
		return nil, err
	}
	data, err := d.base.peek(n)
	if data != nil {
		d.readTo, d.idle = end, false
	}
	return data, err
}

// read fills p, with zeros behind the end.
func (d *Draft) read(p []byte, offset int64) error {
	for len(p) > 0 {
		n := min(int64(len(p)), spool.PageSize-offset%spool.PageSize)
		var err error
		if at, ok := d.spool.At(offset); ok {
			err = d.spool.Read(p[:n], at)
		} else {
			for n < int64(len(p)) && !d.spool.Overlaps(offset+n, offset+n+1) {
				n = min(int64(len(p)), n+spool.PageSize)
			}
			n, err = d.readBelow(p[:n], offset)
		}
		if err != nil {
			return err
		}
		p, offset = p[n:], offset+n
	}
	return nil
}

// readBelow reads some of what lies below the spool.
func (d *Draft) readBelow(p []byte, offset int64) (int64, error) {
	switch inTail := offset - d.tailStart(); {
	case offset < d.kept:
		n := min(int64(len(p)), d.kept-offset)
		return n, d.readBase(p[:n], offset)
	case inTail < 0:
		data, err := d.staging.Read((offset - d.kept) / d.entry.ChunkSize)
		if err != nil {
			return 0, err
		}
		return int64(copy(p, data[(offset-d.kept)%d.entry.ChunkSize:])), nil
	case inTail < int64(len(d.tail)):
		return int64(copy(p, d.tail[inTail:])), nil
	}
	clear(p)
	return int64(len(p)), nil
}

// readBase reads ahead when reads follow each other.
func (d *Draft) readBase(p []byte, offset int64) (err error) {
	if err := d.load(); err != nil {
		return err
	}
	follows := offset == d.readTo || offset == d.base.offset
	d.readTo, d.idle = offset+int64(len(p)), false
	if !follows || !d.scratch.reads.Hold(&d.reading) {
		_, err = d.base.ReadAt(p, offset)
	} else if _, err = d.base.Seek(offset, io.SeekStart); err == nil {
		_, err = io.ReadFull(d.base, p)
	}
	return err
}

// Rest drops what was read ahead, unless the draft was read since the last call.
func (d *Draft) Rest() {
	if d.idle && d.reading {
		d.base.jump(0)
		d.scratch.reads.LetGo(&d.reading)
	}
	d.idle = true
}

// check refuses a range that no file can have, and everything once changes are lost.
func (d *Draft) check(offset, length int64) error {
	switch most := dfs.MaxChunksPerFile * d.entry.ChunkSize; {
	case offset < 0:
		return outcome(dfs.Errorf(dfs.Invalid, "%s has no byte %d", d.path, offset))
	case offset > most-length:
		return outcome(dfs.Errorf(dfs.TooLarge, "%s can have %d bytes at most; upload it with a larger chunk size", d.path, most))
	}
	return d.failure
}

// fail keeps an error, which may be nil, for all later calls.
func (d *Draft) fail(err error) error {
	if d.failure = outcome(err); err != nil {
		d.reset() // others may need the room
	}
	return d.failure
}

// WriteAt implements io.WriterAt, but not for several goroutines.
func (d *Draft) WriteAt(p []byte, offset int64) (int, error) {
	if err := d.check(offset, int64(len(p))); err != nil {
		return 0, err
	}
	for rest := p; len(rest) > 0; {
		d.changed = true
		n, err := d.write(rest[:min(int64(len(rest)), spool.PageSize-offset%spool.PageSize)], offset)
		if err != nil {
			return 0, d.fail(err)
		}
		rest, offset = rest[n:], offset+int64(n)
		d.size = max(d.size, offset)
	}
	return len(p), nil
}

// write takes some bytes of one page.
func (d *Draft) write(p []byte, offset int64) (int, error) {
	if at, ok := d.spool.At(offset); ok {
		return d.spool.Write(p, at)
	}
	if at := offset - d.tailStart(); at >= 0 && at <= int64(len(d.tail)) {
		end := min(at+int64(len(p)), d.entry.ChunkSize)
		if end > spool.PageSize || end == d.entry.ChunkSize {
			if !d.scratch.writes.Hold(&d.writing) {
				return len(p), d.writePage(p, offset)
			}
			if err := d.growTail(); err != nil {
				return 0, err
			}
		}
		return int(end - at), d.writeTail(p[:end-at], at)
	}
	return len(p), d.writePage(p, offset)
}

func (d *Draft) writePage(p []byte, offset int64) error {
	page := p
	if len(p) < spool.PageSize {
		page = make([]byte, spool.PageSize)
		if err := d.read(page, offset-offset%spool.PageSize); err != nil {
			return err
		}
		copy(page[offset%spool.PageSize:], p)
	}
	return d.spool.Add(offset/spool.PageSize, page)
}

func (d *Draft) stage() (err error) {
	if d.staging == nil {
		var options UploadOptions
		options.editing(d.entry)
		d.staging, err = d.c.uploads.Stage(d.ctx, d.path, options.inside())
	}
	return err
}

// growTail moves the tail into a buffer that takes a whole chunk.
func (d *Draft) growTail() (err error) {
	if err := d.stage(); err != nil || d.buffer != nil {
		return err
	}
	if d.buffer, err = d.staging.Buffer(); err != nil {
		return err
	}
	d.tail = append((*d.buffer)[:0], d.tail...)
	return nil
}

func (d *Draft) writeTail(p []byte, at int64) error {
	if d.tail = append(d.tail, p[copy(d.tail[at:], p):]...); int64(len(d.tail)) < d.entry.ChunkSize {
		return nil
	}
	full := d.buffer
	d.tail, d.buffer = nil, nil
	if err := d.staging.Send(full); err != nil {
		return err
	}
	return d.growTail()
}

// Truncate cuts the draft off, or lengthens it with zeros.
func (d *Draft) Truncate(size int64) error {
	if err := d.check(size, 0); err != nil || size == d.size {
		return err
	}
	grows := size > d.size
	if d.size, d.changed = size, true; grows {
		return nil
	}
	switch start := d.tailStart(); {
	case size >= start:
		d.tail = d.tail[:min(int64(len(d.tail)), size-start)]
	case size > d.kept:
		whole, rest := (size-d.kept)/d.entry.ChunkSize, (size-d.kept)%d.entry.ChunkSize
		data, err := d.staging.Read(whole)
		if err != nil {
			return d.fail(err)
		}
		d.staging.Chunks, d.tail = d.staging.Chunks[:whole], append(d.tail[:0], data[:rest]...)
	default:
		if d.kept, d.tail = size, d.tail[:0]; d.staging != nil {
			d.staging.Chunks = nil
		}
	}
	return d.fail(d.spool.Truncate(size))
}

// Close gives up what was not committed.
func (d *Draft) Close() {
	if d.reset(); d.pin.Session != 0 {
		d.c.names.Tidy(d.ctx, protocol.Unpin, leader.Call{Body: d.pin})
	}
	d.pin, d.failure = protocol.Pinned{}, outcome(errClosed(d.path))
}

// reset frees all that the content takes.
func (d *Draft) reset() {
	if d.staging != nil {
		d.staging.Abort(d.ctx)
	}
	if d.base != nil {
		_ = d.base.Close() // only read from
	}
	if d.buffer != nil {
		d.c.buffers.Put(d.buffer)
	}
	d.spool.Clear()
	d.scratch.reads.LetGo(&d.reading)
	d.scratch.writes.LetGo(&d.writing)
	d.base, d.staging, d.tail, d.buffer = nil, nil, nil, nil
}
