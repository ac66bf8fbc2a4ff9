package client

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/internal/clientcore/download"
	"github.com/dfs-go/dfs-go/internal/clientcore/spool"
	"github.com/dfs-go/dfs-go/internal/clientcore/upload"
	"github.com/dfs-go/dfs-go/internal/clientcore/waiting"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

const (
	uncut = math.MaxInt64
	// maxChanges is how many ranges a shared draft collects before it commits by itself.
	maxChanges = dfs.MaxEdits/2 - 2
	// glance is how many bytes at the start of a file can be read in order without its whole layout.
	// It is less than one request of a program that downloads over SFTP.
	glance = 16 << 10
)

// Draft is a file with changes that nobody else sees until they are committed. It is read and
// written at any offset, as a local file is. It is for one goroutine at a time, its owner.
//
// What is written in ascending order goes to the DataNodes at once, and needs no local disk. All
// else waits in the Scratch. When changes are lost, every later call fails with the same error.
type Draft struct {
	c       *Client
	ctx     context.Context
	sending context.Context // for buffered changes. Unlike ctx it may be persistent: see waiting.Persist
	scratch *Scratch
	path    dfs.Path
	pin     protocol.Pinned
	opened  *File // that Edit was given, which may hold a pin; nil after the first commit
	own     *draftReader

	shared  bool   // see EditShared
	foreign bool   // see Foreign
	session uint64 // see Fence
	writer  uint64 // makes all its commits one version in a versioned bucket; drawn by the first

	around   upload.Around // see Around; may be nil
	saving   bool          // see BeginSave
	finished bool          // the cluster needs no FinishSave for the last commit

	// See draftrefusal.go.
	refusedSince time.Time // valid while the buffer has a refusal
	base         uint64    // the version on which the changes were made
	guarded      bool      // the commit fails unless the file is still at base

	// See draftlate.go.
	supervision *supervision // may be nil
	due         time.Time    // when the commit of the changes was or is to begin; zero if that is open

	// Readers hold mu to look at what follows, and the owner holds it to change that. Only layout and
	// readers are changed by others too. It is never held during a request.
	mu      sync.Mutex
	entry   Entry // as it was committed last
	failure error
	layout  *download.Layout // of that version; see draftlayout.go
	readers map[*draftReader]struct{}
	partial *download.Version // the part that Edit was given, until the first change; else nil

	// The content is the committed file, cut off or lengthened to cut and lengthened to end, with
	// the buffer over it. While appending, it is the committed file and then the buffer.
	buffer    writeBuffer
	cut, end  int64
	appending bool
	changed   bool
}

// Edit begins a draft of the version of a file that entry describes. Opened may be nil, or that
// version, which is the draft's to close unless there is an error. If only a range of it is open, the
// draft fetches the locations of other bytes when it needs them, and all of them once it is read in
// order. That fails with ErrConflict if the file was moved, replaced or overwritten by then, unless a
// versioned bucket has kept it.
// It works until ctx ends. The caller must call Close.
func (c *Client) Edit(ctx context.Context, entry Entry, opened *File, scratch *Scratch) (*Draft, error) {
	return c.newDraft(ctx, entry, opened, scratch, false)
}

func (c *Client) newDraft(ctx context.Context, entry Entry, opened *File, scratch *Scratch, shared bool) (*Draft, error) {
	if entry.Type != TypeFile || entry.Version == 0 || dfs.CheckChunkSize(entry.ChunkSize) != nil {
		return nil, outcome(dfs.Errorf(dfs.Invalid, "%s cannot be edited: it is no file", entry.Path))
	}
	path, err := dfs.ParsePath(entry.Path)
	if err != nil {
		return nil, outcome(err)
	}
	chunkSize := entry.ChunkSize
	if scratch.clusterChunks && entry.ChunkSize == dfs.DefaultChunkSize && entry.Size <= entry.ChunkSize {
		chunkSize = c.ChunkSize()
	}
	d := &Draft{c: c, ctx: waiting.Bounded(ctx), sending: ctx, scratch: scratch, entry: entry, path: path, opened: opened, shared: shared, cut: uncut}
	d.buffer = writeBuffer{c: c, mu: &d.mu, scratch: scratch, chunkSize: chunkSize, spool: spool.New(scratch.disk), copies: spool.New(scratch.disk), refuse: d.refuse, begin: func() (*upload.Staging, error) {
		options := d.uploadOptions()
		options.ChunkSize = chunkSize // the commit of these chunks raises that of the file
		return c.uploads.Stage(ctx, d.path, options)
	}}
	d.layout = c.downloads.NewLayout(d.ctx, path, entry.Inode)
	if opened != nil && opened.v.File.Content() == entry.Version {
		v, err := d.layout.VersionOf(opened.v.File, shared)
		if err != nil {
			d.layout.Close()
			return nil, outcome(err)
		}
		d.layout.Add(v)
		if !shared && v.Partial() {
			d.partial = v
		}
	}
	d.readers = make(map[*draftReader]struct{})
	d.own = d.newReader()
	d.own.owner = true
	return d, nil
}

