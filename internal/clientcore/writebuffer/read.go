package writebuffer

import (
	"cmp"
	"io"
	"math"
)

// Follow tells a shared buffer of a newer version of its file. Its own changes stay on top.
func (b *Buffer) Follow(entry Committed) error {
	if b.shared && entry.Inode == b.entry.Inode && entry.Version > b.entry.Version {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.layout.Clear()
		b.entry = entry
		b.foreign = true
	}
	return b.failure
}

// Foreign tells whether a shared buffer has met the commit of another writer since the last call.
// What the caller has cached of the file is outdated then.
func (b *Buffer) Foreign() bool {
	foreign := b.foreign
	b.foreign = false
	return foreign
}

// commitAppendsBefore commits the pending appends if a read that ends at the given offset reaches into them, because
// only the commit fixes their offset. It also returns the buffer's failure.
func (b *Buffer) commitAppendsBefore(to int64) error {
	if b.appending && to > b.entry.Size {
		return b.Merge("")
	}
	return b.failure
}

// changesBehind returns the changes that end behind an offset. It returns no appends, whose offsets are not known
// yet.
func (b *Buffer) changesBehind(offset int64) Changes {
	if b.appending {
		return nil
	}
	return b.store.changes.Behind(offset)
}

// ReadAt implements io.ReaderAt, but not for several goroutines.
func (b *Buffer) ReadAt(p []byte, offset int64) (int, error) {
	if err := b.checkSign(offset); err != nil {
		return 0, err
	}
	for {
		if err := b.commitAppendsBefore(endOfRead(offset, p)); err != nil {
			if b.failure != nil {
				return 0, err
			}
			return b.readRejectedAppends(p, offset)
		}
		// ErrUseOwner here means that another writer has shortened the file, so that the read reaches into the
		// appends after all. The next round commits them.
		if n, err := b.own.ReadAt(b.ctx, p, offset); err != ErrUseOwner {
			return n, err
		}
	}
}

// endOfRead returns offset+len(p), or math.MaxInt64 if that would overflow.
func endOfRead(offset int64, p []byte) int64 {
	return offset + min(int64(len(p)), math.MaxInt64-offset)
}

// Lend is ReadAt without a copy, for reads that follow each other. The bytes are valid until the
// next call of any method. It returns nil when they are not at hand in one piece: use ReadAt then.
func (b *Buffer) Lend(offset int64, n int) ([]byte, error) {
	data, err := b.own.Lend(b.ctx, offset, n)
	if data != nil {
		b.own.Return() // the bytes stay valid: nothing uses b.own before the owner's next call
	}
	return data, err
}

// Rest drops what the buffer and its readers have read ahead, unless they have used it since the last call.
func (b *Buffer) Rest() {
	for _, r := range b.allReaders() {
		r.rest()
	}
}

// SeekData returns the position of the first byte at or after offset that is not in a hole, or io.EOF if none is.
func (b *Buffer) SeekData(offset int64) (int64, error) {
	offset, err := b.seek(offset, true)
	if err == nil && offset >= b.Size() {
		err = io.EOF
	}
	return offset, err
}

// SeekHole returns the position of the first byte at or after offset that is in a hole, or else the size. It returns
// io.EOF for an offset that the buffer does not have.
func (b *Buffer) SeekHole(offset int64) (int64, error) { return b.seek(offset, false) }

// seek finds the next data if wantData is true, and otherwise the next hole. It returns the size if there is none.
func (b *Buffer) seek(offset int64, wantData bool) (int64, error) {
	if err := cmp.Or(b.checkSign(offset), b.commitAppendsBefore(math.MaxInt64)); err != nil {
		return 0, err
	}
	if offset >= b.Size() {
		return 0, io.EOF
	}
	for offset < b.Size() {
		data, end, err := b.runAt(offset)
		if err != nil || data == wantData {
			return offset, b.public(err)
		}
		offset = end
	}
	return b.Size(), nil
}

// runAt tells whether the byte at offset is data or in a hole. All bytes from there to end are of the same sort.
func (b *Buffer) runAt(offset int64) (data bool, end int64, err error) {
	end = math.MaxInt64
	if next := b.changesBehind(offset); len(next) > 0 {
		if next[0].Offset <= offset {
			return next[0].Kind != Hole, next[0].End, nil
		}
		end = next[0].Offset
	}
	w, err := b.windowAt(offset)
	if w.Version == nil { // an error, or the zeros beyond the committed file
		return false, end, err
	}
	data, to := w.Version.RunAt(offset)
	return data, min(end, to, w.To, b.keptBytes()), nil
}
