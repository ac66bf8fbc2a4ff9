package client

import (
	"cmp"
	"io"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/internal/clientcore/spool"
	"github.com/dfs-go/dfs-go/internal/clientcore/upload"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/draftread"
)

// A shared draft survives the failure of its commit, or of a chunk that it sends ahead. Whether that is a refusal
// which will end is for its owner to judge. From then until a commit succeeds:
//
//   - It is guarded: its commit may come arbitrarily late, so it names the version on which the changes were made.
//   - All changes stay readable. Further writes go to the spool, which bounds them.
//   - The upload of the chunks that were sent ahead stays open, but only to read them back. Each Merge begins a
//     new upload, so one that fails half way leaves nothing behind that would take the room of the next.
//   - If the refusal lasts, those chunks move to the spool, because an upload expires when its renewals are refused too.
//   - The draft may collect more changes than one commit can have. They are then committed in batches.
//   - Appends that another kind of change follows become plain writes.

// unstageAfter is how long a refusal lasts before the chunks that were sent ahead move to the spool.
// Most programs close the file before that.
const unstageAfter = 10 * time.Second

// keeps tells whether the draft keeps its changes after an error, which may be nil.
func (d *Draft) keeps(err error) bool { return d.shared && err != nil }

// condition is that of the next commit. An append overwrites nothing, however late it comes.
func (d *Draft) condition() dfs.Condition {
	if !d.guarded || d.appending {
		return dfs.Condition{}
	}
	return dfs.Condition{Version: d.base}
}

// refuse is keeps that also records the refusal.
func (d *Draft) refuse(err error) bool {
	if !d.keeps(err) {
		return false
	}
	if d.buffer.refusal == nil {
		d.refusedSince = time.Now()
	}
	d.buffer.refusal = err
	d.guarded = d.changed
	return true
}

// prepareRetry comes before each commit. It does nothing unless the last one was refused.
func (d *Draft) prepareRetry() error {
	b := &d.buffer
	if b.refusal == nil {
		return nil
	}
	leavesRoom := b.sent <= d.scratch.disk.Free()/2 // for other files
	if b.staging != nil && leavesRoom && time.Since(d.refusedSince) >= unstageAfter {
		_ = d.unstage() // the commit reads the same chunks, and says why it cannot
	}
	for len(b.changes) > maxChanges && !d.appending {
		if err := d.sendBatch(); err != nil {
			return err
		}
	}
	return nil
}

// unstage moves the log to the spool, and ends its upload. After an error each change is in one of the two.
func (d *Draft) unstage() error {
	b := &d.buffer
	page := make([]byte, spool.PageSize)
	for _, c := range slices.Clone(b.changes) {
		for c.Kind == spool.Logged && c.Offset < c.End {
			n, err := b.read(page[c.Offset%spool.PageSize:], c)
			if err != nil {
				return err
			}
			if err := b.writeToSpool(page[c.Offset%spool.PageSize:][:n], c.Offset); err != nil {
				return err
			}
			c = c.From(c.Offset + int64(n))
		}
	}
	b.staging.Abort(d.ctx)
	d.mu.Lock()
	defer d.mu.Unlock()
	b.releaseLog()
	return nil
}

// sendBatch commits the first maxChanges changes.
func (d *Draft) sendBatch() error {
	edits, payload := d.edits(d.buffer.changes[:maxChanges], nil)
	write := d.newWrite(edits, Attributes{})
	write.Request.If, write.Request.Late = d.condition(), d.lateTerms()
	options := d.uploadOptions()
	options.Size, options.Write = payload.size, write
	if _, err := d.c.uploads.Store(d.sending, d.path, payload, options, d.scratch.commits); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.rebase(write)
	d.buffer.changes = d.buffer.changes[maxChanges:]
	return nil
}

// shrinkRefused is Resize to at most the size of a draft whose changes cannot be committed first.
func (d *Draft) shrinkRefused(size int64, attributes Attributes) error {
	var write *upload.Write
	if size < d.entry.Size {
		write = d.newWrite([]dfs.Edit{{Op: dfs.OpResize, Offset: size}}, attributes)
		if err := d.c.uploads.SendWrite(d.ctx, write); err != nil {
			return outcome(err)
		}
	}
	d.mu.Lock()
	if write != nil {
		d.rebase(write)
	}
	d.end = size
	if d.appending {
		d.end = max(0, size-d.entry.Size)
	}
	d.buffer.truncate(d.end)
	d.mu.Unlock()
	d.resetIfEmpty()
	return nil
}

