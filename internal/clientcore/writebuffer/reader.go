package writebuffer

import (
	"context"
	"errors"
	"io"
	"sync"

	"github.com/dfs-go/dfs-go/internal/clientcore/download"
	"github.com/dfs-go/dfs-go/internal/clientcore/waiting"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// A read has two steps. Buffer.plan copies the local changes under the lock, and carryOut fetches the rest without
// it. If the layout is missing or outdated, the read fetches the layout and begins again. A sequential read goes
// through the Reader's cursor, which reads ahead; any other read fetches just its range.

const (
	maxRereads     = 8       // how often a read begins again because the file has changed under it
	maxAheadWindow = 1 << 12 // extents that are requested at once for reads that follow each other
	usualExtent    = 4 << 10 // bytes, for a guess at how many extents a short range has
)

// ErrUseOwner says that a Reader cannot serve a read. Buffer.ReadAt can, or has the reason why not.
var ErrUseOwner = errors.New("the range must be read through the write buffer itself")

// Reader reads a buffer from any number of goroutines, also while another one changes or commits
// it. A read sees all changes that have returned before it began, and of the committed file one
// version. It waits for no other read and for no commit. Each Reader reads ahead by itself.
type Reader struct {
	b     *Buffer
	owner bool            // it is the buffer's own, so it may change the buffer
	ctx   context.Context // ends with Close
	end   context.CancelFunc

	mu       sync.Mutex // never held during a request
	closed   bool
	active   int            // reads under way
	running  sync.WaitGroup // likewise
	readTo   int64          // where the read that began last ends
	cursorAt int64          // where the cursor goes on, or -1
	busy     bool           // a read uses the cursor
	reading  bool           // it holds a slot of Scratch.reads, which allows read-ahead
	idle     bool           // the cursor was not used since Rest
	limit    int            // extents that were requested last
	limitFor uint64         // the version then

	lending    sync.Mutex       // held by the read that is busy, and then until lent bytes are returned; guards what follows
	cursor     *download.Cursor // nil unless it reads ahead
	stopCursor context.CancelFunc
}

// NewReader returns a reader of the buffer. Only the owner may call it. It ends with its own Close, or with that of the buffer.
func (b *Buffer) NewReader() *Reader {
	r := &Reader{b: b, cursorAt: -1}
	r.ctx, r.end = context.WithCancel(b.ctx)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.readers[r] = struct{}{}
	return r
}

// Close ends the reads under way with ErrUseOwner, and waits for them and for Return.
func (r *Reader) Close() {
	r.mu.Lock()
	r.closed = true
	r.mu.Unlock()
	r.end()
	r.running.Wait()
	r.mu.Lock()
	r.lending.Lock()
	r.dropCursor()
	r.lending.Unlock()
	r.mu.Unlock()
	r.b.mu.Lock()
	defer r.b.mu.Unlock()
	delete(r.b.readers, r)
}

// rest drops what was read ahead, unless it was used since the last call.
func (r *Reader) rest() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.idle && !r.busy && r.lending.TryLock() {
		r.dropCursor()
		r.lending.Unlock()
	}
	r.idle = true
}

// dropCursor needs mu and lending.
func (r *Reader) dropCursor() {
	if r.cursor != nil {
		r.stopCursor()
		r.cursor.Stop()
	}
	r.cursor, r.cursorAt = nil, -1
	r.b.scratch.reads.LetGo(&r.reading)
}

// readRequest is one call of a Reader.
type readRequest struct {
	*Reader
	call       context.Context // ends with the caller's context and with the reader's
	endCall    func()
	from, to   int64
	sequential bool // it begins where the last read has ended
	ahead      bool // it has the cursor
}

// begin returns nil if the reader is closed. Otherwise the caller must call finish.
func (r *Reader) begin(ctx context.Context, from, to int64) *readRequest {
	r.mu.Lock()
	if r.closed {
		r.mu.Unlock()
		return nil
	}
	// A program that has several reads under way does its own read-ahead.
	sequential := from == r.cursorAt || from == r.readTo && r.active == 0
	read := &readRequest{Reader: r, from: from, to: to, sequential: sequential}
	if read.ahead = sequential && !r.busy && r.b.scratch.reads.Hold(&r.reading); read.ahead {
		r.busy, r.idle = true, false
	}
	r.readTo = to
	r.active++
	r.running.Add(1)
	r.mu.Unlock()

	call, cancel := context.WithCancel(r.ctx)
	stop := context.AfterFunc(ctx, cancel)
	read.call, read.endCall = call, func() {
		stop()
		cancel()
	}
	if read.ahead {
		r.lending.Lock()
	}
	return read
}

// finish ends the read, and converts err, which may be nil, into the caller's error. Next is the offset at which
// the cursor goes on. With keep, lending stays locked until Return.
func (r *readRequest) finish(next int64, keep bool, err error) error {
	interrupted := r.call.Err()
	r.endCall()
	defer r.running.Done()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.active--
	if r.ahead {
		r.busy, r.cursorAt = false, next
		if err != nil || r.cursor == nil {
			r.dropCursor()
		}
		if !keep {
			r.lending.Unlock()
		}
	}
	switch {
	case err == nil:
		return nil
	case r.closed || err == ErrUseOwner:
		return ErrUseOwner
	case interrupted != nil:
		return r.b.public(waiting.Interrupted(r.call, "the read was interrupted"))
	}
	return r.b.public(err)
}

