package disk

import (
	"errors"
	"io/fs"
	"path/filepath"
	"time"
)

// trashSpell is how long one EmptyTrash goes on removing: the rest has time.
const trashSpell = 2 * time.Second

// trash is the files that wait to be removed from one disk, the oldest first.
type trash struct {
	files []trashed
	first int   // those before it have been removed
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

// take returns the oldest file, if it is not younger than before.
func (t *trash) take(before time.Time) (trashed, bool) {
	if t.count() == 0 || t.files[t.first].since.After(before) {
		return trashed{}, false
	}
	file := t.files[t.first]
	t.first++
	t.bytes -= file.size
	if t.first > len(t.files)/2 { // most of the slice is dead, so free it
		t.files, t.first = append([]trashed(nil), t.files[t.first:]...), 0
	}
	return file, true
}

// putBack takes a file up again that was taken last and is still there.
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

// TrashDir is where what has been removed lies for a while.
func (d *Disk) TrashDir() string { return filepath.Join(d.Dir, "trash") }

// EmptyTrash removes what has been in the trash since before a moment, or as much
// of it as can be done in a few seconds.
func (d *Disk) EmptyTrash(before time.Time) {
	for began := time.Now(); d.mayRemove() && time.Since(began) < trashSpell; {
		if !d.removeOldest(before) {
			break
		}
	}
}

// removeOldest removes the oldest file from the trash, unless that is younger than before. It tells whether the
// trash has become shorter, which is also so if a file that cannot be removed was dropped from the list.
func (d *Disk) removeOldest(before time.Time) bool {
	d.mu.Lock()
	file, ok := d.trash.take(before)
	d.mu.Unlock()
	if !ok {
		return false
	}
	err := d.Remove(filepath.Join(d.TrashDir(), file.name))
	if isReadOnly(err) {
		d.learn(OpRemove, 0, err)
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

// AddTrash takes up a file that has just been moved into the trash.
func (d *Disk) AddTrash(name string, size int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.trash.add(trashed{name: name, size: size, since: time.Now()})
}

// DiscardTrash removes what lies in the trash before anything is known of it,
// when the disk is so full that this node could not begin otherwise. It tells
// whether there was something.
func (d *Disk) DiscardTrash() (some bool) {
	entries, err := ReadDir(d.TrashDir())
	if err != nil {
		return false
	}
	for _, e := range entries {
		if e.Type().IsRegular() && d.Remove(filepath.Join(d.TrashDir(), e.Name())) == nil {
			some = true
		}
	}
	d.Log.Warn("the trash is emptied, because the disk is full and the identity could not be written")
	return some
}

// FindTrash takes over what an earlier process left. Its time begins anew.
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
