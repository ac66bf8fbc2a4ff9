//go:build linux

package mount

import (
	"context"
	"maps"
	"math"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dfs-go/dfs-go/mount/internal/openfile"
)

// The kernel copies a write into its cached pages, unlocks them, and only then sends WRITE. If the mount drops
// such a page in between, a read can refill it from a write buffer that lacks the write. The mount cannot see a write
// that is still in the kernel, so it cannot make that read wait. Instead it records the pages that were read after a
// drop, and a write drops those in its range again before it is acknowledged. The kernel sends one write of a
// file at a time, so each write starts a new record.

const (
	maxRefills = 1 << 16 // pages in the record of one file; beyond that, every page counts as refilled
	// heldPageWait bounds how long a write waits for the drop of its refilled pages, while no other request holds
	// them. The bound ends a rare deadlock: if the last page of a write was not cached, the kernel keeps that page
	// locked until the response, without telling the mount. Such a page is not stale, so the write can go on.
	heldPageWait = 250 * time.Millisecond
	refillPoll   = 5 * time.Millisecond
)

var pageSize = int64(os.Getpagesize())

// pageRange is the pages from first to last, inclusive.
type pageRange struct{ first, last int64 }

var allPages = pageRange{0, math.MaxInt64}

func pagesOf(offset int64, size int) pageRange {
	return pageRange{offset / pageSize, (offset + int64(size) - 1) / pageSize}
}

// refills records the pages of one file that were read after a drop. The zero value is empty. It does not need the
// file's lock.
type refills struct {
	mu       sync.Mutex
	drops    uint64              // how many drops of pages have begun
	dropping int                 // how many of them have not ended
	dropped  bool                // a drop has been under way since the last write
	pages    map[int64]uint64    // the refilled pages, each with the value that drops had at its read
	overflow bool                // there were more than maxRefills pages
	held     map[*pageRange]bool // the page ranges that the kernel holds for requests under way

	// The write or the hole that is under way, and not acknowledged yet.
	offset int64
	data   []byte // nil if no write is under way
	hole   *hole  // nil if no fallocate is under way
}

// hole is the range of bytes of a fallocate. Once made is set, the range is zeros in the write buffer.
type hole struct {
	from, to int64
	made     atomic.Bool
}

// drop calls notify, which must have the kernel drop the range of pages, and keeps the record in step with that drop.
func (r *refills) drop(pages pageRange, notify func()) {
	r.mu.Lock()
	r.drops++
	r.dropping++
	r.dropped = true
	number := r.drops
	r.mu.Unlock()

	notify()

	r.mu.Lock()
	defer r.mu.Unlock()
	r.dropping--
	// Forget the pages that were read before this drop began: it has removed them.
	maps.DeleteFunc(r.pages, func(page int64, readAfter uint64) bool {
		inRange := pages.first <= page && page <= pages.last
		return inRange && readAfter < number
	})
}

// record notes pages that are about to be filled, if a drop may have happened since the last write. With always, it
// notes them in any case; that is for pages that the kernel may have dropped by itself.
func (r *refills) record(pages pageRange, always bool) (recorded bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.dropped && !always {
		return false
	}
	if r.pages == nil {
		r.pages = make(map[int64]uint64)
	}
	if len(r.pages) >= maxRefills {
		r.overflow = true
	}
	for page := pages.first; page <= pages.last && !r.overflow; page++ {
		r.pages[page] = r.drops
	}
	return true
}

// hold notes that the kernel holds pages for a request, until done is called. A drop of those pages has to wait.
func (r *refills) hold(pages pageRange) (done func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.held == nil {
		r.held = make(map[*pageRange]bool)
	}
	r.held[&pages] = true
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.held, &pages)
	}
}

// isHeld tells whether the kernel holds one of the pages for a request.
func (r *refills) isHeld(pages pageRange) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for other := range r.held {
		if other.first <= pages.last && pages.first <= other.last {
			return true
		}
	}
	return false
}

// recordedIn returns the shortest range that covers all recorded pages within pages.
func (r *refills) recordedIn(pages pageRange) (refilled pageRange, found bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.overflow {
		return pages, true
	}
	for page := pages.first; page <= pages.last && len(r.pages) > 0; page++ {
		if _, recorded := r.pages[page]; !recorded {
			continue
		}
		if !found {
			refilled.first = page
			found = true
		}
		refilled.last = page
	}
	return refilled, found
}

// beginWrite notes the write that is under way, for overlay, until reset is called.
func (r *refills) beginWrite(offset int64, data []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.offset = offset
	r.data = data
}

