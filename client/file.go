package client

import (
	"context"
	"io"
	"io/fs"

	"github.com/dfs-go/dfs-go/internal/clientcore/download"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iolock"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// File is a file that is open for reading. It stays at the version that there was
// when it was opened, also when the file is replaced meanwhile. In a versioned
// bucket that lasts as long as the version; elsewhere, reading fails with ErrNotFound
// some minutes after the replacement. No byte is handed out that was not verified.
//
// Reads that follow each other are fetched ahead, several chunks at once; ReadAt
// fetches only what is wanted. Memory is bounded as in Download.
// ReadAt may be called at any time, also while others are reading.
type File struct {
	v      *download.Version // the chunks of the opened version, and where they lie
	ctx    context.Context   // of all reading; ends with Close
	cancel context.CancelFunc

	using  iolock.Mutex // held for reading while the file is read, for writing by Close; taken after mu
	closed bool         // guarded by using

	mu     iolock.Mutex     // held by Read, Seek and WriteTo; guards cursor
	cursor *download.Cursor // the position of Read, and what was fetched ahead of it
}

// Open opens a file for reading, which may go on until ctx ends. The caller must
// call Close. Errors are those of Download.
func (c *Client) Open(ctx context.Context, name string) (*File, error) {
	return c.OpenWith(ctx, name, OpenOptions{})
}

func newFile(ctx context.Context, v *download.Version) *File {
	f := &File{v: v}
	f.ctx, f.cancel = context.WithCancel(ctx)
	f.cursor = download.NewCursor(f.ctx, v, v.File.Size)
	return f
}

// Size returns how many bytes the file has.
func (f *File) Size() int64 { return f.v.File.Size }

// Stat implements fs.File. Its Sys is an Entry.
func (f *File) Stat() (fs.FileInfo, error) { return f.Entry().Info(), nil }

// Layout returns the chunks that the file consists of.
func (f *File) Layout() Layout { return layoutOf(f.v.File) }

// Range is Length bytes of a file, from Offset on.
type Range struct{ Offset, Length int64 }

// Data returns the ranges of the file that are not holes, in order.
func (f *File) Data() []Range { return dataOf(f.v) }

// dataOf returns the ranges of a version that are not holes. It merges adjacent ranges.
func dataOf(v *download.Version) (ranges []Range) {
	for offset := int64(0); offset < v.End(); {
		isData, end := v.RunAt(offset) // the bytes up to end are all data, or all a hole
		last := len(ranges) - 1
		adjoinsLast := last >= 0 && ranges[last].Offset+ranges[last].Length == offset
		if isData && adjoinsLast {
			ranges[last].Length += end - offset
		} else if isData {
			ranges = append(ranges, Range{offset, end - offset})
		}
		offset = end
	}
	return ranges
}

// Read implements io.Reader.
func (f *File) Read(p []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	n := 0
	err := f.use(func() (err error) {
		n, err = f.cursor.Read(p)
		return err
	})
	return n, err
}

// ReadAt implements io.ReaderAt.
func (f *File) ReadAt(p []byte, offset int64) (n int, err error) {
	if offset < 0 {
		return 0, resultOf(dfs.Errorf(dfs.Invalid, "%s has no byte %d", f.v.Path, offset))
	}
	err = f.use(func() error {
		s := f.v.Stream(f.ctx, offset, min(f.Size(), offset+int64(len(p))))
		defer s.Close()
		for n < len(p) {
			fetched, err := s.Next()
			if err != nil {
				return err
			}
			n += copy(p[n:], fetched.Data)
			s.Done(fetched)
		}
		return nil
	})
	return n, err
}

// WriteTo implements io.WriterTo: it writes what comes next, to the end, as
// Download does.
func (f *File) WriteTo(w io.Writer) (n int64, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	err = f.use(func() error {
		f.cursor.Stop() // ends the read-ahead
		offset := f.cursor.Offset()
		end := max(offset, f.Size()) // Seek may have moved the offset beyond the size
		err := f.v.Write(f.ctx, w, offset, end, func(written int64) { n += written })
		f.cursor.MoveTo(offset + n)
		return err
	})
	return n, err
}

// WriteRange writes length bytes from offset on to w. The parameter memory says about how many bytes it may buffer;
// with room for two chunks or more, it fetches ahead. Errors: those of Download, and ErrInvalid for a
// range that does not lie within the file.
func (f *File) WriteRange(w io.Writer, offset, length, memory int64) error {
	return f.use(func() (err error) {
		if offset < 0 || length < 0 || length > f.Size()-offset {
			return dfs.Errorf(dfs.Invalid, "%s has no %d bytes from byte %d on", f.v.Path, length, offset)
		}
		chunkSize := f.v.File.ChunkSize
		if chunkSize <= 0 {
			chunkSize = dfs.DefaultChunkSize
		}
		// Write the range in one step, buffering as many whole chunks as fit. If not even one chunk fits, write it
		// in steps that do fit, but of at least one block.
		bufferedChunks := int(memory / chunkSize)
		step := length
		if bufferedChunks < 1 {
			bufferedChunks = 1
			step = max(memory, dfs.BlockSize)
		}
		for end := offset + length; offset < end && err == nil; offset += step {
			err = f.v.WriteWithin(f.ctx, w, offset, min(end, offset+step), bufferedChunks)
		}
		return err
	})
}

// Entry returns what the namespace said of the file when it was opened.
func (f *File) Entry() Entry { return entryOfFile(f.v.File) }

// entryOfFile converts a file to an Entry, without the cost of converting its chunks.
func entryOfFile(file protocol.File) Entry {
	chunks := len(file.Chunks)
	file.Chunks = nil
	entry := layoutOf(file).Entry()
	entry.Chunks = chunks
	return entry
}

// Seek implements io.Seeker.
func (f *File) Seek(offset int64, whence int) (int64, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch whence {
	case io.SeekStart: // offset is absolute already
	case io.SeekCurrent:
		offset += f.cursor.Offset()
	case io.SeekEnd:
		offset += f.Size()
	default:
		return 0, resultOf(dfs.Errorf(dfs.Invalid, "%d is not a valid whence for Seek", whence))
	}
	if offset < 0 {
		return 0, resultOf(dfs.Errorf(dfs.Invalid, "%s has no byte %d", f.v.Path, offset))
	}
	err := f.use(func() error {
		f.cursor.MoveTo(offset)
		return nil
	})
	return f.cursor.Offset(), err
}

// Close ends all reading.
func (f *File) Close() error {
	f.cancel() // cancels running reads, so the locks below are soon free
	f.mu.Lock()
	defer f.mu.Unlock()
	f.using.Lock()
	defer f.using.Unlock()
	if f.closed {
		return resultOf(download.ClosedError(f.v.Path))
	}
	f.closed = true
	f.cursor.Stop()
	f.v.Close()
	return nil
}

// use runs read while it keeps the file from being closed, and converts the error for callers of this package. It
// fails if the file is closed already.
func (f *File) use(read func() error) error {
	f.using.RLock()
	defer f.using.RUnlock()
	if f.closed {
		return resultOf(download.ClosedError(f.v.Path))
	}
	err := read()
	if err == nil || err == io.EOF {
		return err
	}
	return resultOf(f.v.Interrupted(f.ctx, err))
}
