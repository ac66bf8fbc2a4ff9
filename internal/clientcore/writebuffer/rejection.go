package writebuffer

import (
	"cmp"
	"io"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/internal/clientcore/upload"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// A shared buffer survives the failure of its commit, or of a chunk that it sends ahead. Its owner decides
// whether to try again or to give the changes up. From the failure until a commit succeeds:
//
//   - It is guarded: its commit may come arbitrarily late, so it names the version on which the changes were made.
//   - All changes stay readable. Further writes go to the spool, which bounds them.
//   - The upload of the chunks that were sent ahead stays open, but only to read them back. Each Merge begins a
//     new upload, so one that fails half way leaves nothing behind that would take the space of the next.
//   - If the rejection lasts, those chunks move to the spool, because an upload expires when its renewals are refused too.
//   - The buffer may collect more changes than one commit can have. They are then committed in batches.
//   - If a write at an offset follows rejected appends, the appends become such writes too.

// unstageAfter is how long a rejection lasts before the chunks that were sent ahead move to the spool.
// Most programs close the file before that.
const unstageAfter = 10 * time.Second

// Rejection returns why the buffer could not store the changes that it keeps, or nil.
func (b *Buffer) Rejection() error { return b.public(b.store.rejection) }

// Guard treats the changes that the buffer has now like rejected ones: their commit fails if somebody else has
// written to the file since they were made.
func (b *Buffer) Guard() { b.guarded = b.changed }

// Overtaken tells whether the commit of a guarded buffer is known to fail.
func (b *Buffer) Overtaken() bool {
	expected := b.condition().Version
	return expected != 0 && expected != b.entry.Version
}

// Discard gives up the changes. The buffer goes on from its last commit.
func (b *Buffer) Discard() { b.resetTo(b.entry, nil) }

// keepsChanges tells whether err, which may be nil, is a failure after which the buffer keeps its changes.
func (b *Buffer) keepsChanges(err error) bool { return b.shared && err != nil }

// condition returns the condition of the next Merge: a guarded buffer requires the version on which its changes were
// made. Appends need no condition, because they overwrite nothing, however late they come.
func (b *Buffer) condition() dfs.Condition {
	if !b.guarded || b.appending {
		return dfs.Condition{}
	}
	return dfs.Condition{Version: b.base}
}

// recordRejection records err as the rejection and guards the buffer, if the buffer keeps its changes after err.
// It tells whether it has done so; for a nil err it has not.
func (b *Buffer) recordRejection(err error) bool {
	if !b.keepsChanges(err) {
		return false
	}
	if b.store.rejection == nil {
		b.rejectedSince = time.Now()
	}
	b.store.rejection = err
	b.guarded = b.changed
	return true
}

// prepareRetry makes rejected changes ready for another commit. It moves the log to the spool if the rejection has
// lasted, and commits batches until the remaining changes fit one commit. Without a rejection it does nothing.
func (b *Buffer) prepareRetry() error {
	s := &b.store
	if s.rejection == nil {
		return nil
	}
	leavesSpace := s.sent <= b.scratch.disk.Free()/2 // for other files
	if s.staging != nil && leavesSpace && time.Since(b.rejectedSince) >= unstageAfter {
		_ = b.unstage() // if the chunks cannot be read, the commit reports that: it reads them too
	}
	for len(s.changes) > maxChanges && !b.appending {
		if err := b.sendBatch(); err != nil {
			return err
		}
	}
	return nil
}

// unstage moves the log to the spool, and ends its upload. After an error each change is in one of the two.
func (b *Buffer) unstage() error {
	s := &b.store
	page := make([]byte, PageSize)
	for _, c := range slices.Clone(s.changes) {
		for c.Kind == Logged && c.Offset < c.End {
			part := page[c.Offset%PageSize:] // a write to the spool must lie within one page
			n, err := s.read(part, c)
			if err != nil {
				return err
			}
			if _, err := s.writeToSpool(part[:n], c.Offset); err != nil {
				return err
			}
			c = c.From(c.Offset + int64(n))
		}
	}
	s.staging.Abort(b.ctx)
	b.mu.Lock()
	defer b.mu.Unlock()
	s.releaseLog()
	return nil
}

// sendBatch commits the first maxChanges changes.
func (b *Buffer) sendBatch() error {
	edits, payload := b.edits(b.store.changes[:maxChanges], nil)
	write := b.newWrite(edits, "")
	write.Request.If, write.Request.Late = b.condition(), b.lateConditions()
	options := b.uploadOptions()
	options.Size, options.Write = payload.size, write
	if _, err := b.client.Uploads.Store(b.sending, b.path, payload, options, b.scratch.commits); err != nil {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.rebase(write)
	b.store.changes = b.store.changes[maxChanges:]
	return nil
}

// shrinkRejected is Resize for a buffer whose changes were rejected, to a size no larger than the buffer's. It cuts
// off the committed file at once if necessary, and keeps the changes below size for a later commit.
func (b *Buffer) shrinkRejected(size int64, attributes dfs.Attributes) error {
	var write *upload.Write
	if size < b.entry.Size {
		write = b.newWrite([]dfs.Edit{{Op: dfs.OpResize, Offset: size}}, attributes)
		if err := b.client.Uploads.SendWrite(b.ctx, write); err != nil {
			return b.public(err)
		}
	}
	b.mu.Lock()
	if write != nil {
		b.rebase(write)
	}
	b.end = size
	if b.appending {
		b.end = max(0, size-b.entry.Size)
	}
	b.store.truncate(b.end)
	b.mu.Unlock()
	b.resetIfEmpty()
	return nil
}

// placeAppends turns rejected appends into writes at the present end of the file. After an error nothing has changed.
func (b *Buffer) placeAppends() error {
	s, start := &b.store, b.entry.Size
	// The spool is addressed by offset, so its bytes are copied to a second spool, at their new offsets.
	other := newSpool(b.scratch.disk)
	defer other.Clear() // after the swap below, this frees the old spool
	page := make([]byte, PageSize)
	var placed Changes
	for _, c := range s.changes {
		placed.Put(Change{Offset: start + c.Offset, End: start + c.End, Kind: c.Kind, At: c.At})
		for c.Kind == Spooled && c.Offset < c.End {
			newOffset := start + c.Offset
			part := page[newOffset%PageSize:] // a write to the spool must lie within one page
			n, err := s.read(part, c)
			if err == nil {
				_, err = other.Write(part[:n], newOffset)
			}
			if err != nil {
				return b.public(err)
			}
			c = c.From(c.Offset + int64(n))
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	s.spool, other = other, s.spool
	s.changes = placed
	s.next += start
	b.end += start
	b.appending = false
	return nil
}

// resetIfEmpty ends the rejection of a buffer that has nothing left to commit.
func (b *Buffer) resetIfEmpty() {
	if len(b.store.changes) == 0 && b.cut == uncut && b.Size() == b.entry.Size {
		b.resetTo(b.entry, nil)
	}
}

// rebase moves the buffer to the version that a write has made, and keeps the changes that the write did not
// include. The caller holds mu.
func (b *Buffer) rebase(write *upload.Write) {
	b.layout.Clear()
	// The buffer's own write must not fail the condition of the remaining changes. Another writer's commit must.
	if b.base == b.entry.Version && !write.Reply.Foreign {
		b.base = write.Reply.Version
	}
	b.entry.Version, b.entry.Size = write.Reply.Version, write.Reply.Size
	if e := write.Reply.Entry; e != nil {
		b.entry = committedOf(e)
	}
	if write.Reply.Foreign || b.entry.Version != write.Reply.Version { // another writer came before or after
		b.foreign = true
	}
	b.finished = !write.Reply.AwaitsFinish
}

// readRejectedAppends is ReadAt for a buffer whose appends could not be committed. It reads them as if they followed
// the present end of the committed file.
func (b *Buffer) readRejectedAppends(p []byte, offset int64) (n int, err error) {
	for n < len(p) && offset+int64(n) < b.Size() {
		var more int
		at := offset + int64(n)
		if at < b.entry.Size {
			length := min(b.entry.Size-at, int64(len(p)-n))
			more, err = b.own.ReadAt(b.ctx, p[n:n+int(length)], at)
		} else {
			inAppends := at - b.entry.Size
			change := b.store.changes.Behind(inAppends)[0].From(inAppends)
			more, err = b.store.read(p[n:], change)
		}
		// ErrUseOwner says that another writer has shortened the file. The next round goes by the new size.
		if err != nil && err != ErrUseOwner {
			return 0, b.public(err)
		}
		n += more
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// MergeOrDiscard is like Merge, but discards the changes if the commit fails or they were rejected before. It does
// not retry through an outage.
func (b *Buffer) MergeOrDiscard(attributes dfs.Attributes) error {
	if b.failure != nil || !b.changed {
		return b.failure
	}
	err := b.store.rejection
	if err == nil {
		err = b.sendEdits(b.ctx, attributes, dfs.Condition{}, nil)
	}
	if err != nil {
		b.resetTo(b.entry, nil)
	}
	return b.public(err)
}

// Range is Length bytes of a file, from Offset on.
type Range struct{ Offset, Length int64 }

// SaveChanges copies the changed bytes to their offsets in to, so that they can be recovered; it works after Err too.
// It returns the ranges that it has written, even with an error. It skips a chunk that was sent ahead and cannot be
// read back, and returns the first such error in the end.
func (b *Buffer) SaveChanges(to io.WriterAt) (saved []Range, unread error) {
	s := &b.store
	page := make([]byte, PageSize)
	var start int64 // the offset in the file from which the store's offsets count
	if b.appending {
		start = b.entry.Size
	}
	for _, c := range s.changes {
		for c.Kind != Hole && c.Offset < c.End {
			n, err := s.read(page, c)
			if err != nil && !s.isLocal(c) {
				unread = cmp.Or(unread, b.public(err))
				restOfChunk := s.staging.Behind(c.At)[0].To - c.At
				c = c.From(min(c.End, c.Offset+restOfChunk))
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