// placeAppends turns refused appends into writes at the end that the file has now. After an error nothing has changed.
func (d *Draft) placeAppends() error {
	b, start := &d.buffer, d.entry.Size
	other, page := spool.New(d.scratch.disk), make([]byte, spool.PageSize)
	defer other.Clear()
	var placed spool.Changes
	for _, c := range b.changes {
		placed.Put(spool.Change{Offset: start + c.Offset, End: start + c.End, Kind: c.Kind, At: c.At})
		for c.Kind == spool.Spooled && c.Offset < c.End {
			n, err := b.read(page[(start+c.Offset)%spool.PageSize:], c)
			if err == nil {
				err = other.Write(page[(start+c.Offset)%spool.PageSize:][:n], start+c.Offset)
			}
			if err != nil {
				return outcome(err)
			}
			c = c.From(c.Offset + int64(n))
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	b.spool, other = other, b.spool
	b.changes, b.next = placed, start+b.next
	d.end, d.appending = start+d.end, false
	return nil
}

// resetIfEmpty ends the refusal of a draft that has nothing left to commit.
func (d *Draft) resetIfEmpty() {
	if len(d.buffer.changes) == 0 && d.cut == uncut && d.Size() == d.entry.Size {
		d.committed(d.entry, nil)
	}
}

// rebase puts the changes on top of the outcome of a write that has left them out. The caller holds mu.
func (d *Draft) rebase(write *upload.Write) {
	d.layout.Clear()
	if d.base == d.entry.Version && !write.Reply.Foreign {
		d.base = write.Reply.Version
	}
	d.entry.Version, d.entry.Size = write.Reply.Version, write.Reply.Size
	if e := write.Reply.Entry; e != nil {
		d.entry = entryOf(*e)
	}
	d.foreign = d.foreign || write.Reply.Foreign || d.entry.Version != write.Reply.Version
	d.finished = !write.Reply.AwaitsFinish
}

// readRefusedAppends is ReadAt with the appends where they would go now.
func (d *Draft) readRefusedAppends(p []byte, offset int64) (n int, err error) {
	for n < len(p) && offset+int64(n) < d.Size() {
		var more int
		at := offset + int64(n)
		if committed := d.entry.Size - at; committed > 0 {
			more, err = d.own.ReadAt(d.ctx, p[n:n+int(min(committed, int64(len(p)-n)))], at)
		} else {
			more, err = d.buffer.read(p[n:], d.buffer.changes.Behind(-committed)[0].From(-committed))
		}
		if err != nil && err != draftread.ErrUseDraft { // which says that another writer has shortened the file
			return 0, outcome(err)
		}
		n += more
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// mergeOrDiscard is Merge that leaves no changes after an error. It waits through no outage.
func (d *Draft) mergeOrDiscard(attributes Attributes) error {
	if d.failure != nil || !d.changed {
		return d.failure
	}
	err := d.buffer.refusal
	if err == nil {
		err = d.sendEdits(d.ctx, attributes, dfs.Condition{}, nil)
	}
	if err != nil {
		d.committed(d.entry, nil)
	}
	return outcome(err)
}

// saveChanges writes the changed bytes at their offsets, and returns the ranges that it has written. It
// goes on after a chunk that was sent ahead and cannot be read back.
func (d *Draft) saveChanges(to io.WriterAt) (saved []Range, unread error) {
	b, page := &d.buffer, make([]byte, spool.PageSize)
	var start int64
	if d.appending {
		start = d.entry.Size
	}
	for _, c := range b.changes {
		for c.Kind != spool.Hole && c.Offset < c.End {
			n, err := b.read(page, c)
			if err != nil && !b.isLocal(c) {
				unread = cmp.Or(unread, outcome(err))
				c = c.From(min(c.End, c.Offset+b.staging.Behind(c.At)[0].To-c.At))
				continue
			}
			if err == nil {
				_, err = to.WriteAt(page[:n], start+c.Offset)
			}
			if err != nil {
				return saved, err
			}
			if last := len(saved) - 1; last >= 0 && saved[last].Offset+saved[last].Length == start+c.Offset {
				saved[last].Length += int64(n)
			} else {
				saved = append(saved, Range{start + c.Offset, int64(n)})
			}
			c = c.From(c.Offset + int64(n))
		}
	}
	return saved, unread
}
