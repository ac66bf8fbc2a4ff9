package tree

import (
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Caches and mirrors take S3's Last-Modified for the time at which a key got its content. So Last-Modified is
// the arrival (see arrivals.go), and not the file's modification time, which a writer may choose and a copy
// keeps.
//
// The exception is an object imported from another store. Only such an object has both an ETag and a time among
// its attributes. It shows that imported time as long as its arrival equals its MTime, which is the time of the
// commit that imported it. Moving the object or setting its time makes the two differ.

// importedTime returns the time that n had at another store, if it comes from one.
func importedTime(n *Inode) (at time.Time, imported bool) {
	_, hasETag := n.Attributes().Get(dfs.AttrETag)
	_, hasTime := n.Attributes().Get(dfs.AttrMTime)
	if !hasETag || !hasTime {
		return time.Time{}, false
	}
	return n.Attributes().MTime(time.Time{}), true
}

// usedByS3 tells whether a file has something that only objects have.
func usedByS3(n *Inode) bool {
	for _, name := range []string{dfs.AttrETag, dfs.AttrTags, dfs.AttrACL} {
		if _, has := n.Attributes().Get(name); has {
			return true
		}
	}
	o := n.getObject()
	return o.serial != 0 || o.slashRest != "" || n.Lock() != dfs.ObjectLock{}
}

// LastModified returns the time that S3 shows for a record in the bucket top.
func (t *Tree) LastModified(top uint64, n *Inode) time.Time {
	if !t.DatesObjects || n.Directory {
		return n.Attributes().MTime(time.UnixMilli(n.MTime))
	}
	arrival := n.MTime
	if !n.IsNoncurrent() { // a current file arrives anew whenever a directory between it and top moves
		arrival = t.ownArrival(n)
		for dir, ok := t.dirs.Get(n.Parent); ok && dir.ID != top; dir, ok = t.dirs.Get(dir.Parent) {
			if lag, moved := t.arrivals.Get(dir.ID); moved {
				arrival = max(arrival, dir.MTime+lag)
			}
		}
	}
	if at, imported := importedTime(n); imported && arrival == n.MTime {
		return at
	}
	return time.UnixMilli(arrival).UTC()
}

// GoesBack tells whether Last-Modified would go back if next replaced old, because next has an earlier imported
// time. old may be nil.
func (t *Tree) GoesBack(old, next *Inode) bool {
	if !t.DatesObjects || old == nil {
		return false
	}
	at, imported := importedTime(next)
	return imported && at.Before(t.LastModified(old.Parent, old))
}

// showArrival makes LastModified return the arrival of a file instead of its imported time. The imported time
// counts only while the arrival equals MTime, so it is enough to move the arrival by one millisecond.
func (t *Tree) showArrival(n *Inode) {
	if t.DatesObjects && t.ownArrival(n) == n.MTime {
		t.arrivals.Set(n.ID, 1)
	}
}

// ShowImportedTime makes LastModified return the imported time again, by setting the file's arrival back to its
// commit. It is for a file that a restore has made under another name.
func (t *Tree) ShowImportedTime(n *Inode) {
	if _, imported := importedTime(n); !imported || !t.DatesObjects {
		return
	}
	if n.Linked() { // one entry in the table serves all records of the file
		t.arrivals.Set(n.ID, 0)
		return
	}
	// Without an entry in the table, the arrival is the ctime.
	changed := *n
	changed.setCTime(n.MTime)
	t.Update(n, &changed)
	t.arrivals.Delete(n.ID)
}
