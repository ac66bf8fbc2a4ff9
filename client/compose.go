package client

import (
	"cmp"
	"context"
	"io"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/internal/clientcore/download"
	"github.com/dfs-go/dfs-go/internal/clientcore/upload"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// This file builds a file from parts: new bytes, and ranges of existing files. A chunk that a range covers whole is
// adopted: the new file refers to it, and no byte moves. Append, Splice and Truncate are here too. A file "with
// extents" was edited in place, and is a map of pieces of chunks; see Layout.Mapped.

// Append adds what r gives to the end of a file, in one piece, and makes the file if there is
// none. The commit chooses the offset, so appenders never overwrite each other; the Size of the
// result is where this piece ends.
// Errors: those of Upload, and ErrConflict when the file is replaced meanwhile.
func (c *Client) Append(ctx context.Context, name string, r io.Reader, options UploadOptions) (UploadResult, error) {
	entry, err := c.Stat(ctx, name)
	switch {
	case err == nil:
		name = entry.Path
		options.editing(entry) // keep the file's inode, chunk size and replication
	case CodeOf(err) != ErrNotFound:
		return UploadResult{}, err
	}
	options.appends = true
	return c.Upload(ctx, name, r, options)
}

// Splice puts what r gives in the place of length bytes from offset on, or of all that follow for
// ToTheEnd. A gap behind the end is filled with zeros. The file keeps its identity and
// attributes, and only the chunks at the cuts are written anew; of a file with extents, all. Errors:
// ErrConflict when somebody changes the file meanwhile.
func (c *Client) Splice(ctx context.Context, name string, offset, length int64, r io.Reader) (UploadResult, error) {
	if offset < 0 || length < ToTheEnd {
		return UploadResult{}, resultOf(dfs.Errorf(dfs.Invalid, "%d bytes from byte %d on are not a range: neither may be negative", length, offset))
	}
	f, err := c.Open(ctx, name)
	if err != nil {
		return UploadResult{}, err
	}
	defer f.Close()               // only read from
	head := min(offset, f.Size()) // the bytes before offset that stay
	// The new content is the head, zeros up to offset, the bytes of r, and what follows the replaced range.
	parts := []Part{{File: f, Length: head}, {Data: io.LimitReader(zeros{}, offset-head)}, {Data: r}}
	if rest := f.Size() - head - length; length != ToTheEnd && rest > 0 {
		parts = append(parts, Part{File: f, Offset: head + length, Length: rest})
	}
	entry := f.Layout().Entry()
	options := UploadOptions{If: Condition{Version: entry.Version}}
	options.editing(entry)
	return c.Compose(ctx, entry.Path, parts, options)
}

// Truncate cuts a file off, or lengthens it with zeros, which are a hole.
func (c *Client) Truncate(ctx context.Context, name string, size int64) error {
	return c.resize(ctx, name, dfs.Edit{Op: dfs.OpResize, Offset: size}, ToTheEnd)
}

// Grow is Truncate that never cuts anything off.
func (c *Client) Grow(ctx context.Context, name string, size int64) error {
	return c.resize(ctx, name, dfs.Edit{Op: dfs.OpGrow, Offset: size}, 0)
}

// resize changes the size of a file. It sends the edit to the NameNode if the file grows, or already has extents
// because it was edited in place. Otherwise it uses Splice to remove length bytes at the edit's offset: a file that
// consists of whole chunks then stays such a file. Splice also reports a negative size or a missing file.
func (c *Client) resize(ctx context.Context, name string, edit dfs.Edit, length int64) error {
	if edit.Offset >= 0 {
		if path, file, err := c.names.Find(ctx, name); err == nil && (file.Window != nil || edit.Offset > file.Size) {
			request := protocol.WriteRequest{Path: path.String(), Inode: file.Inode, Edits: []dfs.Edit{edit}}
			return resultOf(c.names.Call(ctx, protocol.WriteFile, leader.Request{Body: request}))
		}
	}
	_, err := c.Splice(ctx, name, edit.Offset, length, strings.NewReader(""))
	return err
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}

// Part is a piece of a file to be composed: new Data, or a range of a File that is open.
type Part struct {
	Data           io.Reader
	File           *File
	Offset, Length int64

	// NewChunk has the part begin a chunk, so that other files can share what is before it or from it on.
	NewChunk bool
}

// Compose is Upload for a file that is made of parts. Whole chunks of other files are shared, and
// only the rest moves. Size and Journal of the options are not used. Errors: ErrConflict when
// one of those files has changed since it was opened.
func (c *Client) Compose(ctx context.Context, name string, parts []Part, options UploadOptions) (UploadResult, error) {
	options.Late, options.Size = true, 0 // Late: the commit resolves the path
	path, err := dfs.ParsePath(name)
	largest := int64(0) // chunk size among the parts' files; the default for the new file
	for i, p := range parts {
		if (p.Data == nil) == (p.File == nil) || p.File != nil && (p.Offset < 0 || p.Length < 0 || p.Length > p.File.Size()-p.Offset) {
			err = dfs.Errorf(dfs.Invalid, "part %d must be either data or a range within a file", i)
		} else if p.File != nil {
			largest = max(largest, p.File.v.File.ChunkSize)
		}
	}
	options.ChunkSize = cmp.Or(options.ChunkSize, largest)
	prepared := options.inside()
	if err := cmp.Or(err, prepared.Prepare(c.ChunkSize())); err != nil {
		return UploadResult{}, resultOf(err)
	}
	u, err := c.uploads.Begin(ctx, path, prepared)
	if err != nil {
		return UploadResult{}, resultOf(err)
	}
	result, err := u.RunWith(ctx, func(ctx context.Context) ([]protocol.CommittedChunk, error) {
		w := composer{u: u, beforeSending: options.BeforeSending, sent: []protocol.CommittedChunk{}, shared: make(map[dfs.ChunkID]bool)}
		for _, p := range parts {
			if err := w.add(ctx, p); err != nil {
				return nil, err
			}
		}
		err := w.flush(ctx)
		return w.sent, err
	})
	return UploadResult(result), resultOf(err)
}

// composer builds the chunk list of a file from its parts. It adopts (shares) whole chunks of existing files where
// it can, and uploads all other bytes as new chunks.
type composer struct {
	u       *upload.Upload
	pending []io.Reader               // bytes that come next and have to be sent
	sent    []protocol.CommittedChunk // the new chunks that were uploaded
	shared  map[dfs.ChunkID]bool      // chunks adopted so far; a file can have each chunk only once

	beforeSending func() error // UploadOptions.BeforeSending; nil once it was called
}

// add appends one part. A chunk of part.File is adopted if the part covers all of it, its file may share chunks,
// and it has not been adopted before. All other bytes are queued for flush.
func (w *composer) add(ctx context.Context, part Part) error {
	if part.NewChunk {
		if err := w.flush(ctx); err != nil {
			return err
		}
	}
	if part.File == nil {
		w.pending = append(w.pending, part.Data)
		return nil
	}
	v, offset := part.File.v, part.Offset
	if !download.Covers(&v.File, offset, offset+part.Length) {
		return dfs.Errorf(dfs.Invalid, "%s was not opened for its bytes %d to %d", v.Path, offset, offset+part.Length)
	}
	suits := w.u.Suits(&v.File)                       // the new file may share chunks of this one
	first, _ := slices.BinarySearch(v.Ends, offset+1) // the index of the chunk that holds offset
	if suits && v.File.Window != nil {                // only a part of the layout was fetched, so add the chunks before it
		first += *v.File.Window.FirstChunk
	}
	follows := false // the chunk before was adopted
	for i, p := range v.Ranges(offset, offset+part.Length) {
		adopts := suits && p.To-p.From == p.Size && !w.shared[p.ID]
		switch {
		case !adopts: // its bytes are uploaded anew
			w.pending = append(w.pending, io.NewSectionReader(part.File, offset, p.To-p.From))
		case follows: // extend the run of adopted chunks
			w.u.AdoptNext()
		default: // begin a run of adopted chunks, behind the pending bytes
			if err := w.flush(ctx); err != nil {
				return err
			}
			w.u.Adopt(protocol.Adoption{Before: len(w.sent), Path: v.Path.String(), Inode: v.File.Inode, Version: v.File.Version, From: first + i, Count: 1})
		}
		offset, follows, w.shared[p.ID] = offset+p.To-p.From, adopts, adopts || w.shared[p.ID]
	}
	return nil
}

// flush uploads the pending bytes as new chunks.
func (w *composer) flush(ctx context.Context) error {
	if len(w.pending) == 0 {
		return nil
	}
	if before := w.beforeSending; before != nil {
		w.beforeSending = nil
		if err := before(); err != nil {
			return err
		}
	}
	chunks, err := w.u.Cut(ctx, io.MultiReader(w.pending...))
	w.sent, w.pending = append(w.sent, chunks...), nil
	return err
}
