package client

import (
	"context"
	"io"
	"math/rand/v2"
	"time"

	"github.com/dfs-go/dfs-go/internal/clientcore/spool"
	"github.com/dfs-go/dfs-go/internal/clientcore/upload"
	"github.com/dfs-go/dfs-go/internal/clientcore/waiting"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// Fence has every later Merge and Clone fail with ErrConflict unless a session still lasts. So a
// writer that has lost its session, and with it its locks, changes nothing. 0 is no session.
func (d *Draft) Fence(session uint64) { d.session = session }

// Merge is Commit for a shared draft without its condition: what others have written to other bytes
// stays, and on the same bytes the last commit wins. It sends only the bytes that were changed, and
// holes stay holes. It also works on a file that is deleted and pinned. For a draft that is not
// shared it is Commit.
//
// After an error the draft keeps its changes, and Merge can be called again, unless Err says otherwise.
// It then fails with ErrConflict if somebody else has written to the file since the first of
// those changes, unless they are appends.
func (d *Draft) Merge(attributes Attributes) error {
	if !d.shared {
		return d.Commit(attributes)
	}
	if d.failure != nil || !d.changed {
		return d.failure
	}
	d.dueBy(time.Now())
	err := d.prepareRetry()
	if err == nil {
		allLocal := d.buffer.sent == 0
		err = d.sendEdits(d.sending, attributes, d.condition(), d.lateTerms())
		if allLocal && dfs.CodeOf(err) == dfs.NotFound { // the upload may have expired during an outage
			err = d.sendEdits(d.sending, attributes, d.condition(), d.lateTerms())
		}
	}
	if d.appending && dfs.CodeOf(err) == dfs.UnknownOutcome { // it must not be stored twice
		return d.fail(err)
	}
	d.refuse(err)
	return outcome(err)
}

// Resize merges a shared draft, and then sets the size of the file and some attributes at once. If that
// fails, nothing is lost and nothing is left to commit.
func (d *Draft) Resize(size int64, attributes Attributes) error {
	if !d.shared {
		return outcome(dfs.Errorf(dfs.Invalid, "only a shared draft of %s can be resized; use Truncate", d.path))
	}
	if err := d.check(size, 0); err != nil {
		return err
	}
	err := d.Merge(Attributes{})
	if d.buffer.refusal != nil && d.failure == nil && size <= d.Size() {
		return d.shrinkRefused(size, attributes)
	}
	if err != nil {
		return err
	}
	return d.editNow(dfs.Edit{Op: dfs.OpResize, Offset: size}, nil, attributes)
}

// editNow commits an edit without a payload. The draft has no changes.
func (d *Draft) editNow(edit dfs.Edit, source *protocol.FileRef, attributes Attributes) error {
	write := d.newWrite([]dfs.Edit{edit}, attributes)
	write.Request.Source = source
	if err := d.c.uploads.SendWrite(d.ctx, write); err != nil {
		return outcome(err)
	}
	d.written(write, 0)
	return nil
}

func (d *Draft) newWrite(edits []dfs.Edit, attributes Attributes) *upload.Write {
	if d.writer == 0 {
		d.writer = rand.Uint64() // nobody else can guess it: the generator is ChaCha8, seeded by the system
	}
	request := protocol.WriteRequest{FileRef: d.ref(), Session: d.session, Base: d.entry.Version, Writer: d.writer, Edits: edits, Attributes: attributes.packed}
	request.Unfinished = d.saving
	return &upload.Write{Request: request, Around: d.around}
}

func (d *Draft) ref() protocol.FileRef {
	return protocol.FileRef{Path: d.path.String(), Inode: d.entry.Inode}
}

// sendEdits commits the changes as one write.
func (d *Draft) sendEdits(ctx context.Context, attributes Attributes, condition dfs.Condition, late *protocol.Late) (err error) {
	b := &d.buffer
	staging := b.staging
	if b.refusal != nil { // its chunks are read back, and go into a new upload
		staging = nil
	}
	edits, rest := d.edits(b.changes, staging)
	if !d.appending {
		edits = append(edits, dfs.Edit{Op: dfs.OpGrow, Offset: d.end})
	}
	write := d.newWrite(edits, attributes)
	write.Request.If, write.Request.Late = condition, late
	options := d.uploadOptions()
	options.Size, options.Write = rest.size, write
	var staged int64 // the chunk size of the staging, which the file has from now on
	if staging == nil {
		_, err = d.c.uploads.Store(ctx, d.path, rest, options, d.scratch.commits)
	} else {
		_, err = staging.Commit(ctx, options, d.keeps, func(ctx context.Context, u *upload.Upload) (chunks []protocol.CommittedChunk, err error) {
			if err := staging.Wait(); err != nil {
				return nil, err
			}
			for _, chunk := range staging.Chunks {
				chunks = append(chunks, *chunk.CommittedChunk)
			}
			u.Expect(rest.size)
			last, err := u.Cut(ctx, rest)
			return append(chunks, last...), err
		})
		if !d.keeps(err) {
			b.staging = nil // it has ended
		}
		staged = b.chunkSize
	}
	if err == nil {
		d.written(write, staged)
	}
	return err
}

// written goes on from the outcome of a write, which has raised the file's chunk size to at least chunkSize.
func (d *Draft) written(write *upload.Write, chunkSize int64) {
	reply, entry, foreign := &write.Reply, d.entry, write.Reply.Foreign
	entry.Version, entry.Size = reply.Version, reply.Size
	entry.ChunkSize = max(entry.ChunkSize, chunkSize)
	if e := reply.Entry; e != nil && (d.shared || e.Content() == reply.Version) {
		entry = entryOf(*e)
		foreign = foreign || e.Content() != reply.Version
	}
	if foreign || !d.shared { // a draft that is not shared needs all of the layout or nothing
		d.committed(entry, nil)
	} else {
		d.committed(entry, write.Request.Edits)
	}
	d.foreign = d.foreign || foreign
	d.finished = !reply.AwaitsFinish
}

// edits returns what some changes do to the file. Their payload is the chunks of the staging, which may be nil,
// and then the rest.
func (d *Draft) edits(changes spool.Changes, staging *upload.Staging) (edits []dfs.Edit, rest *changeReader) {
	rest = &changeReader{buffer: &d.buffer}
	var staged int64
	if staging != nil {
		staged = d.buffer.sent
	}
	put := func(offset, length, from int64) {
		op := dfs.OpPut
		if d.appending {
			op = dfs.OpAppend
		}
		if n := len(edits) - 1; n >= 0 && edits[n].Op == op && edits[n].Offset+edits[n].Length == offset && edits[n].From+edits[n].Length == from {
			edits[n].Length += length
		} else {
			edits = append(edits, dfs.Edit{Op: op, Offset: offset, Length: length, From: from})
		}
	}
	if d.cut != uncut {
		edits = append(edits, dfs.Edit{Op: dfs.OpResize, Offset: d.cut})
	}
	for _, c := range changes {
		if c.Kind == spool.Hole {
			edits = append(edits, dfs.Edit{Op: dfs.OpPunch, Offset: c.Offset, Length: c.End - c.Offset})
			continue
		}
		if n := min(c.End-c.Offset, staged-c.At); c.Kind == spool.Logged && n > 0 {
			put(c.Offset, n, c.At)
			c = c.From(c.Offset + n)
		}
		if n := c.End - c.Offset; n > 0 {
			put(c.Offset, n, staged+rest.size)
			rest.changes, rest.size = append(rest.changes, c), rest.size+n
		}
	}
	return edits, rest
}

// changeReader gives the bytes of changes, one after the other. No Read of it is left behind when
// a context ends.
type changeReader struct {
	waiting.Prompt
	buffer  *writeBuffer
	changes spool.Changes
	size    int64
}

func (r *changeReader) Read(p []byte) (int, error) {
	if len(r.changes) == 0 {
		return 0, io.EOF
	}
	c := &r.changes[0]
	n, err := r.buffer.read(p, *c)
	if *c = c.From(c.Offset + int64(n)); c.Offset == c.End {
		r.changes = r.changes[1:]
	}
	return n, err
}

// Clone puts length bytes of source, from one offset on, at an offset of this draft, and returns
// how many: fewer when the source ends before. No byte moves; the files share chunks from then on.
// Both drafts must be shared, and may be the same. They are merged first, and the clone is committed
// at once. Errors: those of Merge; and ErrConflict or ErrInvalid, with nothing lost, when the range
// cannot be cloned and has to be copied.
func (d *Draft) Clone(source *Draft, from, to, length int64) (int64, error) {
	if !d.shared || !source.shared || from < 0 {
		return 0, outcome(dfs.Errorf(dfs.Invalid, "only a range that %s has can be cloned, and only between shared drafts", source.path))
	}
	for _, draft := range []*Draft{source, d} {
		if err := draft.Merge(Attributes{}); err != nil {
			return 0, err
		}
	}
	length = min(length, max(0, source.Size()-from))
	if err := d.check(to, length); err != nil || length == 0 {
		return 0, err
	}
	if err := d.editNow(dfs.Edit{Op: dfs.OpClone, Offset: to, Length: length, From: from}, new(source.ref()), Attributes{}); err != nil {
		return 0, err
	}
	return length, nil
}
