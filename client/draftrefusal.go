package client

import (
	"io"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/client/internal/spool"
	"github.com/dfs-go/dfs-go/client/internal/upload"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/draftread"
	"github.com/dfs-go/dfs-go/internal/outage"
)

// A shared draft under outage.KeepRefused survives a refusal of its commit, or of a chunk that it sends ahead. From
// then until a commit succeeds:
//
//   - All changes stay readable. Further writes go to the spool, which bounds them.
//   - The upload of the chunks that were sent ahead stays open, but only to read them back. Each Merge begins a
//     new upload, so one that fails half way leaves nothing behind that would take the room of the next.
//   - If the refusal lasts, those chunks move to the spool, because an upload expires when its renewals are refused too.
//   - The draft may collect more changes than one commit can have. They are then committed in batches.

// unstageAfter is how long a refusal lasts before the chunks that were sent ahead move to the spool.
// Most programs close the file before that.
const unstageAfter = 10 * time.Second

// keeps tells whether the draft keeps its changes after an error, which may be nil.
func (d *Draft) keeps(err error) bool {
	if !d.keepsRefused() || d.failure != nil {
		return false
	}
	switch dfs.CodeOf(err) {
	case dfs.UnknownOutcome: // the login has ended before the response came. Only an append cannot be sent twice.
		return !d.appending
	case dfs.Unavailable, dfs.Timeout: // of reading back a chunk, which does not wait through an outage
		return true
	}
	return outage.IsRefusal(err)
}

func (d *Draft) keepsRefused() bool { return d.shared && outage.KeepsRefused(d.sending) }

// refuse is keeps that also records the refusal.
func (d *Draft) refuse(err error) bool {
	if !d.keeps(err) {
		return false
	}
	if d.buffer.refusal == nil {
		d.refusedSince = time.Now()
	}
	d.buffer.refusal = err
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
		if err := d.unstage(); err != nil && !d.keeps(err) {
			return err
		}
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

// resetIfEmpty ends the refusal of a draft that has nothing left to commit.
func (d *Draft) resetIfEmpty() {
	if len(d.buffer.changes) == 0 && d.cut == uncut && d.Size() == d.entry.Size {
		d.committed(d.entry, nil)
	}
}

// rebase puts the changes on top of the outcome of a write that has left them out. The caller holds mu.
func (d *Draft) rebase(write *upload.Write) {
	d.layout.Clear()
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
