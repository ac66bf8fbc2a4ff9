package writebuffer

import (
	"context"
	"io"
	"slices"

	"github.com/dfs-go/dfs-go/internal/clientcore/download"
	"github.com/dfs-go/dfs-go/internal/clientcore/upload"
	"github.com/dfs-go/dfs-go/internal/clientcore/waiting"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// shortChunk is the size in bytes below which the last chunk is written anew with what is
// appended. Otherwise a log file would take a chunk for each line.
const shortChunk = 256 << 10

// Commit makes the changes durable and visible, all at once and with some attributes. The file
// keeps its identity, and the chunks that have not changed. The buffer goes on from there. Errors:
// those of Upload, and ErrConflict when somebody else has changed the file.
func (b *Buffer) Commit(attributes dfs.Attributes) error {
	if b.failure != nil || !b.changed {
		return b.failure
	}
	size := b.Size()
	var base download.Window // the committed file; it has a Version if that is known or needed
	mayReuseChunks := size > upload.MaxSmall && b.keptBytes() > 0
	if !b.shared && mayReuseChunks { // a rewrite needs the layout, so fetch it if necessary
		var err error
		if base, err = b.windowAt(0); err != nil {
			return b.fail(err)
		}
	} else {
		base, _ = b.knownWindow(0)
	}
	// Send only the edits if the buffer is shared, or if the file consists of extents already and the edits fit one
	// commit. Otherwise rewrite the file as whole chunks.
	hasExtents := base.Version != nil && base.Version.File.Window != nil
	canEdit := hasExtents && len(b.store.changes) <= maxChanges
	unchanged := dfs.Condition{Version: b.entry.Version}
	if b.shared || canEdit {
		err := b.sendEdits(b.sending, attributes, unchanged, nil)
		return b.fail(err)
	}
	options := upload.Options{
		Size: size, If: unchanged, Attributes: attributes, Inode: b.entry.Inode, Overwrite: true,
		ChunkSize: b.entry.ChunkSize, Replication: upload.KeptReplication(b.entry.Replication),
	}
	result, err := b.rewrite(options, base.Version)
	if err != nil {
		return b.fail(err)
	}
	entry := b.entry
	entry.Version, entry.Size, entry.Holes = result.Version, size, 0
	if size > upload.MaxSmall { // it was staged
		entry.ChunkSize = b.store.chunkSize
	}
	b.resetTo(entry, nil)
	return nil
}

// rewrite commits the buffer as whole chunks.
func (b *Buffer) rewrite(options upload.Options, base *download.Version) (upload.Result, error) {
	s := &b.store
	if options.Size <= upload.MaxSmall {
		return b.client.Uploads.Store(b.ctx, b.path, &section{b: b, to: options.Size}, options, nil)
	}
	if !s.writing { // a store that sends ahead has been granted its memory already
		const unknownSize = -1 // takes the largest share, as a staging of whole chunks needs
		release, err := b.scratch.commits.Take(b.ctx, unknownSize)
		if err != nil {
			return upload.Result{}, upload.NotStored(b.ctx, b.path, err)
		}
		defer release()
	}
	if err := s.stage(); err != nil {
		return upload.Result{}, err
	}
	compose := func(ctx context.Context, u *upload.Upload) ([]protocol.CommittedChunk, error) {
		w := composer{b: b, base: base, u: u, sent: []protocol.CommittedChunk{}}
		err := w.compose(ctx)
		return w.sent, err
	}
	result, err := s.staging.Commit(b.ctx, options, b.keepsChanges, compose)
	s.staging = nil // it has ended in any case
	return result, err
}

// composer builds the chunk list of a rewritten file, from its start to its end. It reuses the staged chunks and
// the unchanged chunks of the committed file, and uploads the bytes between them.
type composer struct {
	b    *Buffer
	base *download.Version // nil if nothing of it is kept
	u    *upload.Upload
	done int64 // the offset up to which the list is built
	sent []protocol.CommittedChunk
}

func (w *composer) compose(ctx context.Context) error {
	s := &w.b.store
	if err := s.staging.Wait(); err != nil {
		return err
	}
	for _, c := range s.changes {
		if c.Kind != Logged {
			continue
		}
		// Reuse the staged chunks that lie wholly within the change.
		logToFile := c.Offset - c.At // converts a position in the log to an offset in the file
		for _, chunk := range s.staging.Behind(c.At) {
			from, to := chunk.From+logToFile, chunk.To+logToFile
			if to > c.End {
				break
			}
			if from < c.Offset {
				continue
			}
			if err := w.fill(ctx, from); err != nil {
				return err
			}
			w.sent = append(w.sent, *chunk.CommittedChunk)
			w.done = to
		}
	}
	return w.fill(ctx, w.b.Size())
}

// fill builds the list up to an offset. It adopts each chunk of the committed file that is unchanged, except for a
// short last one (see shortChunk), and uploads all other bytes.
func (w *composer) fill(ctx context.Context, offset int64) error {
	b, v := w.b, w.base
	if w.done >= b.keptBytes() || v.File.Window != nil { // no committed byte is left, or the file has extents
		return w.sendUpTo(ctx, offset)
	}
	adopting := false // whether the previous chunk was adopted
	first, _ := slices.BinarySearch(v.Ends, w.done+1)
	for i := first; i < len(v.Ends) && v.Ends[i] <= min(offset, b.keptBytes()); i++ {
		from, to := v.Ends[i]-v.File.Chunks[i].Size, v.Ends[i]
		shortLast := to == b.keptBytes() && to-from < min(shortChunk, b.entry.ChunkSize)
		switch {
		case from < w.done, shortLast, b.store.changes.Overlaps(from, to):
			adopting = false
			continue
		case adopting:
			w.u.AdoptNext()
		default:
			if err := w.sendUpTo(ctx, from); err != nil {
				return err
			}
			w.u.Adopt(protocol.Adoption{
				Before: len(w.sent), Path: b.path.String(), Inode: b.entry.Inode, Version: v.File.Version,
				From: i, Count: 1,
			})
		}
		w.done = to
		adopting = true
	}
	return w.sendUpTo(ctx, offset)
}

// sendUpTo uploads the bytes of the buffer from w.done to offset as new chunks.
func (w *composer) sendUpTo(ctx context.Context, offset int64) error {
	if offset == w.done {
		return nil
	}
	w.u.Expect(offset - w.done)
	chunks, err := w.u.Cut(ctx, &section{b: w.b, from: w.done, to: offset})
	w.sent = append(w.sent, chunks...)
	w.done = offset
	return err
}

// section reads a range of a buffer. It embeds waiting.Prompt, so that no Read of it outlasts the commit.
type section struct {
	waiting.Prompt
	b        *Buffer
	from, to int64
}

func (r *section) Read(p []byte) (int, error) {
	if r.from == r.to {
		return 0, io.EOF
	}
	p = p[:min(int64(len(p)), r.to-r.from)]
	if _, err := r.b.own.ReadAt(r.b.ctx, p, r.from); err != nil {
		return 0, err
	}
	r.from += int64(len(p))
	return len(p), nil
}
