package writebuffer

import (
	"context"
	"io"
	"math/rand/v2"
	"time"

	"github.com/dfs-go/dfs-go/internal/clientcore/upload"
	"github.com/dfs-go/dfs-go/internal/clientcore/waiting"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// Fence has every later Merge and Clone fail with ErrConflict unless a session still lasts. So a
// writer that has lost its session, and with it its locks, changes nothing. 0 is no session.
func (b *Buffer) Fence(session uint64) { b.session = session }

// Around wraps every request that commits changes of a shared buffer. The function around must call send or return
// an error. It may call send again after a rejection.
func (b *Buffer) Around(around upload.Around) { b.around = around }

// Merge is Commit for a shared buffer without its condition: what others have written to other bytes
// stays, and on the same bytes the last commit wins. It sends only the bytes that were changed, and
// holes stay holes. It also works on a file that is deleted and pinned. For a buffer that is not
// shared it is Commit.
//
// After an error the buffer keeps its changes, and Merge can be called again, unless Err says otherwise.
// It then fails with ErrConflict if somebody else has written to the file since the first of
// those changes, unless they are appends.
func (b *Buffer) Merge(attributes dfs.Attributes) error {
	if !b.shared {
		return b.Commit(attributes)
	}
	if b.failure != nil || !b.changed {
		return b.failure
	}
	b.dueBy(time.Now())
	err := b.prepareRetry()
	if err == nil {
		allLocal := b.store.sent == 0
		err = b.sendEdits(b.sending, attributes, b.condition(), b.lateConditions())
		if allLocal && dfs.CodeOf(err) == dfs.NotFound { // the upload may have expired during an outage
			err = b.sendEdits(b.sending, attributes, b.condition(), b.lateConditions())
		}
	}
	if b.appending && dfs.CodeOf(err) == dfs.UnknownOutcome { // it must not be stored twice
		return b.fail(err)
	}
	b.refuse(err)
	return b.public(err)
}

// Resize merges a shared buffer, and then sets the size of the file and some attributes at once. If that
// fails, nothing is lost and nothing is left to commit.
func (b *Buffer) Resize(size int64, attributes dfs.Attributes) error {
	if !b.shared {
		return b.public(dfs.Errorf(dfs.Invalid, "only a shared write buffer of %s can be resized; use Truncate", b.path))
	}
	if err := b.check(size, 0); err != nil {
		return err
	}
	err := b.Merge("")
	if b.store.rejection != nil && b.failure == nil && size <= b.Size() {
		return b.shrinkRefused(size, attributes)
	}
	if err != nil {
		return err
	}
	return b.editNow(dfs.Edit{Op: dfs.OpResize, Offset: size}, nil, attributes)
}

// editNow commits an edit without a payload. The buffer has no changes.
func (b *Buffer) editNow(edit dfs.Edit, source *protocol.FileRef, attributes dfs.Attributes) error {
	write := b.newWrite([]dfs.Edit{edit}, attributes)
	write.Request.Source = source
	if err := b.c.Uploads.SendWrite(b.ctx, write); err != nil {
		return b.public(err)
	}
	b.written(write, 0)
	return nil
}

func (b *Buffer) newWrite(edits []dfs.Edit, attributes dfs.Attributes) *upload.Write {
	if b.writer == 0 {
		b.writer = rand.Uint64() // nobody else can guess it: the generator is ChaCha8, seeded by the system
	}
	request := protocol.WriteRequest{FileRef: b.ref(), Session: b.session, Base: b.entry.Version, Writer: b.writer, Edits: edits, Attributes: attributes}
	request.Unfinished = b.saving
	return &upload.Write{Request: request, Around: b.around}
}

func (b *Buffer) ref() protocol.FileRef {
	return protocol.FileRef{Path: b.path.String(), Inode: b.entry.Inode}
}

// sendEdits commits the changes as one write.
func (b *Buffer) sendEdits(ctx context.Context, attributes dfs.Attributes, condition dfs.Condition, late *protocol.Late) (err error) {
	s := &b.store
	staging := s.staging
	if s.rejection != nil { // its chunks are read back, and go into a new upload
		staging = nil
	}
	edits, rest := b.edits(s.changes, staging)
	if !b.appending {
		edits = append(edits, dfs.Edit{Op: dfs.OpGrow, Offset: b.end})
	}
	write := b.newWrite(edits, attributes)
	write.Request.If, write.Request.Late = condition, late
	options := b.uploadOptions()
	options.Size, options.Write = rest.size, write
	var staged int64 // the chunk size of the staging, which the file has from now on
	if staging == nil {
		_, err = b.c.Uploads.Store(ctx, b.path, rest, options, b.scratch.commits)
	} else {
		_, err = staging.Commit(ctx, options, b.keeps, func(ctx context.Context, u *upload.Upload) (chunks []protocol.CommittedChunk, err error) {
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
		if !b.keeps(err) {
			s.staging = nil // it has ended
		}
		staged = s.chunkSize
	}
	if err == nil {
		b.written(write, staged)
	}
	return err
}

// written updates the buffer after a successful write, which has raised the file's chunk size to at least
// chunkSize.
func (b *Buffer) written(write *upload.Write, chunkSize int64) {
	reply, entry, foreign := &write.Reply, b.entry, write.Reply.Foreign
	entry.Version, entry.Size = reply.Version, reply.Size
	entry.ChunkSize = max(entry.ChunkSize, chunkSize)
	if e := reply.Entry; e != nil && (b.shared || e.Content() == reply.Version) {
		entry = committedOf(e)
		foreign = foreign || e.Content() != reply.Version
	}
	if foreign || !b.shared { // a buffer that is not shared needs all of the layout or nothing
		b.committed(entry, nil)
	} else {
		b.committed(entry, write.Request.Edits)
	}
	b.foreign = b.foreign || foreign
	b.finished = !reply.AwaitsFinish
}

// edits converts changes into the edits of a write request. The From of an edit is an offset in the payload. The
// payload is the chunks of the staging, which may be nil, followed by the bytes that rest gives.
func (b *Buffer) edits(changes Changes, staging *upload.Staging) (edits []dfs.Edit, rest *changeReader) {
	rest = &changeReader{store: &b.store}
	var staged int64
	if staging != nil {
		staged = b.store.sent
	}
	put := func(offset, length, from int64) {
		op := dfs.OpPut
		if b.appending {
			op = dfs.OpAppend
		}
		if n := len(edits) - 1; n >= 0 && edits[n].Op == op && edits[n].Offset+edits[n].Length == offset && edits[n].From+edits[n].Length == from {
			edits[n].Length += length
		} else {
			edits = append(edits, dfs.Edit{Op: op, Offset: offset, Length: length, From: from})
		}
	}
	if b.cut != uncut {
		edits = append(edits, dfs.Edit{Op: dfs.OpResize, Offset: b.cut})
	}
	for _, c := range changes {
		if c.Kind == Hole {
			edits = append(edits, dfs.Edit{Op: dfs.OpPunch, Offset: c.Offset, Length: c.End - c.Offset})
			continue
		}
		if n := min(c.End-c.Offset, staged-c.At); c.Kind == Logged && n > 0 {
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
	store   *changeStore
	changes Changes
	size    int64
}

func (r *changeReader) Read(p []byte) (int, error) {
	if len(r.changes) == 0 {
		return 0, io.EOF
	}
	c := &r.changes[0]
	n, err := r.store.read(p, *c)
	if *c = c.From(c.Offset + int64(n)); c.Offset == c.End {
		r.changes = r.changes[1:]
	}
	return n, err
}

// Clone puts length bytes of source, from one offset on, at an offset of this buffer, and returns
// how many: fewer when the source ends before. No byte moves; the files share chunks from then on.
// Both buffers must be shared, and may be the same. They are merged first, and the clone is committed
// at once. Errors: those of Merge; and ErrConflict or ErrInvalid, with nothing lost, when the range
// cannot be cloned and has to be copied.
func (b *Buffer) Clone(source *Buffer, from, to, length int64) (int64, error) {
	if !b.shared || !source.shared || from < 0 {
		return 0, b.public(dfs.Errorf(dfs.Invalid, "only a range that %s has can be cloned, and only between shared drafts", source.path))
	}
	for _, buffer := range []*Buffer{source, b} {
		if err := buffer.Merge(""); err != nil {
			return 0, err
		}
	}
	length = min(length, max(0, source.Size()-from))
	if err := b.check(to, length); err != nil || length == 0 {
		return 0, err
	}
	if err := b.editNow(dfs.Edit{Op: dfs.OpClone, Offset: to, Length: length, From: from}, new(source.ref()), ""); err != nil {
		return 0, err
	}
	return length, nil
}