// ReadAt is Buffer.ReadAt that gives up when ctx ends. It fails with ErrUseOwner if the buffer has failed
// or is closed, has yet to follow another writer, or must first commit or fetch back its own changes.
func (r *Reader) ReadAt(ctx context.Context, p []byte, offset int64) (int, error) {
	if offset < 0 {
		return 0, ErrUseOwner
	}
	read := r.begin(ctx, offset, offset+min(int64(len(p)), uncut-offset))
	if read == nil {
		return 0, ErrUseOwner
	}
	n, err := read.fill(p[:read.to-offset])
	if err = read.finish(offset+int64(n), false, err); err != nil {
		return 0, err
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// Lend is ReadAt without a copy, for reads that follow each other. It returns nil when the bytes are
// not at hand in one piece: use ReadAt then. Otherwise the caller must call Return soon.
func (r *Reader) Lend(ctx context.Context, offset int64, n int) ([]byte, error) {
	r.mu.Lock()
	sequential := offset == r.cursorAt && !r.busy
	r.mu.Unlock()
	if !sequential || offset < 0 || n <= 0 {
		return nil, nil
	}
	w, found := r.b.unchangedWindow(offset, offset+int64(n))
	if !found {
		return nil, nil
	}
	read := r.begin(ctx, offset, offset+int64(n))
	if read == nil {
		return nil, nil
	}
	var data []byte
	var err error
	if read.ahead {
		err = read.useCursor(w, offset, func() (err error) {
			data, err = r.cursor.Peek(n)
			return err
		})
	}
	if err != nil || data == nil {
		if err = read.finish(offset, false, err); err == ErrUseOwner || r.b.isGone(w.Version, err) {
			return nil, nil // ReadAt follows the file
		}
		return nil, err
	}
	return data, read.finish(offset+int64(n), true, nil)
}

// Return ends the use of the bytes that Lend has returned.
func (r *Reader) Return() { r.lending.Unlock() }

// fill returns how many bytes the buffer has for p.
func (r *readRequest) fill(p []byte) (int, error) {
	var fetched *download.Version
	// A download gets the whole layout as it begins, so that it survives a rename or a replacement of the file.
	if r.sequential && r.to > glance && r.b.lacksLayoutFrom(r.from) {
		var err error
		if fetched, err = r.fetchWindow(r.call, r.from, r.to, true); err != nil {
			return 0, err
		}
	}
	for range 2 * maxRereads { // each may take a round to fetch the layout, and one to read
		plan, err := r.b.plan(p, r.from, fetched, r.owner)
		if fetched = nil; err != nil {
			return 0, err
		}
		if plan.unknown {
			inOrder := r.ahead || r.sequential && !r.b.shared
			if fetched, err = r.fetchWindow(r.call, r.from, r.to, inOrder); err != nil {
				return 0, err
			}
			continue
		}
		if failed, err := r.carryOut(plan, p); !r.b.isGone(failed, err) {
			return plan.length, err
		}
	}
	if !r.owner {
		return 0, ErrUseOwner
	}
	return 0, dfs.Errorf(dfs.Unavailable, "the chunks of %s that were to be read are gone again and again; try again", r.b.path)
}

// carryOut fetches what a plan has left open. If the read of a Version fails, it returns that Version with the
// error.
func (r *readRequest) carryOut(plan readPlan, p []byte) (*download.Version, error) {
	for _, c := range plan.sent { // only the owner has any
		for c.Offset < c.End {
			n, err := r.b.store.read(p[c.Offset-r.from:], c)
			if err != nil {
				return nil, err
			}
			c = c.From(c.Offset + int64(n))
		}
	}
	for _, s := range plan.stored {
		part := p[s.from-r.from : s.to-r.from]
		var err error
		if r.ahead {
			err = r.useCursor(s.window, s.from, func() error {
				_, err := io.ReadFull(r.cursor, part)
				return err
			})
		} else {
			err = s.window.Version.Fill(r.call, part, s.from)
		}
		if err != nil {
			return s.window.Version, err
		}
	}
	return nil, nil
}

// useCursor calls do with the cursor at an offset of a window. The cursor outlasts the call, unless that fails.
func (r *readRequest) useCursor(w download.Window, offset int64, do func() error) error {
	if r.cursor == nil {
		var ctx context.Context
		ctx, r.stopCursor = context.WithCancel(r.ctx)
		r.cursor = download.NewCursor(ctx, w.Version, w.To)
	}
	r.cursor.MoveTo(offset)
	r.cursor.Enter(w)
	stop := context.AfterFunc(r.call, r.stopCursor)
	err := do()
	if !stop() {
		return r.call.Err()
	}
	return err
}

// fetchWindow asks the NameNode where a range is. A reader that goes on in order asks for more each time.
func (r *Reader) fetchWindow(ctx context.Context, from, to int64, inOrder bool) (*download.Version, error) {
	b := r.b
	b.mu.Lock()
	partial := b.partial
	version, unknown := b.entry.Version, b.layout.NextKnown(to)-from
	b.mu.Unlock()
	if partial != nil {
		return b.layout.FetchMore(ctx, partial, from, to, inOrder)
	}
	if !b.shared {
		return b.layout.FetchWhole(ctx)
	}
	limit := int(min(download.WindowExtents, 2+unknown/usualExtent))
	if inOrder {
		r.mu.Lock()
		if r.limitFor != version { // a window of a file that keeps changing may be of little use
			r.limit = 0
		}
		limit = min(max(4*r.limit, download.WindowExtents), maxAheadWindow)
		r.limit, r.limitFor = limit, version
		r.mu.Unlock()
	}
	return b.layout.Fetch(ctx, from, to, limit)
}
