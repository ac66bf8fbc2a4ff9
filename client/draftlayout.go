package client

import (
	"github.com/dfs-go/dfs-go/internal/clientcore/download"
	"github.com/dfs-go/dfs-go/internal/clientcore/spool"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/draftread"
)

// This file is what a draft knows of its committed file. The invariant: under Draft.mu, each window of
// the layout has the bytes of entry.Version. So a window is added only if it is of that version, and
// whoever changes the version forgets, in the same critical section, all that may differ.

// maxKeptEdits is how many edits a commit may have for the layout to be kept around them. After more,
// fetching it again costs less than the commit did.
const maxKeptEdits = 256

// readPlan is a read at one moment of the draft. What the buffer had at hand is copied already.
type readPlan struct {
	length  int
	unknown bool          // the layout lacks a window, and nothing else is valid
	stored  []storedRange // of the committed file
	sent    spool.Changes // that have to be fetched back from DataNodes
}

type storedRange struct {
	from, to int64
	window   download.Window
}

// plan begins a read. Fetched is a version that was fetched for it, or nil.
func (d *Draft) plan(p []byte, offset int64, fetched *download.Version, owner bool) (plan readPlan, _ error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.failure != nil {
		return plan, draftread.ErrUseDraft
	}
	if err := d.learn(fetched, owner); err != nil {
		return plan, err
	}
	if d.appending && offset+int64(len(p)) > d.entry.Size { // appends have no place yet
		return plan, draftread.ErrUseDraft
	}
	plan.length = int(max(0, min(int64(len(p)), d.Size()-offset)))
	for at, end := offset, offset+int64(plan.length); at < end && !plan.unknown; {
		next := d.changesBehind(at)
		if len(next) == 0 || next[0].Offset > at {
			to := end
			if len(next) > 0 {
				to = min(end, next[0].Offset)
			}
			d.planUnchanged(&plan, p[at-offset:to-offset], at)
			at = to
			continue
		}
		c := next[0].From(at)
		if c.End = min(c.End, end); !d.buffer.isLocal(c) {
			if !owner {
				return plan, draftread.ErrUseDraft
			}
			plan.sent, at = append(plan.sent, c), c.End
			continue
		}
		n, err := d.buffer.read(p[at-offset:], c)
		if err != nil {
			return plan, err
		}
		at += int64(n)
	}
	return plan, nil
}

// planUnchanged plans bytes that the buffer does not have: those of the committed file, and then zeros.
func (d *Draft) planUnchanged(plan *readPlan, p []byte, from int64) {
	to := max(from, min(from+int64(len(p)), d.kept()))
	if clear(p[to-from:]); from == to {
		return
	}
	windows := d.layout.Find(from, to)
	plan.unknown = windows == nil
	for _, w := range windows {
		plan.stored = append(plan.stored, storedRange{max(from, w.From), min(to, w.To), w})
	}
}

// learn takes in a version that was fetched, or nil. Only the owner can have the draft follow
// another writer. The caller holds mu.
func (d *Draft) learn(v *download.Version, owner bool) error {
	switch {
	case v == nil:
		return nil
	case v.File.Content() == d.entry.Version:
	case !owner && v.File.Content() < d.entry.Version: // a commit has overtaken the response
		return nil
	case !owner:
		return draftread.ErrUseDraft
	case !d.shared:
		return d.stale()
	default:
		d.layout.Clear()
		d.entry, d.foreign = entryOfFile(v.File), true
	}
	d.layout.Add(v)
	return nil
}

// isGone tells whether a read of a version has failed because the file has other chunks by now.
// The version is then forgotten, so that the read can begin again.
func (d *Draft) isGone(v *download.Version, err error) bool {
	if v == nil || !d.shared || dfs.CodeOf(err) != dfs.NotFound {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.layout.Drop(v)
	return true
}

// unchangedWindow returns the window that has all of a range, if the draft has not changed any of it.
func (d *Draft) unchangedWindow(from, to int64) (download.Window, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.failure != nil || to > d.kept() || d.changesBehind(from).Overlaps(from, to) {
		return download.Window{}, false
	}
	if windows := d.layout.Find(from, to); len(windows) == 1 {
		return windows[0], true
	}
	return download.Window{}, false
}

// knownWindow returns the window of an offset, if the layout has one.
func (d *Draft) knownWindow(offset int64) (download.Window, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if windows := d.layout.Find(offset, offset+1); windows != nil {
		return windows[0], true
	}
	return download.Window{}, false
}

// lacksLayoutFrom tells whether a draft that was begun with a part of the layout lacks any of it from an offset on.
func (d *Draft) lacksLayoutFrom(offset int64) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.partial != nil && offset < d.entry.Size && d.layout.Find(offset, d.entry.Size) == nil
}

// windowAt returns the window of an offset, or one without a Version if no committed byte is kept there.
// It is for the owner.
func (d *Draft) windowAt(offset int64) (download.Window, error) {
	for offset < d.kept() {
		if w, known := d.knownWindow(offset); known {
			return w, nil
		}
		fetched, err := d.own.fetchWindow(d.ctx, offset, offset+1, true)
		if err != nil {
			return download.Window{}, err
		}
		d.mu.Lock()
		err = d.learn(fetched, true)
		d.mu.Unlock()
		if err != nil {
			return download.Window{}, err
		}
	}
	return download.Window{}, nil
}

// forgetEdited forgets the ranges that edits change in the file of entry. The caller holds mu.
func (d *Draft) forgetEdited(edits []dfs.Edit) {
	if len(edits) > maxKeptEdits {
		d.layout.Clear()
		return
	}
	for _, e := range edits {
		switch e.Op {
		case dfs.OpPut, dfs.OpPunch, dfs.OpClone:
			d.layout.Forget(e.Offset, e.Offset+e.Length)
		case dfs.OpResize:
			d.layout.Forget(e.Offset, uncut)
		case dfs.OpAppend, dfs.OpGrow: // no window reaches beyond the end
		default:
			d.layout.Clear()
		}
	}
}