// EditShared is Edit for a file that others write to as well. The
// draft reads what they have committed once it learns of it, and Merge commits just the bytes that
// it has changed. It also merges by itself: when appends alternate with other changes or are read,
// when it has about 4,000 separate changes, and when its only change is a Truncate to its size.
func (c *Client) EditShared(ctx context.Context, entry Entry, opened *File, scratch *Scratch) (*Draft, error) {
	return c.newDraft(ctx, entry, opened, scratch, true)
}

// uploadOptions are those of an upload whose chunks suit the file.
func (d *Draft) uploadOptions() upload.Options {
	var options UploadOptions
	options.editing(d.entry)
	return upload.Options{Late: true, Overwrite: true, ChunkSize: min(d.entry.ChunkSize, d.buffer.chunkSize), Replication: options.Replication, Editing: true}
}

// Size returns how many bytes the draft has. Appends may end up behind those of others.
func (d *Draft) Size() int64 {
	switch {
	case d.appending:
		return d.entry.Size + d.end
	case d.cut != uncut:
		return max(d.cut, d.end)
	}
	return max(d.entry.Size, d.end)
}

// kept returns how many bytes of the committed file are part of the draft.
func (d *Draft) kept() int64 { return min(d.entry.Size, d.cut) }

// Allocated returns about how many bytes of the draft are not holes.
func (d *Draft) Allocated() int64 {
	return min(d.Size(), min(d.kept(), d.entry.Size-d.entry.Holes)+d.buffer.bytes())
}

// Version returns the one that the changes apply to.
func (d *Draft) Version() uint64 { return d.entry.Version }

// Entry returns the file without the changes, as a shared draft has learned of it last.
func (d *Draft) Entry() Entry { return d.entry }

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
	d.path = path
	d.layout.Move(path)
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
	d.pin = pin
	return nil
}

func (d *Draft) stale() error {
	return dfs.Errorf(dfs.Conflict, "somebody else has changed %s since it was opened; open it again", d.path)
}

// check refuses a range that no file can have, and everything once changes are lost.
func (d *Draft) check(offset, length int64) error {
	switch most := dfs.MaxChunksPerFile * d.entry.ChunkSize; {
	case offset < 0 || length < 0:
		return outcome(dfs.Errorf(dfs.Invalid, "%s has no byte %d", d.path, min(offset, length)))
	case offset > most-length:
		return outcome(dfs.Errorf(dfs.TooLarge, "%s can have %d bytes at most; upload it with a larger chunk size", d.path, most))
	}
	return d.failure
}

// fail keeps an error, which may be nil, for all later calls.
func (d *Draft) fail(err error) error {
	switch {
	case err == nil:
	case d.shared: // the changes can be saved until Close
		d.mu.Lock()
		defer d.mu.Unlock()
		d.failure = outcome(err)
	default:
		d.abandon(err)
	}
	return d.failure
}

