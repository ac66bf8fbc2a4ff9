package client

import (
	"context"
	"io"

	"github.com/dfs-go/dfs-go/client/internal/upload"
	"github.com/dfs-go/dfs-go/client/internal/waiting"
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
	options := UploadOptions{Size: d.size, If: Condition{Version: d.entry.Version}, Attributes: attributes}
	options.editing(d.entry)
	result, err := d.commit(options)
	if err != nil {
		return d.fail(err)
	}
	d.reset()
	d.entry.Version, d.kept, d.changed = result.Version, d.size, false
	return nil
}

func (d *Draft) commit(options UploadOptions) (UploadResult, error) {
	if d.size <= upload.MaxSmall {
		return d.c.upload(d.ctx, d.path, &draftReader{d: d, to: d.size}, options, nil)
	}
	if !d.writing { // else it has its memory already
		if err := d.scratch.commits.Take(d.ctx); err != nil {
			return UploadResult{}, upload.NotStored(d.ctx, d.path, err)
		}
		defer d.scratch.commits.Give()
	}
	if err := d.stage(); err != nil {
		return UploadResult{}, err
	}
	result, err := d.staging.Commit(d.ctx, options.inside(), func(ctx context.Context, u *upload.Upload) ([]protocol.CommittedChunk, error) {
		w := draftComposer{d: d, u: u, sent: []protocol.CommittedChunk{}}
		err := w.compose(ctx)
		return w.sent, err
	})
	d.staging = nil // it has ended in any case
	return UploadResult(result), err
}

// draftComposer goes through a draft, takes the chunks that are still right, and sends the rest.
type draftComposer struct {
	d    *Draft
	u    *upload.Upload
	done int64 // bytes
	sent []protocol.CommittedChunk
}

func (w *draftComposer) compose(ctx context.Context) error {
	d := w.d
	if err := d.staging.Wait(); err != nil {
		return err
	}
	if d.kept > 0 {
		if err := w.adopt(ctx); err != nil {
			return err
		}
	}
	for i, chunk := range d.staging.Chunks {
		if from := d.kept + int64(i)*chunk.Size; !d.spool.Overlaps(from, from+chunk.Size) {
			if err := w.sendUpTo(ctx, from); err != nil {
				return err
			}
			w.sent, w.done = append(w.sent, *chunk), from+chunk.Size
		}
	}
	return w.sendUpTo(ctx, d.size)
}

func (w *draftComposer) adopt(ctx context.Context) error {
	d := w.d
	if err := d.load(); err != nil {
		return err
	}
	for i, to := range d.base.v.Ends {
		from := to - d.base.v.File.Chunks[i].Size
		switch short := to == d.kept && to-from < min(shortChunk, d.entry.ChunkSize); {
		case to > d.kept || short || d.spool.Overlaps(from, to):
			continue
		case i > 0 && w.done == from:
			w.u.AdoptNext()
		default:
			if err := w.sendUpTo(ctx, from); err != nil {
				return err
			}
			w.u.Adopt(protocol.Adoption{Before: len(w.sent), Path: d.path.String(), Inode: d.entry.Inode, Version: d.entry.Version, From: i, Count: 1})
		}
		w.done = to
	}
	return nil
}

func (w *draftComposer) sendUpTo(ctx context.Context, offset int64) error {
	if offset == w.done {
		return nil
	}
	w.u.Expect(offset - w.done)
	chunks, err := w.u.Cut(ctx, &draftReader{d: w.d, from: w.done, to: offset})
	w.sent, w.done = append(w.sent, chunks...), offset
	return err
}

// draftReader is a range of a draft. No Read of it is left behind when a context ends.
type draftReader struct {
	waiting.Prompt
	d        *Draft
	from, to int64
}

func (r *draftReader) Read(p []byte) (int, error) {
	if r.from == r.to {
		return 0, io.EOF
	}
	p = p[:min(int64(len(p)), r.to-r.from)]
	if err := r.d.read(p, r.from); err != nil {
		return 0, err
	}
	r.from += int64(len(p))
	return len(p), nil
}
