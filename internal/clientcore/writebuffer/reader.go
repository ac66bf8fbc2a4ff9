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

// A read has two steps. Buffer.plan copies the local changes under the lock, and fetchRest fetches the rest without
// it. If the layout is missing or outdated, the read fetches the layout and begins again. A sequential read goes
// through the Reader's cursor, which reads ahead; any other read fetches just its range.

const (
	maxRereads     = 8       // how often a read begins again because the file has changed under it
	maxAheadWindow = 1 << 12 // extents that are requested at once for reads that follow each other
	usualExtent    = 4 << 10 // bytes, for a guess at how many extents a short range has

	noCursor     = -1   // as Reader.cursorAt
	readsInOrder = true // as the argument inOrder of fetchWindow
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

	mu            sync.Mutex // never held during a request
	closed        bool
	active        int            // how many reads are under way
	running       sync.WaitGroup // lets Close wait for those reads
	readTo        int64          // where the read that began last ends
	cursorAt      int64          // the offset of the cursor's next byte, or noCursor
	cursorBusy    bool           // a read uses the cursor; begin sets it, and finish clears it
	hasSlot       bool           // the reader holds a slot of Scratch.reads, which allows read-ahead
	idle          bool           // the cursor was not used since Rest
	windowExtents int            // how many extents fetchWindow has last requested for reads in order
	windowVersion uint64         // the version of the file at that time

	// cursorMu guards the fields below. The read that uses the cursor holds it. After Lend it stays locked until
	// Return, because the lent bytes lie in the cursor's memory.
	cursorMu   sync.Mutex
	cursor     *download.Cursor // nil unless the reader reads ahead
	stopCursor context.CancelFunc
}

// NewReader returns a reader that lasts until it or the buffer is closed. Only the owner may call NewReader.
func (b *Buffer) NewReader() *Reader {
	r := &Reader{b: b, cursorAt: noCursor}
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
	r.cursorMu.Lock()
	r.dropCursor()
	r.cursorMu.Unlock()
	r.mu.Unlock()
	r.b.mu.Lock()
	defer r.b.mu.Unlock()
	delete(r.b.readers, r)
}

// rest drops what was read ahead, unless it was used since the last call.
func (r *Reader) rest() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.idle && !r.cursorBusy && r.cursorMu.TryLock() {
		r.dropCursor()
		r.cursorMu.Unlock()
	}
	r.idle = true
}

// dropCursor ends the read-ahead, and releases its slot. The caller holds mu and cursorMu.
func (r *Reader) dropCursor() {
	if r.cursor != nil {
		r.stopCursor()
		r.cursor.Stop()
	}
	r.cursor, r.cursorAt = nil, noCursor
	r.b.scratch.reads.LetGo(&r.hasSlot)
}

// readRequest is one call of a Reader.
type readRequest struct {
	*Reader
	call       context.Context // ends with the caller's context and with the reader's
	endCall    func()
	from, to   int64
	sequential bool // it begins where the last read has ended
	hasCursor  bool // it reads through the cursor, and holds cursorMu
}

// begin registers a read of a range. A sequential read gets the cursor if that is free and a slot for read-ahead is
// available. The result is nil if the reader is closed; otherwise the caller must call finish.
func (r *Reader) begin(ctx context.Context, from, to int64) *readRequest {
	r.mu.Lock()
	if r.closed {
		r.mu.Unlock()
		return nil
	}
	// A program that has several reads under way does its own read-ahead, so only a lone read starts the cursor.
	followsAlone := from == r.readTo && r.active == 0
	sequential := from == r.cursorAt || followsAlone
	read := &readRequest{Reader: r, from: from, to: to, sequential: sequential}
	if sequential && !r.cursorBusy && r.b.scratch.reads.Hold(&r.hasSlot) {
		read.hasCursor = true
		r.cursorBusy = true
		r.idle = false
	}
	r.readTo = to
	r.active++
	r.running.Add(1)
	r.mu.Unlock()

	call, cancel := context.WithCancel(r.ctx)
	stop := context.AfterFunc(ctx, cancel)
	read.call = call
	read.endCall = func() {
		stop()
		cancel()
	}
	if read.hasCursor {
		r.cursorMu.Lock()
	}
	return read
}

// The values of the parameter keepLock of finish.
const (
	unlockNow      = false
	unlockInReturn = true // bytes are lent, so cursorMu stays locked until Return
)

