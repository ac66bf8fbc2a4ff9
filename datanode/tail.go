package datanode

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
)

// tail is the data of a chunk that is still being written, which a forwarder reads as it grows, like tail -f.
// Its final size is known. It may be read from the beginning several times, one reader after the other.
type tail struct {
	data   io.ReaderAt
	memory []byte // all of the data, when it lies in memory
	size   int64

	mu        sync.Mutex
	available int64         // bytes that can be read; guarded by mu
	changed   chan struct{} // closed when available grows; guarded by mu
}

func newTail(data io.ReaderAt, size int64) *tail {
	return &tail{data: data, size: size, changed: make(chan struct{})}
}

// wholeTail returns a tail whose data is complete and in memory.
func wholeTail(data []byte) *tail {
	size := int64(len(data))
	return &tail{data: bytes.NewReader(data), memory: data, size: size, available: size, changed: make(chan struct{})}
}

// follow returns a reader from the beginning. The guard ends the forwarded PUT after limit without progress.
func (t *tail) follow(ctx context.Context, guard *peer.StallGuard, limit time.Duration) *tailReader {
	return &tailReader{ctx: ctx, tail: t, guard: guard, limit: limit}
}

// grow makes n more bytes readable, and wakes the reader.
func (t *tail) grow(n int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.available += n
	close(t.changed)
	t.changed = make(chan struct{})
}

func (t *tail) state() (available int64, changed <-chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.available, t.changed
}

// tailReader is the body of a forwarded PUT, and ends with ctx. It tells guard of progress on each Read, and
// also while it waits for more data, so that a slow uploader does not make the next node seem stalled.
type tailReader struct {
	ctx    context.Context
	tail   *tail
	guard  *peer.StallGuard
	limit  time.Duration // of guard
	offset int64

	began  time.Time     // when the first byte was asked for
	waited time.Duration // spent in await, waiting for the upload
}

// checkPace returns an error if the next node reads slower than the minimum pace. The guard would not notice a node
// that reads only a trickle, yet that node would hold up all nodes before it. Time spent in await does not count
// against the next node, so checkPace may be called before or after await.
func (r *tailReader) checkPace() error {
	if r.began.IsZero() {
		r.began = time.Now()
	}
	p := paceOf(r.limit)
	if time.Since(r.began)-r.waited > p.allowed(r.offset) {
		return dfs.Errorf(dfs.Timeout, "the next node takes less than %d bytes a second", p.rate)
	}
	return nil
}

// Read implements io.Reader.
func (r *tailReader) Read(p []byte) (int, error) {
	r.guard.Moved()
	if r.offset == r.tail.size {
		return 0, io.EOF
	}
	if err := r.checkPace(); err != nil {
		return 0, err
	}
	available, err := r.await()
	if err != nil {
		return 0, err
	}
	n, err := r.tail.data.ReadAt(p[:min(int64(len(p)), available-r.offset)], r.offset)
	r.offset += int64(n)
	if errors.Is(err, io.EOF) && n > 0 {
		err = nil
	}
	return n, err
}

// WriteTo implements io.WriterTo, so that data in a file can go out by sendfile.
func (r *tailReader) WriteTo(w io.Writer) (written int64, _ error) {
	r.guard.Moved()
	for r.offset < r.tail.size {
		available, err := r.await()
		if err != nil {
			return written, err
		}
		if err := r.checkPace(); err != nil {
			return written, err
		}
		n, err := r.tail.send(w, r.offset, min(available-r.offset, transferBuffer))
		r.offset += n
		written += n
		r.guard.Moved()
		if err != nil {
			return written, err
		}
	}
	return written, nil
}

// send writes n bytes from offset to w, in the cheapest way that the kind of data allows.
func (t *tail) send(w io.Writer, offset, n int64) (int64, error) {
	if t.memory != nil {
		written, err := w.Write(t.memory[offset : offset+n])
		return int64(written), err
	}
	file, ok := t.data.(*os.File)
	if !ok {
		return io.Copy(w, io.NewSectionReader(t.data, offset, n))
	}
	if _, err := file.Seek(offset, io.SeekStart); err != nil { // sendfile needs the file itself, not a SectionReader
		return 0, err
	}
	return io.CopyN(w, file, n)
}

// Close implements io.Closer. It does nothing, because the transfer owns the file and closes it.
func (r *tailReader) Close() error { return nil }

// await waits until there is data beyond r.offset, and returns how many bytes of the chunk are available in all.
func (r *tailReader) await() (available int64, err error) {
	defer func(began time.Time) { r.waited += time.Since(began) }(time.Now())
	for {
		available, changed := r.tail.state()
		if available > r.offset {
			return available, nil
		}
		select {
		case <-changed:
		case <-time.After(r.limit / 2): // tell the guard of progress well before its limit
		case <-r.ctx.Done():
			return 0, r.ctx.Err()
		}
		r.guard.Moved()
	}
}
