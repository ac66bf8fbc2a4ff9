package client

import (
	"context"
	"io"
	"slices"

	"github.com/dfs-go/dfs-go/internal/clientcore/download"
	"github.com/dfs-go/dfs-go/internal/clientcore/spool"
	"github.com/dfs-go/dfs-go/internal/clientcore/upload"
	"github.com/dfs-go/dfs-go/internal/clientcore/waiting"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// shortChunk is the size in bytes below which the last chunk is written anew with what is
// appended. Otherwise a log would take a chunk for each line.
const shortChunk = 256 << 10

// Commit makes the changes durable and visible, all at once and with some attributes. The file
// keeps its identity, and the chunks that have not changed. The draft goes on from there. Errors:
// those of Upload, and ErrConflict when somebody else has changed the file.
func (d *Draft) Commit(attributes Attributes) error {
	if d.failure != nil || !d.changed {
		return d.failure
	}
	size := d.Size()
	var base download.Window // the committed file; it has a Version if that is known or needed
	if !d.shared && size > upload.MaxSmall && d.kept() > 0 {
		var err error
		if base, err = d.windowAt(0); err != nil {
			return d.fail(err)
		}
	} else {
		base, _ = d.knownWindow(0)
	}
	if d.shared || base.Version != nil && base.Version.File.Window != nil && len(d.buffer.changes) <= maxChanges {
		return d.fail(d.sendEdits(d.sending, attributes, dfs.Condition{Version: d.entry.Version}, nil))
	}
	options := UploadOptions{Size: size, If: Condition{Version: d.entry.Version}, Attributes: attributes}
	options.editing(d.entry)
	result, err := d.rewrite(options, base.Version)
	if err != nil {
		return d.fail(err)
	}
	entry := d.entry
	entry.Version, entry.Size, entry.Holes = result.Version, size, 0
	if size > upload.MaxSmall { // it was staged
		entry.ChunkSize = d.buffer.chunkSize
	}
	d.committed(entry, nil)
	return nil
}

// rewrite commits the draft as whole chunks.
func (d *Draft) rewrite(options UploadOptions, base *download.Version) (UploadResult, error) {
	b := &d.buffer
	if options.Size <= upload.MaxSmall {
		return d.c.upload(d.ctx, d.path, &draftSection{d: d, to: options.Size}, options, nil)
	}
	if !b.writing { // else it has its memory already
		give, err := d.scratch.commits.Take(d.ctx, -1) // it stages whole chunks
		if err != nil {
			return UploadResult{}, upload.NotStored(d.ctx, d.path, err)
		}
		defer give()
	}
	if err := b.stage(); err != nil {
		return UploadResult{}, err
	}
	result, err := b.staging.Commit(d.ctx, options.inside(), d.keeps, func(ctx context.Context, u *upload.Upload) ([]protocol.CommittedChunk, error) {
		w := draftComposer{d: d, base: base, u: u, sent: []protocol.CommittedChunk{}}
		err := w.compose(ctx)
		return w.sent, err
	})
	b.staging = nil // it has ended in any case
	return UploadResult(result), err
}

// draftComposer goes through a draft, takes the chunks that are still right, and sends the rest.
type draftComposer struct {
	d    *Draft
	base *download.Version // nil if nothing of it is kept
	u    *upload.Upload
	done int64 // bytes
	sent []protocol.CommittedChunk
}

func (w *draftComposer) compose(ctx context.Context) error {
	b := &w.d.buffer
	if err := b.staging.Wait(); err != nil {
		return err
	}
	for _, c := range b.changes {
		if c.Kind != spool.Logged {
			continue
		}
		// The staged chunks that lie wholly within the change.
		for _, chunk := range b.staging.Behind(c.At) {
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
	return w.fill(ctx, w.d.Size())
}

// fill goes on to an offset with the chunks of the file that have not changed, and sends the rest.
func (w *draftComposer) fill(ctx context.Context, offset int64) error {
	d, follows := w.d, false
	if w.done >= d.kept() || w.base.File.Window != nil {
		return w.sendUpTo(ctx, offset)
	}
	v := w.base
	for i, _ := slices.BinarySearch(v.Ends, w.done+1); i < len(v.Ends) && v.Ends[i] <= min(offset, d.kept()); i++ {
		from, to := v.Ends[i]-v.File.Chunks[i].Size, v.Ends[i]
		switch short := to == d.kept() && to-from < min(shortChunk, d.entry.ChunkSize); {
		case from < w.done || short || d.buffer.changes.Overlaps(from, to):
			follows = false
			continue
		case follows:
			w.u.AdoptNext()
		default:
			if err := w.sendUpTo(ctx, from); err != nil {
				return err
			}
			w.u.Adopt(protocol.Adoption{Before: len(w.sent), Path: d.path.String(), Inode: d.entry.Inode, Version: v.File.Version, From: i, Count: 1})
		}
		w.done, follows = to, true
	}
	return w.sendUpTo(ctx, offset)
}

func (w *draftComposer) sendUpTo(ctx context.Context, offset int64) error {
	if offset == w.done {
		return nil
	}
	w.u.Expect(offset - w.done)
	chunks, err := w.u.Cut(ctx, &draftSection{d: w.d, from: w.done, to: offset})
	w.sent, w.done = append(w.sent, chunks...), offset
	return err
}

// draftSection is a range of a draft. No Read of it is left behind when a context ends.
type draftSection struct {
	waiting.Prompt
	d        *Draft
	from, to int64
}

func (r *draftSection) Read(p []byte) (int, error) {
	if r.from == r.to {
		return 0, io.EOF
	}
	p = p[:min(int64(len(p)), r.to-r.from)]
	if _, err := r.d.own.ReadAt(r.d.ctx, p, r.from); err != nil {
		return 0, err
	}
	r.from += int64(len(p))
	return len(p), nil
}
