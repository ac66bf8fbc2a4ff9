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
func (n *Inode) AliasKey() (string, bool) { return n.rest(), n.slashRestUnder(n.Name) != "" }

// ConfigOf returns the settings of a directory that is itself versioned; else the zero value.
func (t *Tree) ConfigOf(dir uint64) dfs.BucketConfig {
	if b := t.buckets.get(dir); b != nil {
		return b.BucketConfig
	}
	return dfs.BucketConfig{}
}

// Misses tells whether the version n existed when the snapshot was taken, but may not have been current then, so
// that the snapshot lacks it. All IDs come from one counter, so comparing them tells what happened first.
func (s *Snapshot) Misses(n *Inode) bool {
	existed := n.isObject() && n.getObject().serial < s.id && n.Version() < s.id
	becameCurrentLater := n.ID > s.id // a version gets a new inode ID whenever it becomes current
	return existed && (n.IsNoncurrent() || becameCurrentLater)
}

// HasVersion tells whether the ID or the serial of a version is taken in a versioned slot.
func (t *Tree) HasVersion(s *Slot, v dfs.ArchivedVersion) bool {
	nearestNoncurrent := t.byKey.versions.first(s.bucket.dir, s.key, v.Serial)
	for _, n := range []*Inode{s.Current, nearestNoncurrent} {
		if n != nil && n.getObject().serial == v.Serial {
			return true
		}
	}
	return t.Version(s, v.ID()) != nil
}

// InsertVersion adds a noncurrent version with the given content, or a delete marker if content is nil, and returns
// its record. If the new version is the newest of its key, the caller must then Demote the current file, and
// Promote the new version unless it is a delete marker.
func (t *Tree) InsertVersion(s *Slot, content *Inode, v dfs.ArchivedVersion) *Inode {
	t.NextID = max(t.NextID, v.Serial+1) // so that later versions get higher serials
	n := &Inode{MTime: v.Since}
	version := &noncurrent{bucket: s.bucket.dir, key: s.key, since: v.Since, marker: v.Marker}
	if content != nil {
		n = t.duplicate(content)
		version.payers = t.quotaDirsBetween(s.bucket.dir, s.deepest)
	}
	// A null version with a serial was written while versioning was suspended; one without is from before versioning.
	suspended := v.Null && v.Serial != 0
	return t.addNoncurrent(n, object{serial: v.Serial, suspended: suspended, lock: v.Lock, noncurrent: version})
}

// Demote makes the current file of a versioned slot noncurrent, also while versioning is suspended.
func (t *Tree) Demote(s *Slot, now int64) {
	asIfEnabled := *s.bucket
	asIfEnabled.Versioning = dfs.VersioningEnabled
	t.archive(&asIfEnabled, s.Current, now)
	t.DestroyVersion(s.Current, Supersession{Now: now})
}

// SetModified sets the time at which a name in a directory changed last.
func (t *Tree) SetModified(dir uint64, clock int64) {
	times := t.TimesOf(dir)
	times.Modified = clock
	times.Changed = t.moment.Clock
	t.times.Set(dir, times)
	t.outdateCaches(dir, dir)
}

// Way returns the directories along a path, from the top and without the root. It leads into snapshots, and stops
// before the first name that is missing or is no directory.
func (t *Tree) Way(path dfs.Path) (way []Ref) {
	current := Present(t.root())
	for _, name := range path.Names() {
		next := t.stepByPath(current, name)
		if next.Inode == nil && t.namesSnapshotDir(current, name) {
			next = Ref{Inode: current.Inode, epoch: present, snapshotDir: true}
		}
		if next.Inode == nil || !next.Directory {
			break
		}
		way = append(way, next)
		current = next
	}
	return way
}
