package chunkfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Writer writes the file of one chunk. Nothing is seen of it before Publish. Each Writer
// must end with Publish or Abort. It is not for concurrent use.
type Writer struct {
	files *Files
	id    dfs.ChunkID
	size  int64
	path  string   // of the temporary file; "" when there is none any more
	file  *os.File // nil when closed

	written int64          // bytes of data so far
	crc     dfs.Checksum   // of the blocks that are complete
	block   dfs.Checksum   // of the block being filled
	blocks  []dfs.Checksum // of each complete block
	ended   bool           // it no longer counts as load on the disk; see leave
	lost    bool           // a disk task hangs; that task now owns all other fields, and cleans up
}

// Create begins the file of a chunk with so many bytes, and takes its space. It fails
// with NoSpace when that is not there, Internal when the disk fails, and Unavailable
// when it does not answer.
func (c *Files) Create(id dfs.ChunkID, size int64) (*Writer, error) {
	return c.create(id, size, c.disk.CreateSized)
}

// CreateInReserve is Create that may take a part of the disk's reserve.
func (c *Files) CreateInReserve(id dfs.ChunkID, size int64) (*Writer, error) {
	return c.create(id, size, c.disk.CreateInReserve)
}

type allocator func(id dfs.ChunkID, path string, size int64) (*os.File, error)

func (c *Files) create(id dfs.ChunkID, size int64, allocate allocator) (*Writer, error) {
	w := &Writer{
		files:  c,
		id:     id,
		size:   size,
		path:   filepath.Join(c.TempDir(), fmt.Sprintf("%s-%d", id, c.named.Add(1))),
		blocks: make([]dfs.Checksum, 0, blockCount(size)),
	}
	c.disk.Expect(SizeOf(size))
	if err := w.attempt("begin a chunk", func() error { return w.create(allocate) }); err != nil {
		w.Abort()
		return nil, err
	}
	return w, nil
}

// attempt runs one step of writing as a disk task. If the disk does not respond, it sets lost, and no other
// field of the Writer may be touched afterwards.
func (w *Writer) attempt(what string, step func() error) error {
	if w.lost {
		return disk.Unanswered(w.id)
	}
	err := w.files.disk.NewTask(what).Run(disk.WriteTimeout, func(*disk.Task) error { return step() }, w.abort)
	if errors.As(err, new(*disk.NoResponse)) {
		w.lost = true
		return disk.Unanswered(w.id)
	}
	return err
}

func (w *Writer) create(allocate allocator) (err error) {
	w.file, err = allocate(w.id, w.path, SizeOf(w.size))
	if fault, ok := errors.AsType[*disk.Fault](err); ok {
		return w.failed(fault)
	}
	return err
}

// failed turns a fault of the disk into an error for the sender.
func (w *Writer) failed(fault *disk.Fault) error {
	w.files.disk.Blame(fault)
	return fault.ForChunk(w.id)
}

// Info describes the chunk, once all of it is written.
func (w *Writer) Info() Info { return Info{ID: w.id, Size: w.size, CRC32C: w.crc} }

// Write appends data. It fails with Invalid for bytes beyond the announced
// size, and NoSpace, Internal and Unavailable; after these only Abort is of use.
// After Unavailable the disk may go on with p for as long as it hangs: then p
// is not to be used again.
func (w *Writer) Write(p []byte) (int, error) {
	if w.lost {
		return 0, disk.Unanswered(w.id)
	}
	if int64(len(p)) > w.size-w.written {
		return 0, dfs.Errorf(dfs.Invalid, "chunk %s has more than the announced %d bytes", w.id, w.size)
	}
	if w.file == nil {
		return 0, w.over()
	}
	file := w.file
	err := w.attempt("write", func() error {
		if err := w.files.disk.Write(file, p); err != nil {
			return w.failed(&disk.Fault{What: "write", Err: err})
		}
		return nil
	})
	if err != nil {
		w.Abort()
		return 0, err
	}
	// Update the checksums, block by block.
	for rest := p; len(rest) > 0; {
		n := min(int64(len(rest)), dfs.BlockSize-w.written%dfs.BlockSize)
		w.block = w.block.Update(rest[:n])
		w.written += n
		rest = rest[n:]
		if w.written%dfs.BlockSize == 0 || w.written == w.size {
			w.crc = dfs.Combine(w.crc, w.block, w.written-int64(len(w.blocks))*dfs.BlockSize)
			w.blocks = append(w.blocks, w.block)
			w.block = 0
		}
	}
	return len(p), nil
}

// over returns the error for a Writer that was published or aborted.
func (w *Writer) over() error {
	return dfs.Errorf(dfs.Internal, "chunk %s is not being written any more", w.id)
}

// OpenData opens the file for reading while it is being written. What Write
// has accepted can be read; it stays readable after Publish and Abort.
func (w *Writer) OpenData() (*os.File, error) {
	var f *os.File
	path := w.path
	err := w.files.disk.NewTask("open").Run(disk.WriteTimeout, func(*disk.Task) (err error) {
		f, err = w.files.disk.Open(path)
		return err
	}, func() {
		if f != nil {
			_ = f.Close() // only read from
		}
	})
	if errors.As(err, new(*disk.NoResponse)) {
		return nil, disk.Unanswered(w.id)
	}
	if err != nil {
		return nil, w.failed(&disk.Fault{What: "open", Err: err})
	}
	return f, nil
}

