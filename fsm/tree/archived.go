package tree

import (
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file has what off-site copies need to export the versions of a bucket, and to restore them.

// ArchivedVersion describes a file or a delete marker of a versioned bucket.
func (n *Inode) ArchivedVersion() dfs.ArchivedVersion {
	o := n.getObject()
	v := dfs.ArchivedVersion{Serial: o.serial, Null: n.VersionID() == dfs.NullVersion, Lock: o.lock}
	if n.IsNoncurrent() {
		v.Marker = o.noncurrent.marker
		v.Since = o.noncurrent.since
	}
	return v
}

// AliasKey returns the key of a file from its directory on, and whether that differs from its name.
func (n *Inode) AliasKey() (string, bool) { return n.rest(), n.restUnder(n.Name) != "" }

// ConfigOf returns the settings of a directory that is itself versioned; else the zero value.
func (t *Tree) ConfigOf(dir uint64) dfs.BucketConfig {
	if b := t.buckets.get(dir); b != nil {
		return b.BucketConfig
	}
	return dfs.BucketConfig{}
}

// Misses tells whether the snapshot may lack a version that existed when it was taken, because the version was
// not current then. IDs tell that: they rise with time, and a version gets a new record, with a new ID,
// whenever it becomes current or noncurrent.
func (s *Snapshot) Misses(n *Inode) bool {
	existed := n.isObject() && n.getObject().serial < s.id && n.Version() < s.id
	return existed && (n.IsNoncurrent() || n.ID > s.id)
}

// HasVersion tells whether the ID or the serial of a version is taken in a versioned slot.
func (t *Tree) HasVersion(s *Slot, v dfs.ArchivedVersion) bool {
	for _, n := range []*Inode{s.Current, t.byKey.versions.first(s.bucket.dir, s.key, v.Serial)} {
		if n != nil && n.getObject().serial == v.Serial {
			return true
		}
	}
	return t.Version(s, v.ID()) != nil
}

// InsertVersion adds a noncurrent version with the content of a file, or for nil a delete marker.
// If it is the newest of its key, the caller demotes the current file, and promotes this one
// unless it is a marker.
func (t *Tree) InsertVersion(s *Slot, content *Inode, v dfs.ArchivedVersion) *Inode {
	t.NextID = max(t.NextID, v.Serial+1)
	n := &Inode{MTime: v.Since}
	place := &noncurrent{bucket: s.bucket.dir, key: s.key, since: v.Since, marker: v.Marker}
	if content != nil {
		n = t.duplicate(content)
		place.payers = t.quotasWithin(s.bucket.dir, s.deepest)
	}
	// A null version with a serial was written while versioning was suspended; one without is from before versioning.
	return t.addNoncurrent(n, object{serial: v.Serial, suspended: v.Null && v.Serial != 0, lock: v.Lock, noncurrent: place})
}

// Demote makes the current file of a versioned slot noncurrent, also while versioning is suspended.
func (t *Tree) Demote(s *Slot, now int64) {
	keeping := *s.bucket
	keeping.Versioning = dfs.VersioningEnabled
	t.archive(&keeping, s.Current, now)
	t.DestroyVersion(s.Current, Supersession{Now: now})
}

// SetModified sets the time at which a name in a directory changed last.
func (t *Tree) SetModified(dir uint64, clock int64) {
	times := t.TimesOf(dir)
	times.Modified = clock
	times.Changed = t.moment.Clock
	t.times.Set(dir, times)
	t.record(dir, dir) // outdates what readers have cached
}

// Way returns what each name of a path leads to, as far as that is a directory.
func (t *Tree) Way(path dfs.Path) (way []Ref) {
	current := Present(t.root())
	for _, name := range path.Names() {
		next := t.stepByPath(current, name)
		if next.Inode == nil && name == dfs.SnapshotDir && t.Reserved && !current.InSnapshot() {
			next = Ref{Inode: current.Inode, epoch: present, snapshotDir: true} // the virtual list of snapshots
		}
		if next.Inode == nil || !next.Directory {
			break
		}
		way = append(way, next)
		current = next
	}
	return way
}
