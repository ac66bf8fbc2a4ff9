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
//   - Appends that another kind of change follows become plain writes.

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
func (b *Buffer) Discard() { b.committed(b.entry, nil) }

// keeps tells whether the buffer keeps its changes after an error, which may be nil.
func (b *Buffer) keeps(err error) bool { return b.shared && err != nil }

// condition is that of the next commit. An append overwrites nothing, however late it comes.
func (b *Buffer) condition() dfs.Condition {
	if !b.guarded || b.appending {
		return dfs.Condition{}
	}
	return dfs.Condition{Version: b.base}
}

// refuse tells whether the buffer keeps its changes after err, like keeps. If so, it records err as the rejection,
// and guards the buffer.
func (b *Buffer) refuse(err error) bool {
	if !b.keeps(err) {
		return false
	}
	if b.store.rejection == nil {
		b.refusedSince = time.Now()
	}
	b.store.rejection = err
	b.guarded = b.changed
	return true
}

// prepareRetry comes before each commit. It does nothing unless the last one was refused.
func (b *Buffer) prepareRetry() error {
	s := &b.store
	if s.rejection == nil {
		return nil
	}
	leavesSpace := s.sent <= b.scratch.disk.Free()/2 // for other files
	if s.staging != nil && leavesSpace && time.Since(b.refusedSince) >= unstageAfter {
		_ = b.unstage() // the commit reads the same chunks, and says why it cannot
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
			n, err := s.read(page[c.Offset%PageSize:], c)
			if err != nil {
				return err
			}
			if err := s.writeToSpool(page[c.Offset%PageSize:][:n], c.Offset); err != nil {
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
	if _, err := b.c.Uploads.Store(b.sending, b.path, payload, options, b.scratch.commits); err != nil {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.rebase(write)
	b.store.changes = b.store.changes[maxChanges:]
	return nil
}

// shrinkRefused is Resize for a buffer whose changes were rejected, to a size no larger than the buffer's. It cuts
// off the committed file at once if necessary, and keeps the changes below size for a later commit.
func (b *Buffer) shrinkRefused(size int64, attributes dfs.Attributes) error {
	var write *upload.Write
	if size < b.entry.Size {
		write = b.newWrite([]dfs.Edit{{Op: dfs.OpResize, Offset: size}}, attributes)
		if err := b.c.Uploads.SendWrite(b.ctx, write); err != nil {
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

// placeAppends turns refused appends into writes at the end that the file has now. After an error nothing has changed.
func (b *Buffer) placeAppends() error {
	s, start := &b.store, b.entry.Size
	other, page := newSpool(b.scratch.disk), make([]byte, PageSize)
	defer other.Clear()
	var placed Changes
	for _, c := range s.changes {
		placed.Put(Change{Offset: start + c.Offset, End: start + c.End, Kind: c.Kind, At: c.At})
		for c.Kind == Spooled && c.Offset < c.End {
			n, err := s.read(page[(start+c.Offset)%PageSize:], c)
			if err == nil {
				err = other.Write(page[(start+c.Offset)%PageSize:][:n], start+c.Offset)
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
	s.changes, s.next = placed, start+s.next
	b.end, b.appending = start+b.end, false
	return nil
}

// resetIfEmpty ends the rejection of a buffer that has nothing left to commit.
func (b *Buffer) resetIfEmpty() {
	if len(b.store.changes) == 0 && b.cut == uncut && b.Size() == b.entry.Size {
		b.committed(b.entry, nil)
	}
}

// rebase moves the buffer to the version that a write has made, and keeps the changes that the write did not
// include. The caller holds mu.
func (b *Buffer) rebase(write *upload.Write) {
	b.layout.Clear()
	if b.base == b.entry.Version && !write.Reply.Foreign {
		b.base = write.Reply.Version
	}
	b.entry.Version, b.entry.Size = write.Reply.Version, write.Reply.Size
	if e := write.Reply.Entry; e != nil {
		b.entry = committedOf(e)
	}
	b.foreign = b.foreign || write.Reply.Foreign || b.entry.Version != write.Reply.Version
	b.finished = !write.Reply.AwaitsFinish
}

// readRefusedAppends is ReadAt with the appends where they would go now.
func (b *Buffer) readRefusedAppends(p []byte, offset int64) (n int, err error) {
	for n < len(p) && offset+int64(n) < b.Size() {
		var more int
		at := offset + int64(n)
		if committed := b.entry.Size - at; committed > 0 {
			more, err = b.own.ReadAt(b.ctx, p[n:n+int(min(committed, int64(len(p)-n)))], at)
		} else {
			more, err = b.store.read(p[n:], b.store.changes.Behind(-committed)[0].From(-committed))
		}
		if err != nil && err != ErrUseOwner { // which says that another writer has shortened the file
			return 0, b.public(err)
		}
		n += more
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// MergeOrDiscard is Merge that leaves no changes after an error. It waits through no outage.
func (b *Buffer) MergeOrDiscard(attributes dfs.Attributes) error {
	if b.failure != nil || !b.changed {
		return b.failure
	}
	err := b.store.rejection
	if err == nil {
		err = b.sendEdits(b.ctx, attributes, dfs.Condition{}, nil)
	}
	if err != nil {
		b.committed(b.entry, nil)
	}
	return b.public(err)
}

// Range is Length bytes of a file, from Offset on.
type Range struct{ Offset, Length int64 }

// SaveChanges writes the changed bytes at their offsets, also after Err, and returns the ranges that it has
// written, even with an error. It goes on after a chunk that was sent ahead and cannot be read back.
func (b *Buffer) SaveChanges(to io.WriterAt) (saved []Range, unread error) {
	s, page := &b.store, make([]byte, PageSize)
	var start int64
	if b.appending {
		start = b.entry.Size
	}
	for _, c := range s.changes {
		for c.Kind != Hole && c.Offset < c.End {
			n, err := s.read(page, c)
			if err != nil && !s.isLocal(c) {
				unread = cmp.Or(unread, b.public(err))
				c = c.From(min(c.End, c.Offset+s.staging.Behind(c.At)[0].To-c.At))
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
