package disk

import (
	"errors"
	"io/fs"
	"path/filepath"
	"time"
)

// maxEmptyingTime is how long one call of EmptyTrash removes files. A later call removes the rest.
const maxEmptyingTime = 2 * time.Second

// trash is the files that wait to be removed from one disk, the oldest first.
type trash struct {
	files []trashed
	first int   // index of the oldest file that still waits; the entries before it have been taken
	bytes int64 // of all files
}

type trashed struct {
	name  string
	size  int64 // bytes of the file
	since time.Time
}

func (t *trash) count() int64 { return int64(len(t.files) - t.first) }

func (t *trash) add(file trashed) {
	t.files = append(t.files, file)
	t.bytes += file.size
}

// take removes the oldest file from the list and returns it, unless the file came into the trash after cutoff.
func (t *trash) take(cutoff time.Time) (trashed, bool) {
	if t.count() == 0 || t.files[t.first].since.After(cutoff) {
		return trashed{}, false
	}
	file := t.files[t.first]
	t.first++
	t.bytes -= file.size
	if t.first > len(t.files)/2 { // most of the slice is dead, so free it
		t.files = append([]trashed(nil), t.files[t.first:]...)
		t.first = 0
	}
	return file, true
}

// putBack undoes take for a file that could not be removed.
func (t *trash) putBack(file trashed) {
	t.files = append([]trashed{file}, t.files[t.first:]...)
	t.first = 0
	t.bytes += file.size
}

// mayRemove tells whether it makes sense to remove files.
func (d *Disk) mayRemove() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.blocked() == nil && d.short.reason != ReadOnly
}

// TrashDir returns the directory in which removed chunk files are kept for a while.
func (d *Disk) TrashDir() string { return filepath.Join(d.Dir, "trash") }

// EmptyTrash removes the files that came into the trash no later than cutoff, or as many of them as it can in a
// few seconds.
func (d *Disk) EmptyTrash(cutoff time.Time) {
	began := time.Now()
	for d.mayRemove() && time.Since(began) < maxEmptyingTime {
		if !d.removeOldest(cutoff) {
			break
		}
	}
}

// removeOldest removes the oldest file from the trash, unless it came there after cutoff. It tells whether the
// trash has become shorter, which is also so if a file that cannot be removed was dropped from the list.
func (d *Disk) removeOldest(cutoff time.Time) bool {
	d.mu.Lock()
	file, ok := d.trash.take(cutoff)
	d.mu.Unlock()
	if !ok {
		return false
	}
	err := d.Remove(filepath.Join(d.TrashDir(), file.name))
	if isReadOnly(err) {
		d.recordRejection(OpRemove, 0, err)
		d.mu.Lock()
		d.trash.putBack(file)
		d.mu.Unlock()
		return false
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		d.Log.Warn("a file stays in the trash until the next start", "file", file.name, "error", err)
		return true
	}
	d.mu.Lock()
	d.figures.Available += file.size
	d.figures.Files++
	d.mu.Unlock()
	return true
}

// AddTrash records a file that the caller has just moved into TrashDir.
func (d *Disk) AddTrash(name string, size int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.trash.add(trashed{name: name, size: size, since: time.Now()})
}

// DiscardTrash removes all files in TrashDir, and tells whether it removed any. It is for a disk so full that the
// node cannot start, and works before FindTrash has listed the trash.
func (d *Disk) DiscardTrash() (removedAny bool) {
	entries, err := ReadDir(d.TrashDir())
	if err != nil {
		return false
	}
	for _, e := range entries {
		if !e.Type().IsRegular() {
			continue
		}
		if err := d.Remove(filepath.Join(d.TrashDir(), e.Name())); err == nil {
			removedAny = true
		}
	}
	d.Log.Warn("the trash is emptied, because the disk is full and the identity could not be written")
	return removedAny
}

// FindTrash records the files that an earlier process left in TrashDir, as if they had been moved there just now.
func (d *Disk) FindTrash() error {
	entries, err := ReadDir(d.TrashDir())
	if err != nil {
		return Unreadable(d.Dir, err)
	}
	now := time.Now()
	var found trash
	for _, e := range entries {
		info, err := e.Info()
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return Unreadable(d.Dir, err)
		}
		if !info.Mode().IsRegular() {
			d.Log.Warn("this is not a chunk and is left alone", "path", filepath.Join(d.TrashDir(), e.Name()))
			continue
		}
		found.add(trashed{name: e.Name(), size: Allocated(info), since: now})
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.gone {
		d.trash = found
	}
	return nil
}