// change prepares for an append or for another change. A draft holds only one of the two kinds,
// because it is not known yet where appends go.
func (d *Draft) change(appends bool) error {
	crowded := len(d.buffer.changes) >= maxChanges && d.buffer.refusal == nil
	if d.shared && (d.appending != appends || crowded) {
		err := d.Merge(Attributes{})
		if err != nil && d.failure == nil && d.appending && !appends {
			err = d.placeAppends()
		}
		if err != nil && (d.failure != nil || d.appending != appends) {
			return err
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.partial != nil { // the commit takes the layout for whole, if it has one
		d.partial = nil
		d.layout.Clear()
	}
	if !d.changed {
		d.base = d.entry.Version
		d.changedAt(time.Now())
	}
	d.appending, d.changed = appends, true
	return nil
}

// WriteAt implements io.WriterAt, but not for several goroutines.
func (d *Draft) WriteAt(p []byte, offset int64) (int, error) {
	if err := d.check(offset, int64(len(p))); err != nil || len(p) == 0 {
		return 0, err
	}
	if err := d.change(false); err != nil {
		return 0, err
	}
	return d.write(p, offset)
}

// Append adds p to the end of the file, in one piece. For a shared draft that is the end which the
// file has at the commit, so appenders never overwrite each other.
func (d *Draft) Append(p []byte) (int, error) {
	if !d.shared {
		return d.WriteAt(p, d.Size())
	}
	if err := d.check(d.Size(), int64(len(p))); err != nil || len(p) == 0 {
		return 0, err
	}
	if err := d.change(true); err != nil {
		return 0, err
	}
	return d.write(p, d.end)
}

func (d *Draft) write(p []byte, offset int64) (int, error) {
	began := time.Now()
	n, err := d.buffer.write(p, offset)
	if time.Since(began) >= lateAfter { // no commit could begin meanwhile
		d.dueBy(began)
	}
	if err != nil {
		if !d.shared {
			return 0, d.fail(err)
		}
		// The earlier changes are whole, as when the spool is full. The size stays, so no part of an append does.
		d.mu.Lock()
		d.buffer.truncate(d.end)
		d.mu.Unlock()
		n = int(max(0, min(int64(n), d.end-offset)))
		d.resetIfEmpty()
		return n, outcome(err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.end = max(d.end, offset+int64(len(p)))
	return len(p), nil
}

// Truncate cuts the draft off, or lengthens it with zeros. The commit also cuts off what others have
// written until then; Resize does not.
func (d *Draft) Truncate(size int64) error {
	// Unless it is cut already, a shared draft does not know the size: others may have appended.
	if err := d.check(size, 0); err != nil || size == d.Size() && (!d.shared || d.cut != uncut) {
		return err
	}
	atOnce := size == d.Size() && !d.changed // so that it does not cut off what others write later
	if err := d.change(false); err != nil {
		return err
	}
	d.mu.Lock()
	d.cut, d.end = min(d.cut, size), size
	d.buffer.truncate(size)
	d.mu.Unlock()
	if atOnce {
		return d.Merge(Attributes{})
	}
	return nil
}

// Grow lengthens the draft with zeros if it is shorter than size. Unlike Truncate, it never cuts off
// what others have written.
func (d *Draft) Grow(size int64) error {
	if err := d.check(size, 0); err != nil || size <= d.Size() {
		return err
	}
	if err := d.change(false); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.end = size
	return nil
}

// Punch makes zeros of a range, which take no space once they are merged. The size stays.
func (d *Draft) Punch(offset, length int64) error {
	if err := d.check(min(offset, length, 0), 0); err != nil || length == 0 || offset >= d.Size() {
		return err
	}
	if err := d.change(false); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if length = min(length, d.Size()-offset); length > 0 {
		d.buffer.changes.Put(spool.Change{Offset: offset, End: offset + length})
	}
	return nil
}

// Close gives up what was not committed, and closes the readers.
func (d *Draft) Close() {
	d.abandon(errClosed(d.path))
	for _, r := range d.allReaders() {
		r.Close()
	}
	d.layout.Close()
	if d.pin.Session != 0 {
		d.c.names.Tidy(d.ctx, protocol.Unpin, leader.Call{Body: d.pin})
	}
	d.pin = protocol.Pinned{}
}

func (d *Draft) allReaders() []*draftReader {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Collect(maps.Keys(d.readers))
}

// abandon fails the draft, and frees all that the content takes: others may need the room.
func (d *Draft) abandon(why error) {
	d.endRequests()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.failure = outcome(why)
	d.buffer.release()
	d.layout.Clear()
}

// endRequests ends what the content holds in the cluster.
func (d *Draft) endRequests() {
	if d.buffer.staging != nil {
		d.buffer.staging.Abort(d.ctx)
	}
	if d.opened != nil {
		_ = d.opened.Close() // only read from
		d.opened = nil
	}
}

// committed begins anew from what a commit has made. Unless edits is nil, that differs from the last
// version by just those. Readers see either the buffer over the old version, or the new one.
func (d *Draft) committed(entry Entry, edits []dfs.Edit) {
	d.endRequests()
	d.mu.Lock()
	defer d.mu.Unlock()
	if edits == nil {
		d.layout.Clear()
	}
	d.forgetEdited(edits)
	d.buffer.release()
	d.entry = entry
	d.cut, d.end, d.appending, d.changed = uncut, 0, false, false
	d.guarded, d.due = false, time.Time{}
}
