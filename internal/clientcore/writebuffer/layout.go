package writebuffer

import (
	"math"

	"github.com/dfs-go/dfs-go/internal/clientcore/download"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file is what a buffer knows of its committed file. The invariant: under Buffer.mu, each window of
// the layout has the bytes of entry.Version. So a window is added only if it is of that version, and
// whoever changes the version forgets, in the same critical section, all that may differ.

// maxKeptEdits is how many edits a commit may have for the layout to be kept around them. After more,
// fetching it again costs less than the commit did.
const maxKeptEdits = 256

// readPlan is what a read still has to fetch, as of one moment of the buffer. The bytes that were available locally
// are copied already.
type readPlan struct {
	length      int           // of the whole read, cut off at the end of the buffer
	needsLayout bool          // the layout lacks a window; the other fields are then invalid
	stored      []storedRange // to be read from the committed file
	sent        Changes       // to be fetched back from the chunks of the staging
}

// storedRange is a range of the committed file, and the window that says where it lies.
type storedRange struct {
	from, to int64
	window   download.Window
}

// plan begins a read under the lock: it copies the local bytes into p, and returns what is left to fetch. If a part
// of the layout was fetched for this read, the caller passes it as fetched. The flag owner says who reads.
func (b *Buffer) plan(p []byte, offset int64, fetched *download.Version, owner bool) (plan readPlan, _ error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.failure != nil {
		return plan, ErrUseOwner
	}
	if err := b.learn(fetched, owner); err != nil {
		return plan, err
	}
	if b.appending && offset+int64(len(p)) > b.entry.Size { // appends have no place yet
		return plan, ErrUseOwner
	}
	plan.length = int(max(0, min(int64(len(p)), b.Size()-offset)))
	end := offset + int64(plan.length)
	for at := offset; at < end && !plan.needsLayout; {
		next := b.changesBehind(at)
		if len(next) == 0 || next[0].Offset > at { // unchanged bytes, up to the next change
			to := end
			if len(next) > 0 {
				to = min(end, next[0].Offset)
			}
			b.planUnchanged(&plan, p[at-offset:to-offset], at)
			at = to
			continue
		}
		c := next[0].From(at)
		c.End = min(c.End, end)
		if !b.store.isLocal(c) {
			if !owner {
				return plan, ErrUseOwner
			}
			plan.sent = append(plan.sent, c)
			at = c.End
			continue
		}
		n, err := b.store.read(p[at-offset:], c)
		if err != nil {
			return plan, err
		}
		at += int64(n)
	}
	return plan, nil
}

// planUnchanged plans bytes that the store does not have: those of the committed file, and then zeros.
func (b *Buffer) planUnchanged(plan *readPlan, p []byte, from int64) {
	to := max(from, min(from+int64(len(p)), b.keptBytes())) // where the committed bytes end
	clear(p[to-from:])
	if from == to {
		return
	}
	windows := b.layout.Find(from, to)
	plan.needsLayout = windows == nil
	for _, w := range windows {
		plan.stored = append(plan.stored, storedRange{max(from, w.From), min(to, w.To), w})
	}
}

// learn adds a fetched version, which may be nil, to the layout. If another writer has committed it, only the owner
// of a shared buffer may switch to it. The caller holds mu.
func (b *Buffer) learn(v *download.Version, owner bool) error {
	switch {
	case v == nil:
		return nil
	case v.File.Content() == b.entry.Version: // the usual case
	case !owner && v.File.Content() < b.entry.Version: // the owner has committed since v was fetched
		return nil
	case !owner:
		return ErrUseOwner
	case !b.shared:
		return b.stale()
	default:
		b.layout.Clear()
		b.entry = committedOfFile(v.File)
		b.foreign = true
	}
	b.layout.Add(v)
	return nil
}

// dropIfGone drops v from the layout if err, the error of a read of v, says that the file has other chunks by now.
// It returns true if so; the read should then begin again.
func (b *Buffer) dropIfGone(v *download.Version, err error) bool {
	if v == nil || !b.shared || dfs.CodeOf(err) != dfs.NotFound {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.layout.Drop(v)
	return true
}

// unchangedWindow returns the window that has all of a range, if the buffer has not changed any of it.
func (b *Buffer) unchangedWindow(from, to int64) (download.Window, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.failure != nil || to > b.keptBytes() || b.changesBehind(from).Overlaps(from, to) {
		return download.Window{}, false
	}
	if windows := b.layout.Find(from, to); len(windows) == 1 {
		return windows[0], true
	}
	return download.Window{}, false
}

// knownWindow returns the window of an offset, if the layout has one.
func (b *Buffer) knownWindow(offset int64) (download.Window, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if windows := b.layout.Find(offset, offset+1); windows != nil {
		return windows[0], true
	}
	return download.Window{}, false
}

// lacksLayoutFrom tells whether a buffer that was begun with a part of the layout lacks any of it from an offset on.
func (b *Buffer) lacksLayoutFrom(offset int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.partial != nil && offset < b.entry.Size && b.layout.Find(offset, b.entry.Size) == nil
}

// windowAt returns the window of an offset, and fetches it if the layout lacks it. It returns the zero Window if the
// buffer keeps no committed byte at the offset. Only the owner may call it.
func (b *Buffer) windowAt(offset int64) (download.Window, error) {
	for offset < b.keptBytes() {
		if w, known := b.knownWindow(offset); known {
			return w, nil
		}
		fetched, err := b.own.fetchWindow(b.ctx, offset, offset+1, readsInOrder)
		if err != nil {
			return download.Window{}, err
		}
		b.mu.Lock()
		err = b.learn(fetched, b.own.owner)
		b.mu.Unlock()
		if err != nil {
			return download.Window{}, err
		}
	}
	return download.Window{}, nil
}

// forgetEdited removes from the layout the ranges that edits change. The caller holds mu.
func (b *Buffer) forgetEdited(edits []dfs.Edit) {
	if len(edits) > maxKeptEdits {
		b.layout.Clear()
		return
	}
	for _, e := range edits {
		switch e.Op {
		case dfs.OpPut, dfs.OpPunch, dfs.OpClone:
			b.layout.Forget(e.Offset, e.Offset+e.Length)
		case dfs.OpResize:
			b.layout.Forget(e.Offset, math.MaxInt64)
		case dfs.OpAppend, dfs.OpGrow: // no window reaches beyond the end
		default:
			b.layout.Clear()
		}
	}
}
