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
	if !b.shared && size > upload.MaxSmall && b.kept() > 0 {
		var err error
		if base, err = b.windowAt(0); err != nil {
			return b.fail(err)
		}
	} else {
		base, _ = b.knownWindow(0)
	}
	// Send only the edits if the buffer is shared, or if the file consists of extents already and the edits fit one
	// commit. Otherwise rewrite the file as whole chunks.
	if b.shared || base.Version != nil && base.Version.File.Window != nil && len(b.store.changes) <= maxChanges {
		return b.fail(b.sendEdits(b.sending, attributes, dfs.Condition{Version: b.entry.Version}, nil))
	}
	options := upload.Options{
		Size: size, If: dfs.Condition{Version: b.entry.Version}, Attributes: attributes,
		Inode: b.entry.Inode, ChunkSize: b.entry.ChunkSize, Overwrite: true, Replication: upload.KeptReplication(b.entry.Replication),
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
	b.committed(entry, nil)
	return nil
}

// rewrite commits the buffer as whole chunks.
func (b *Buffer) rewrite(options upload.Options, base *download.Version) (upload.Result, error) {
	s := &b.store
	if options.Size <= upload.MaxSmall {
		return b.c.Uploads.Store(b.ctx, b.path, &section{b: b, to: options.Size}, options, nil)
	}
	if !s.writing { // else it has its memory already
		give, err := b.scratch.commits.Take(b.ctx, -1) // it stages whole chunks
		if err != nil {
			return upload.Result{}, upload.NotStored(b.ctx, b.path, err)
		}
		defer give()
	}
	if err := s.stage(); err != nil {
		return upload.Result{}, err
	}
	result, err := s.staging.Commit(b.ctx, options, b.keeps, func(ctx context.Context, u *upload.Upload) ([]protocol.CommittedChunk, error) {
		w := composer{b: b, base: base, u: u, sent: []protocol.CommittedChunk{}}
		err := w.compose(ctx)
		return w.sent, err
	})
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
		// The staged chunks that lie wholly within the change.
		for _, chunk := range s.staging.Behind(c.At) {
			from, to := c.Offset+chunk.From-c.At, c.Offset+chunk.To-c.At
			if to > c.End {
				break
			}
			if from < c.Offset {
				continue
			}
			if err := w.fill(ctx, from); err != nil {
				return err
			}
			w.sent, w.done = append(w.sent, *chunk.CommittedChunk), to
		}
	}
	return w.fill(ctx, w.b.Size())
}

// fill builds the list up to an offset. It adopts each chunk of the committed file that is unchanged, except for a
// short last one (see shortChunk), and uploads all other bytes.
func (w *composer) fill(ctx context.Context, offset int64) error {
	b, adopting := w.b, false
	if w.done >= b.kept() || w.base.File.Window != nil {
		return w.sendUpTo(ctx, offset)
	}
	v := w.base
	for i, _ := slices.BinarySearch(v.Ends, w.done+1); i < len(v.Ends) && v.Ends[i] <= min(offset, b.kept()); i++ {
		from, to := v.Ends[i]-v.File.Chunks[i].Size, v.Ends[i]
		switch short := to == b.kept() && to-from < min(shortChunk, b.entry.ChunkSize); {
		case from < w.done || short || b.store.changes.Overlaps(from, to):
			adopting = false
			continue
		case adopting:
			w.u.AdoptNext()
		default:
			if err := w.sendUpTo(ctx, from); err != nil {
				return err
			}
			w.u.Adopt(protocol.Adoption{Before: len(w.sent), Path: b.path.String(), Inode: b.entry.Inode, Version: v.File.Version, From: i, Count: 1})
		}
		w.done, adopting = to, true
	}
	return w.sendUpTo(ctx, offset)
}

func (w *composer) sendUpTo(ctx context.Context, offset int64) error {
	if offset == w.done {
		return nil
	}
	w.u.Expect(offset - w.done)
	chunks, err := w.u.Cut(ctx, &section{b: w.b, from: w.done, to: offset})
	w.sent, w.done = append(w.sent, chunks...), offset
	return err
}

// section is a range of a buffer. No Read of it is left behind when a context ends.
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
