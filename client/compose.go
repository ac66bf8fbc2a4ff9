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
		options.replaceContentOf(entry) // keep the file's inode, chunk size and replication
	case CodeOf(err) != ErrNotFound:
		return UploadResult{}, err
	}
	options.appends = true
	return c.Upload(ctx, name, r, options)
}

// Splice replaces length bytes of a file, from offset on, with the content of r. The length ToTheEnd replaces all
// that follows offset. A gap behind the end is filled with zeros. The file keeps its identity and attributes. Only the
// chunks at the cuts are written anew, except that a file with extents is rewritten whole. Errors: ErrConflict when
// somebody changes the file meanwhile.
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
	tail := f.Size() - head - length
	if length != ToTheEnd && tail > 0 {
		parts = append(parts, Part{File: f, Offset: head + length, Length: tail})
	}
	entry := f.Layout().Entry()
	options := UploadOptions{If: Condition{Version: entry.Version}}
	options.replaceContentOf(entry)
	return c.Compose(ctx, entry.Path, parts, options)
}

// Truncate cuts a file off, or lengthens it with zeros, which are a hole.
func (c *Client) Truncate(ctx context.Context, name string, size int64) error {
	return c.resize(ctx, name, dfs.Edit{Op: dfs.OpResize, Offset: size}, ToTheEnd)
}

// Grow is Truncate that never cuts anything off.
func (c *Client) Grow(ctx context.Context, name string, size int64) error {
	const cutNothing = 0
	return c.resize(ctx, name, dfs.Edit{Op: dfs.OpGrow, Offset: size}, cutNothing)
}

// resize changes the size of a file to edit.Offset. It sends the edit to the NameNode if the file grows, or already
// has extents. Otherwise it has Splice remove cutLength bytes behind the new size, so that a file of whole chunks does
// not turn into one with extents. Splice also reports a negative size or a missing file.
func (c *Client) resize(ctx context.Context, name string, edit dfs.Edit, cutLength int64) error {
	size := edit.Offset
	if size >= 0 {
		path, file, err := c.names.Find(ctx, name)
		needsExtents := file.Window != nil || size > file.Size
		if err == nil && needsExtents {
			request := protocol.WriteRequest{Path: path.String(), Inode: file.Inode, Edits: []dfs.Edit{edit}}
			return resultOf(c.names.Call(ctx, protocol.WriteFile, leader.Request{Body: request}))
		}
	}
	_, err := c.Splice(ctx, name, size, cutLength, strings.NewReader(""))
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

	// NewChunk puts a chunk boundary before the part, so that other files can share the chunks on either side.
	NewChunk bool
}

// valid tells whether the part is either data, or a range that lies within its file.
func (p Part) valid() bool {
	if p.File == nil {
		return p.Data != nil
	}
	withinFile := p.Offset >= 0 && p.Length >= 0 && p.Length <= p.File.Size()-p.Offset
	return p.Data == nil && withinFile
}

// Compose is Upload for a file that is made of parts. Whole chunks of other files are shared, and
// only the rest moves. Size and Journal of the options are not used. Errors: ErrConflict when
// one of those files has changed since it was opened.
func (c *Client) Compose(ctx context.Context, name string, parts []Part, options UploadOptions) (UploadResult, error) {
	options.Late = true // the commit resolves the path
	options.Size = 0
	path, invalid := dfs.ParsePath(name)
	var largestChunkSize int64 // among the files of the parts; it is the default for the new file
	for i, p := range parts {
		if !p.valid() {
			invalid = dfs.Errorf(dfs.Invalid, "part %d must be either data or a range within a file", i)
		} else if p.File != nil {
			largestChunkSize = max(largestChunkSize, p.File.v.File.ChunkSize)
		}
	}
	options.ChunkSize = cmp.Or(options.ChunkSize, largestChunkSize)
	prepared := options.toInternal()
	badOptions := prepared.Prepare(c.ChunkSize())
	if err := cmp.Or(invalid, badOptions); err != nil {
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
	mayShare := w.u.Suits(&v.File)
	// firstChunk is the index, in the whole source file, of the chunk that holds offset. If only a window of the
	// file's layout was fetched, v.Ends begins at that window.
	firstChunk, _ := slices.BinarySearch(v.Ends, offset+1)
	if mayShare && v.File.Window != nil {
		firstChunk += *v.File.Window.FirstChunk
	}
	previousAdopted := false
	for i, piece := range v.Ranges(offset, offset+part.Length) { // one piece for each chunk
		length := piece.To - piece.From
		wholeChunk := length == piece.Size
		adopt := mayShare && wholeChunk && !w.shared[piece.ID]
		switch {
		case !adopt: // its bytes are uploaded anew
			w.pending = append(w.pending, io.NewSectionReader(part.File, offset, length))
		case previousAdopted: // extend the run of adopted chunks
			w.u.AdoptNext()
		default: // begin a run of adopted chunks, behind the pending bytes
			if err := w.flush(ctx); err != nil {
				return err
			}
			w.u.Adopt(protocol.Adoption{
				Path: v.Path.String(), Inode: v.File.Inode, Version: v.File.Version, From: firstChunk + i, Count: 1,
				Before: len(w.sent), // the run goes before the next chunk that is uploaded
			})
		}
		if adopt {
			w.shared[piece.ID] = true
		}
		previousAdopted = adopt
		offset += length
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
	w.sent = append(w.sent, chunks...)
	w.pending = nil
	return err
}