// Abort gives the chunk up. After Publish it does nothing.
func (w *Writer) Abort() {
	if w.lost {
		return
	}
	if w.file == nil && w.path == "" {
		w.leave()
		return
	}
	err := w.attempt("remove a temporary file", func() error { w.abort(); return nil })
	if err == nil || w.lost {
		return
	}
	w.leave() // the store is closed; tmp is emptied at the next start
	if w.file != nil {
		_ = w.file.Close()
		w.file = nil
	}
}

// leave stops counting this write as load on the disk, once.
func (w *Writer) leave() {
	if !w.ended {
		w.ended = true
		w.files.disk.Expect(-SizeOf(w.size))
	}
}

func (w *Writer) abort() {
	w.leave()
	if w.file != nil {
		_ = w.file.Close() // the file goes away
		w.file = nil
	}
	if w.path == "" {
		return
	}
	if err := w.files.disk.Remove(w.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		w.files.disk.Log.Warn("a temporary file stays until the next start", "path", w.path, "error", err)
	}
	w.path = ""
}

// Complete tells whether the chunk can be published: nil, or an Invalid error when there
// is less of it than was announced, or its checksum is not want.
func (w *Writer) Complete(want dfs.Checksum) error {
	switch {
	case w.lost:
		return disk.Unanswered(w.id)
	case w.written != w.size:
		return dfs.Errorf(dfs.Invalid, "chunk %s ended after %d of %d bytes", w.id, w.written, w.size)
	case w.crc != want:
		return w.Info().WrongChecksum(want)
	case w.file == nil:
		return w.over()
	}
	return nil
}

// WrongChecksum says that the data of a chunk is not what was announced.
func (i Info) WrongChecksum(want dfs.Checksum) error {
	return dfs.Errorf(dfs.Invalid, "the CRC-32C of chunk %s is %s, not the announced %s: it was damaged on the way; send it again", i.ID, i.CRC32C, want)
}

// Publish makes the chunk durable under its name, and then calls hold, which makes it visible. It calls release
// at least once when the disk is done with the chunk, whatever the result. If Publish fails with Unavailable,
// that may happen after it has returned.
func (w *Writer) Publish(hold func() error, release func()) error {
	err := w.attempt("write a chunk", func() error {
		defer release()
		if err := w.publish(); err != nil {
			return err
		}
		return hold()
	})
	if !w.lost {
		release() // the disk may have been closed
	}
	return err
}

func (w *Writer) publish() error {
	c := w.files
	if err := c.disk.Failure(); err != nil {
		return err
	}
	if err := w.finishFile(); err != nil {
		return err
	}
	final := c.Path(w.id)
	if err := w.place(final); err != nil {
		return w.failed(&disk.Fault{What: "rename", Err: err})
	}
	w.path = ""
	shard := shardOf(w.id)
	err := c.shards[shard].do(func() error { return c.disk.SyncDir(c.shardDir(shard)) })
	if err != nil {
		err = w.failed(&disk.Fault{What: "fsync of a directory", Err: err, OfSync: true})
		if err := c.disk.Remove(final); err != nil {
			c.disk.Log.Warn("a chunk that was refused stays on the disk", "chunk", w.id, "error", err)
		}
		return err
	}
	c.disk.WentWell(SizeOf(w.size), true) // a disk that had refused such a write takes them again
	c.unlisted.Add(1)
	return nil
}

// place renames the file to its final name. A file that has that name already is not a held chunk, and goes
// into quarantine. A directory that somebody has removed is created again.
func (w *Writer) place(final string) error {
	c := w.files
	err := c.disk.Place(w.path, final)
	switch {
	case errors.Is(err, fs.ErrExist):
		c.disk.Log.Warn("an unexpected file is at the path of a new chunk and goes into quarantine", "path", final)
		if err := c.putAside(w.id, c.QuarantineDir(), c.quarantineName(w.id)); err != nil {
			return err
		}
	case disk.IsMissing(err):
		if err := c.disk.Remake(filepath.Dir(final), c.Dir()); err != nil {
			return err
		}
	default:
		return err
	}
	return c.disk.Place(w.path, final)
}

func (w *Writer) finishFile() error {
	f := Footer{Info: w.Info(), Blocks: w.blocks}
	if err := w.files.disk.Write(w.file, f.Encode()); err != nil {
		return w.failed(&disk.Fault{What: "write", Err: err})
	}
	if err := w.files.disk.SyncFile(w.file); err != nil {
		return w.failed(&disk.Fault{What: "fsync of a file", Err: err, OfSync: true})
	}
	err := w.file.Close()
	w.file = nil
	if err != nil {
		return w.failed(&disk.Fault{What: "close", Err: err, OfSync: true})
	}
	return nil
}