// beginHole notes the hole that is under way, for overlay, until reset is called. The caller sets made once the write
// buffer has the hole.
func (r *refills) beginHole(offset, length int64) (made *atomic.Bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.hole = &hole{from: offset, to: offset + length}
	return &r.hole.made
}

// overlay applies the write or the hole that is under way to pages that the kernel writes back. Those pages may have
// been refilled without that change, and then dirtied through a mapping. They would otherwise undo the change.
func (r *refills) overlay(offset int64, pages []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	from := max(offset, r.offset)
	to := min(offset+int64(len(pages)), r.offset+int64(len(r.data)))
	if from < to {
		copy(pages[from-offset:to-offset], r.data[from-r.offset:])
	}
	if h := r.hole; h != nil && h.made.Load() {
		if from, to := max(offset, h.from), min(offset+int64(len(pages)), h.to); from < to {
			clear(pages[from-offset : to-offset])
		}
	}
}

// reset starts a new record. Call it only while serving a request during which the kernel begins no write of the file.
func (r *refills) reset() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.dropped = r.dropping > 0
	r.pages = nil
	r.overflow = false
	r.data, r.hole = nil, nil
}

// recordRefill records the pages that a read is about to fill. Call it before reading the write buffer, and call
// done after the read.
func (f *file) recordRefill(pages pageRange) (done func()) {
	if !f.AnyHandle(func(h *openfile.Handle) bool { return h.Writable }) { // no write can be under way
		return func() {}
	}
	// With a direct handle the kernel drops pages by itself: all of them at a mmap, and those of each direct write.
	kernelDrops := f.AnyHandle(func(h *openfile.Handle) bool { return h.Direct })
	if recorded := f.refills.record(pages, kernelDrops); !recorded {
		return func() {}
	}
	return f.refills.hold(pages)
}

// invalidate has the kernel write back and drop pages of a file, and tells whether the kernel knows the file.
// It waits for the requests that hold those pages.
func (fs *fileSystem) invalidate(f *file, pages pageRange) (known bool) {
	var length int64 // 0 is up to the end
	if pages != allPages {
		length = (pages.last - pages.first + 1) * pageSize
	}
	began := time.Now()
	f.refills.drop(pages, func() { known = fs.kernel.InodeNotify(f.Node.ID, pages.first*pageSize, length).Ok() })
	if known && pages == allPages {
		f.cleanAt.Store(&began)
	}
	return known
}

// dropRefills drops the pages of a write that were refilled before the write buffer had the write. It waits for the
// drop, within the bound of heldPageWait. The caller must not hold the file's lock.
func (fs *fileSystem) dropRefills(ctx context.Context, f *file, written pageRange) error {
	refilled, found := f.refills.recordedIn(written)
	if !found {
		return nil
	}
	dropped := make(chan struct{})
	fs.running.Go(func() {
		defer close(dropped)
		fs.invalidate(f, refilled)
	})
	poll := time.NewTicker(refillPoll)
	defer poll.Stop()
	// The time is counted in polls, so that a pause of the process does not use it up.
	for idle := time.Duration(0); found && idle < heldPageWait; idle += refillPoll {
		select {
		case <-dropped:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-poll.C:
		}
		if f.refills.isHeld(refilled) { // the drop waits for another request, and so is not deadlocked
			idle = 0
		}
		_, found = f.refills.recordedIn(refilled) // another drop may have removed the pages meanwhile
	}
	return nil
}

// dropFailed drops the pages of a write that has failed: Linux 7.3 keeps its bytes there. The caller must not hold
// the file's lock.
func (fs *fileSystem) dropFailed(f *file, offset int64, size int) {
	f.refills.beginWrite(0, nil) // no write is under way any more
	pages := pagesOf(offset, size)
	// Leave out a partly written last page beyond the end of the file. It was not cached, so the kernel keeps it locked
	// until the response, and does not take its content for valid.
	endsInsidePage := (offset+int64(size))%pageSize != 0
	if endsInsidePage && pages.last*pageSize >= fs.nodes.Info(f.Node).Size {
		pages.last--
	}
	if pages.last < pages.first {
		return
	}
	const always = true
	f.refills.record(pages, always) // so that dropRefills takes them for refilled
	ctx, cancel := context.WithTimeout(fs.ctx, slowRequest)
	defer cancel()
	_ = fs.dropRefills(ctx, f, pages) // after a timeout the drop goes on in the background
}
