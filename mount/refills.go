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
	// heldPageWait bounds how long a write waits for a drop that no other request is blocking. The drop may be
	// waiting for the write itself: the kernel keeps the last page of a write locked if it was not cached, and does
	// not say so. Such a page is not stale, so the write can go on. That is rare for a recorded page.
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

// refills is the record of one file. The zero value is empty. It does not need the file's lock.
type refills struct {
	mu       sync.Mutex
	drops    uint64              // how many drops of pages have begun
	dropping int                 // how many of them have not ended
	dropped  bool                // a drop has been under way since the last write
	pages    map[int64]uint64    // that were read since then, each with the value of drops at that time
	overflow bool                // there were more than maxRefills
	requests map[*pageRange]bool // the page ranges that the kernel holds for requests under way

	// The write that is not acknowledged yet; its data is nil if there is none.
	offset int64
	data   []byte
	hole   *hole // likewise; may be nil
}

// hole is a range of bytes that are zeros once it is made.
type hole struct {
	from, to int64
	made     atomic.Bool
}

// drop calls notify, which drops a range of pages.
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
		return readAfter < number && pages.first <= page && page <= pages.last
	})
}

// read records pages that are about to be filled, if a drop may have happened since the last write. unseenDrops says
// that pages may have been dropped without a call of drop, so that they are recorded in any case.
func (r *refills) read(pages pageRange, unseenDrops bool) (recorded bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.dropped && !unseenDrops {
		return false
	}
	if r.pages == nil {
		r.pages = make(map[int64]uint64)
	}
	r.overflow = r.overflow || len(r.pages) >= maxRefills
	for page := pages.first; page <= pages.last && !r.overflow; page++ {
		r.pages[page] = r.drops
	}
	return true
}

// request notes that a drop of some pages has to wait for a request, until done is called.
func (r *refills) request(pages pageRange) (done func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.requests == nil {
		r.requests = make(map[*pageRange]bool)
	}
	r.requests[&pages] = true
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.requests, &pages)
	}
}

// requested tells whether the kernel holds one of the pages for a request.
func (r *refills) requested(pages pageRange) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for held := range r.requests {
		if held.first <= pages.last && pages.first <= held.last {
			return true
		}
	}
	return false
}

// among returns the shortest range that covers all recorded pages within pages.
func (r *refills) among(pages pageRange) (refilled pageRange, found bool) {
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

// beginWrite notes a write until reset is called.
func (r *refills) beginWrite(offset int64, data []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.offset = offset
	r.data = data
}

// beginHole notes a hole until reset is called. The caller says when it is made.
func (r *refills) beginHole(offset, length int64) (made *atomic.Bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.hole = &hole{from: offset, to: offset + length}
	return &r.hole.made
}

// overlay copies the write or the hole that is under way into pages that the kernel writes back. They may have been
// refilled without it, and then dirtied through a mapping.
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

// reset starts a new record. It is for requests during which the kernel begins no write of the file.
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
	written := f.AnyHandle(func(h *openfile.Handle) bool { return h.Writable })
	// The kernel drops all pages by itself when a direct handle is mapped, and those of a direct write before it.
	if !written || !f.refills.read(pages, f.AnyHandle(func(h *openfile.Handle) bool { return h.Direct })) {
		return func() {}
	}
	return f.refills.request(pages)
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

// dropRefills drops the pages of a write that were refilled before the write buffer had it. The caller must not hold
// the file's lock.
func (fs *fileSystem) dropRefills(ctx context.Context, f *file, written pageRange) error {
	refilled, found := f.refills.among(written)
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
		if f.refills.requested(refilled) {
			idle = 0
		}
		_, found = f.refills.among(refilled) // another drop may have ended
	}
	return nil
}

// dropFailed drops the pages of a write that has failed: Linux 7.3 keeps its bytes there. The caller must not hold
// the file's lock.
func (fs *fileSystem) dropFailed(f *file, offset int64, size int) {
	f.refills.beginWrite(0, nil) // no write is under way any more
	pages := pagesOf(offset, size)
	// The kernel holds a last page that it has not cached, and takes nothing in it for valid.
	if (offset+int64(size))%pageSize != 0 && pages.last*pageSize >= fs.nodes.Info(f.Node).Size {
		pages.last--
	}
	if pages.last < pages.first {
		return
	}
	f.refills.read(pages, true)
	ctx, cancel := context.WithTimeout(fs.ctx, slowRequest)
	defer cancel()
	_ = fs.dropRefills(ctx, f, pages) // the drop goes on
}