// finish ends the read, and converts err, which may be nil, into the caller's error. If the read has the cursor,
// next is the offset of the cursor's next byte.
func (r *readRequest) finish(next int64, keepLock bool, err error) error {
	interrupted := r.call.Err()
	r.endCall()
	defer r.running.Done()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.active--
	if r.hasCursor {
		r.cursorBusy = false
		r.cursorAt = next
		if err != nil || r.cursor == nil {
			r.dropCursor()
		}
		if !keepLock {
			r.cursorMu.Unlock()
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
	read := r.begin(ctx, offset, endOfRead(offset, p))
	if read == nil {
		return 0, ErrUseOwner
	}
	n, err := read.fill(p[:read.to-offset])
	if err = read.finish(offset+int64(n), unlockNow, err); err != nil {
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
	sequential := offset == r.cursorAt && !r.cursorBusy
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
	if read.hasCursor {
		err = read.useCursor(w, offset, func() (err error) {
			data, err = r.cursor.Peek(n)
			return err
		})
	}
	if err != nil || data == nil {
		err = read.finish(offset, unlockNow, err)
		if err == ErrUseOwner || r.b.dropIfGone(w.Version, err) {
			return nil, nil // the caller falls back to ReadAt, which handles both cases
		}
		return nil, err
	}
	return data, read.finish(offset+int64(n), unlockInReturn, nil)
}

// Return ends the use of the bytes that Lend has returned.
func (r *Reader) Return() { r.cursorMu.Unlock() }

// fill reads into p, and returns how many bytes the buffer had for it.
func (r *readRequest) fill(p []byte) (int, error) {
	var fetched *download.Version // for the next plan
	// A download gets the whole layout as it begins, so that it survives a rename or a replacement of the file.
	isDownload := r.sequential && r.to > maxHeadRead
	if isDownload && r.b.lacksLayoutFrom(r.from) {
		var err error
		if fetched, err = r.fetchWindow(r.call, r.from, r.to, readsInOrder); err != nil {
			return 0, err
		}
	}
	for range 2 * maxRereads { // each may take a round to fetch the layout, and one to read
		plan, err := r.b.plan(p, r.from, fetched, r.owner)
		if err != nil {
			return 0, err
		}
		fetched = nil
		if plan.needsLayout {
			// Only the cursor's read counts as in order for a shared buffer, and any sequential read for others.
			inOrder := r.hasCursor || (r.sequential && !r.b.shared)
			if fetched, err = r.fetchWindow(r.call, r.from, r.to, inOrder); err != nil {
				return 0, err
			}
			continue
		}
		failed, err := r.fetchRest(plan, p)
		if r.b.dropIfGone(failed, err) {
			continue
		}
		return plan.length, err
	}
	if !r.owner {
		return 0, ErrUseOwner
	}
	return 0, dfs.Errorf(dfs.Unavailable, "the chunks of %s that were to be read are gone again and again; try again", r.b.path)
}

// fetchRest reads into p what the plan has left to fetch. If the read of a Version fails, it returns that Version
// with the error.
func (r *readRequest) fetchRest(plan readPlan, p []byte) (*download.Version, error) {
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
		if r.hasCursor {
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

// useCursor moves the cursor, which it creates if necessary, to an offset of a window, and calls do. The cursor lives
// on for later reads, so the end of this read's context stops it only while do runs.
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
	if !stop() { // the read was interrupted, and the cursor is stopped
		return r.call.Err()
	}
	return err
}

// fetchWindow asks the NameNode for a part of the layout that covers a range. With inOrder it expects the following
// bytes to be read next, and asks for more.
func (r *Reader) fetchWindow(ctx context.Context, from, to int64, inOrder bool) (*download.Version, error) {
	b := r.b
	b.mu.Lock()
	partial := b.partial
	version := b.entry.Version
	gap := b.layout.NextKnown(to) - from // bytes up to the next window that the layout has
	b.mu.Unlock()
	if partial != nil {
		return b.layout.FetchMore(ctx, partial, from, to, inOrder)
	}
	if !b.shared {
		return b.layout.FetchWhole(ctx)
	}
	limit := int(min(download.WindowExtents, 2+gap/usualExtent)) // extents to request
	if inOrder {
		// Request four times as many as last time. Start small again if the file has changed, because a large
		// window of a file that keeps changing is of little use.
		r.mu.Lock()
		if r.windowVersion != version {
			r.windowExtents = 0
		}
		limit = min(max(4*r.windowExtents, download.WindowExtents), maxAheadWindow)
		r.windowExtents, r.windowVersion = limit, version
		r.mu.Unlock()
	}
	return b.layout.Fetch(ctx, from, to, limit)
}
