package client

import (
	"context"

	"github.com/dfs-go/dfs-go/internal/clientcore"
	"github.com/dfs-go/dfs-go/internal/clientcore/writebuffer"
)

// Scratch is the local memory and disk that Drafts share. It is safe for concurrent use.
type Scratch struct{ shared *writebuffer.Scratch }

// NewScratch returns a Scratch that keeps at most bytes on disk, in unnamed files in dir ("" is os.TempDir). At
// most streams drafts read ahead at once, and as many send while they are written, with four chunks of memory each.
// The other drafts use the disk.
func NewScratch(dir string, bytes int64, streams int) *Scratch {
	return &Scratch{writebuffer.NewScratch(dir, bytes, streams)}
}

// Draft is a write buffer: a file with changes that nobody else sees until they are committed. It is read and
// written at any offset, as a local file is. It is for one goroutine at a time.
//
// What is written in ascending order goes to the DataNodes at once, and needs no local disk. All
// else waits in the Scratch. When changes are lost, every later call fails with the same error.
type Draft struct{ buffer *writebuffer.Buffer }

// Edit begins a draft of the version of a file that entry describes. The draft works until ctx ends, and the caller
// must call Close.
//
// opened is nil, or an open File of that version, which the draft will close unless Edit fails. If the File was opened
// only for a range, the draft fetches the locations of other bytes when it needs them, and all locations once it is
// read in order. Such a fetch fails with ErrConflict if the file has been moved, replaced or overwritten, unless a
// versioned bucket has kept the version.
func (c *Client) Edit(ctx context.Context, entry Entry, opened *File, scratch *Scratch) (*Draft, error) {
	return c.newDraft(ctx, entry, opened, writebuffer.Options{Scratch: scratch.shared})
}

// EditShared is Edit for a file that others write to as well; the result is called a shared draft. It reads what
// others have committed once it learns of that, and Merge commits just the bytes that it has changed. It also merges
// by itself: when appends alternate with other changes or are read, when it has about 4,000 separate changes, and when
// its only change is a Truncate to its size.
func (c *Client) EditShared(ctx context.Context, entry Entry, opened *File, scratch *Scratch) (*Draft, error) {
	return c.newDraft(ctx, entry, opened, writebuffer.Options{Scratch: scratch.shared, Shared: true})
}

func (c *Client) newDraft(ctx context.Context, entry Entry, opened *File, options writebuffer.Options) (*Draft, error) {
	buffer, err := clientcore.Of(c).NewWriteBuffer(ctx, entry, opened, options)
	if err != nil {
		return nil, err
	}
	return &Draft{buffer}, nil
}

// ReadAt implements io.ReaderAt, but not for several goroutines.
func (d *Draft) ReadAt(p []byte, offset int64) (int, error) { return d.buffer.ReadAt(p, offset) }

// WriteAt implements io.WriterAt, but not for several goroutines.
func (d *Draft) WriteAt(p []byte, offset int64) (int, error) { return d.buffer.WriteAt(p, offset) }

// Append adds p to the end of the file, in one piece. For a shared draft that is the end which the
// file has at the commit, so appenders never overwrite each other.
func (d *Draft) Append(p []byte) (int, error) { return d.buffer.Append(p) }

// Truncate cuts the draft off, or lengthens it with zeros. The commit also cuts off what others have
// written until then.
func (d *Draft) Truncate(size int64) error { return d.buffer.Truncate(size) }

// Grow lengthens the draft with zeros if it is shorter than size. It never cuts off what others have written.
func (d *Draft) Grow(size int64) error { return d.buffer.Grow(size) }

// Punch turns a range into a hole: zeros that take no space once they are merged. The size stays.
func (d *Draft) Punch(offset, length int64) error { return d.buffer.Punch(offset, length) }

// SeekData returns the first position at or after offset that is not in a hole, or io.EOF if there is none.
func (d *Draft) SeekData(offset int64) (int64, error) { return d.buffer.SeekData(offset) }

// SeekHole returns the first position at or after offset that is in a hole, or else the size. It returns
// io.EOF for an offset that the draft does not have.
func (d *Draft) SeekHole(offset int64) (int64, error) { return d.buffer.SeekHole(offset) }

// Commit makes the changes durable and visible, all at once and with some attributes. The file
// keeps its identity, and the chunks that have not changed. The draft goes on from there. Errors:
// those of Upload, and ErrConflict when somebody else has changed the file.
func (d *Draft) Commit(attributes Attributes) error { return d.buffer.Commit(attributes.packed) }

// Merge commits a shared draft even if others have changed the file: what they have written to other bytes
// stays, and on the same bytes the last commit wins. It sends only the bytes that were changed, and
// holes stay holes. It also works on a file that is deleted and pinned. For a draft that is not
// shared it is Commit.
//
// After an error the draft keeps its changes, unless Err reports them lost, and Merge can be called again. That
// retry fails with ErrConflict if somebody else has written to the file since the first of those changes. Appends
// cause no such conflict.
func (d *Draft) Merge(attributes Attributes) error { return d.buffer.Merge(attributes.packed) }

// Clone puts length bytes of source, starting at from, into this draft at the offset to, and returns
// how many: fewer when the source ends before. No byte moves; the files share chunks from then on.
// Both drafts must be shared, and may be the same. They are merged first, and the clone is committed
// at once. Errors: those of Merge; and ErrConflict or ErrInvalid, with nothing lost, when the range
// cannot be cloned and has to be copied.
func (d *Draft) Clone(source *Draft, from, to, length int64) (int64, error) {
	return d.buffer.Clone(source.buffer, from, to, length)
}

// Size returns how many bytes the draft has. Appends may end up behind those of others.
func (d *Draft) Size() int64 { return d.buffer.Size() }

// Allocated returns about how many bytes of the draft are not holes.
func (d *Draft) Allocated() int64 { return d.buffer.Allocated() }

// Version returns the version of the file that the changes apply to.
func (d *Draft) Version() uint64 { return d.buffer.Version() }

// Changed tells whether there is something to commit.
func (d *Draft) Changed() bool { return d.buffer.Changed() }

// Foreign tells whether a shared draft has seen a commit of another writer since the last call of Foreign, and resets
// that flag. What the caller has cached of the file is outdated then.
func (d *Draft) Foreign() bool { return d.buffer.Foreign() }

// Err returns why changes were lost, or nil.
func (d *Draft) Err() error { return d.buffer.Err() }

// Moved tells the draft where the file is now. Without a Pin, commit before the file is moved: what
// was sent for another path fails with ErrConflict.
func (d *Draft) Moved(name string) error { return d.buffer.Moved(name) }

// Pin makes a session (see NewSession) keep the file until Close: the file can then be read when it is deleted, and
// committed wherever it is moved. Errors: ErrConflict when the session is over or another file is at the path,
// ErrTooLarge when the session has 1,024 pins.
func (d *Draft) Pin(session Lease) error { return d.buffer.Pin(session.Token) }

// Rest frees the memory of an idle draft: it drops what was read ahead, unless the draft has used that since the last
// call of Rest.
func (d *Draft) Rest() { d.buffer.Rest() }

// Close gives up what was not committed.
func (d *Draft) Close() { d.buffer.Close() }
