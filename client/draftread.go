package client

import (
	"cmp"
	"io"

	"github.com/dfs-go/dfs-go/internal/clientcore/spool"
	"github.com/dfs-go/dfs-go/internal/draftread"
)

// Follow tells a shared draft of a newer version of its file. Its own changes stay on top.
func (d *Draft) Follow(entry Entry) error {
	if d.shared && entry.Inode == d.entry.Inode && entry.Version > d.entry.Version {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.layout.Clear()
		d.entry, d.foreign = entry, true
	}
	return d.failure
}

// Foreign tells whether a shared draft has met the commit of another writer since the last call.
// What the caller has cached of the file is outdated then.
func (d *Draft) Foreign() bool {
	foreign := d.foreign
	d.foreign = false
	return foreign
}

// settle prepares for a look at the bytes up to an offset: appends must have their place by then.
func (d *Draft) settle(to int64) error {
	if d.appending && to > d.entry.Size {
		return d.Merge(Attributes{})
	}
	return d.failure
}

// changesBehind returns the changes of known offsets that end behind one.
func (d *Draft) changesBehind(offset int64) spool.Changes {
	if d.appending {
		return nil
	}
	return d.buffer.changes.Behind(offset)
}

// ReadAt implements io.ReaderAt, but not for several goroutines.
func (d *Draft) ReadAt(p []byte, offset int64) (int, error) {
	if err := d.check(min(offset, 0), 0); err != nil {
		return 0, err
	}
	for {
		if err := d.settle(offset + min(int64(len(p)), uncut-offset)); err != nil && d.failure == nil {
			return d.readRefusedAppends(p, offset)
		} else if err != nil {
			return 0, err
		}
		// The read may find that another writer has shortened the file. Then appends need their place after all.
		if n, err := d.own.ReadAt(d.ctx, p, offset); err != draftread.ErrUseDraft {
			return n, err
		}
	}
}

// Lend is ReadAt without a copy, for reads that follow each other. The bytes are valid until the
// next call of any method. It returns nil when they are not at hand in one piece: use ReadAt then.
func (d *Draft) Lend(offset int64, n int) ([]byte, error) {
	data, err := d.own.Lend(d.ctx, offset, n)
	if data != nil {
		d.own.Return() // only the next call uses that reader
	}
	return data, err
}

// Rest drops what the draft and its readers have read ahead, unless they have used it since the last call.
func (d *Draft) Rest() {
	for _, r := range d.allReaders() {
		r.rest()
	}
}

// SeekData returns the first offset from one on that is not in a hole, or io.EOF if there is none.
func (d *Draft) SeekData(offset int64) (int64, error) {
	offset, err := d.seek(offset, true)
	if err == nil && offset >= d.Size() {
		err = io.EOF
	}
	return offset, err
}

// SeekHole returns the first offset from one on that is in a hole, or else the size. It returns
// io.EOF for an offset that the draft does not have.
func (d *Draft) SeekHole(offset int64) (int64, error) { return d.seek(offset, false) }

func (d *Draft) seek(offset int64, wantData bool) (int64, error) {
	if err := cmp.Or(d.check(min(offset, 0), 0), d.settle(uncut)); err != nil {
		return 0, err
	}
	if offset >= d.Size() {
		return 0, io.EOF
	}
	for offset < d.Size() {
		data, end, err := d.runAt(offset)
		if err != nil || data == wantData {
			return offset, outcome(err)
		}
		offset = end
	}
	return d.Size(), nil
}

// runAt tells whether an offset has data, and up to where that holds at least.
func (d *Draft) runAt(offset int64) (data bool, end int64, err error) {
	end = uncut
	if next := d.changesBehind(offset); len(next) > 0 {
		if end = next[0].Offset; end <= offset {
			return next[0].Kind != spool.Hole, next[0].End, nil
		}
	}
	w, err := d.windowAt(offset)
	if w.Version == nil {
		return false, end, err
	}
	data, to := w.Version.RunAt(offset)
	return data, min(end, to, w.To, d.kept()), nil
}
