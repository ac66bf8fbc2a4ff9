package tree

import (
	"math"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// The current version of a key is the file at its place. Its predecessors and its delete markers
// are records below the hidden root Versions. Supersede and Modify call this file, so versions are
// made whichever command writes. These hold after every command:
//
//   - A key has a current file exactly when its newest version is no delete marker.
//   - A key has at most one null version, and no other version ID ever changes its bytes.
//   - Only DestroyVersion ends a version; but a new null version ends the old null version,
//     and an edit in place may overwrite a version (see amends).
//
// The null version is the one written before versioning was enabled, or while it was suspended, as in S3.
// alias.go explains aliases, rests and slots.

// keeps tells whether n, which may be nil, becomes a noncurrent version when it is superseded.
func (t *Tree) keeps(n *Inode) bool {
	if !n.isObject() {
		return false
	}
	b := t.bucketAt(n.Location())
	return b != nil && b.keeps(n)
}

// KeptVersion returns the ID of the noncurrent version that an edit of a current file would leave, or 0.
func (t *Tree) KeptVersion(n *Inode) dfs.VersionID {
	if !t.keeps(n) {
		return 0
	}
	return n.VersionID()
}

func (b *bucket) keeps(n *Inode) bool {
	return b.Versioning == dfs.VersioningEnabled || n.VersionID() != dfs.NullVersion
}

// makeVersions is the part of Supersede that handles S3 keys and versions. In a versioned bucket it archives
// the file that is replaced, adds a delete marker for each key that is left without a file, and gives next a
// new version. It also displaces an alias that has the key which next gets. It leaves at.Old and next at their
// places, and returns the updated record of next.
func (t *Tree) makeVersions(at Location, next *Inode, how *Supersession) *Inode {
	b, old := t.bucketAt(at), at.Old
	if b != nil && old.isObject() {
		if t.archive(b, old, how.Now) {
			how.TrashAs = dfs.Path{} // it is kept as a version, and so needs no place in the trash
		}
		if !next.isObject() {
			t.addMarker(b, t.KeyOf(b.dir, old), how.Now)
		}
	}
	if !next.isObject() {
		return next
	}
	if from := t.bucketAt(next.Location()); from != nil && next.ID != 0 { // next is moved, and so leaves its old key
		t.archive(from, next, how.Now)
		t.addMarker(from, t.KeyOf(from.dir, next), how.Now)
	}
	o, rest := object{rest: t.restAt(at, next)}, at.name
	if o.rest != "" {
		rest = o.rest[1:]
	} else if twin := t.fileIn(at, rest); twin != nil && twin != old && twin != next { // an alias has this key
		t.displace(b, twin, how.Now)
		if twin.ID == next.ID { // a hard link, whose count may have changed
			next = t.Child(next.Parent, next.Name)
		}
	}
	if b != nil {
		t.stamp(b, t.keyAt(b, at.deepest, at.Missing, rest), &o, how.Lock, how.Now)
	}
	return t.withObject(next, func(changed *object) { *changed = o })
}

// Displaced returns what a file would replace although its place is free, or nil. That is an alias with the
// same key or, while versioning is suspended, the noncurrent null version. The result rest is the key as seen
// from the directory.
func (t *Tree) Displaced(at Location, file *Inode) (n *Inode, rest string) {
	if at.Old != nil || at.name == "" || !file.isObject() {
		return nil, ""
	}
	rest = at.name
	if own := t.restAt(at, file); own != "" {
		rest = own[1:]
	} else if twin := t.fileIn(at, rest); twin != nil {
		return twin, rest
	}
	if b := t.bucketAt(at); b != nil && b.Versioning == dfs.VersioningSuspended {
		if null := t.byKey.nulls.first(b.dir, t.keyAt(b, at.deepest, at.Missing, rest), math.MaxUint64); null != nil && !null.IsDeleteMarker() {
			return null, rest
		}
	}
	return nil, ""
}

// fileIn is fileOf for the directory of a place.
func (t *Tree) fileIn(at Location, rest string) *Inode {
	if len(at.Missing) > 0 || t.byKey.prefixed.Len() == 0 {
		return nil
	}
	return t.fileOf(at.deepest, rest)
}

// restAt returns the object.rest that a file gets at a place. A file that replaces an alias takes
// over its key, and one that comes back under its alias has its own again.
func (t *Tree) restAt(at Location, file *Inode) string {
	switch own := file.restUnder(at.name); {
	case at.byKey: // Claim has chosen it
		return at.rest
	case at.Old.isObject():
		return at.Old.restUnder(at.name)
	case own != "" && t.fileIn(at, own[1:]) == nil:
		return own
	}
	return ""
}

// displace removes an alias whose key is taken over by a file with the plain name. In a versioned bucket b, the
// alias becomes a noncurrent version. If b is nil, it goes into the admins' trash. Without KeepsOrigins it
// becomes an ordinary file instead, which a policy that denies its former key no longer covers.
func (t *Tree) displace(b *bucket, alias *Inode, now int64) {
	switch path := t.PathTo(alias); {
	case b != nil:
		t.archive(b, alias, now)
		t.Discard(alias)
	case t.KeepsOrigins && !path.IsZero():
		t.MoveToTrash(alias, path, "", now)
	default:
		t.withObject(alias, func(o *object) { o.rest = "" })
	}
}

// SetWriter says who edits a file, which is in no tree, in place. The writer is a random number that
// only one open file knows; 0 is nobody. Its edits replace the version that it made last, unless
// that is locked, so a file that is synced a thousand times leaves one version.
func (t *Tree) SetWriter(file *Inode, writer uint64) {
	if o := file.getObject(); writer != 0 && t.Versioned(file.Parent) {
		o.nextWriter = writer
		file.setObject(o)
	}
}

// amends tells whether new content overwrites the version old, instead of leaving it behind as a noncurrent
// one. That is never so if old has an object lock. Otherwise it is so in two cases:
//
//   - The same writer has made old (see SetWriter).
//   - old is empty and did not come through S3. File systems create a file before they write to it, and that
//     empty file is no version of its own.
func amends(old, changed *Inode) bool {
	_, put := old.Attributes().Get(dfs.AttrETag)
	o := old.getObject()
	return o.lock == dfs.ObjectLock{} && (old.Size == 0 && !put || o.writer != 0 && o.writer == changed.getObject().nextWriter)
}

// CheckRewrite is CheckChange for new content, which may leave the old behind as a version.
func (t *Tree) CheckRewrite(old, changed *Inode) error {
	if t.accounts.quotas.Len() > 0 && t.keeps(old) && !amends(old, changed) {
		return t.CheckSpace(old.Location(), changed, nil)
	}
	return t.CheckChange(old, changed)
}

// versionContent is the part of Modify for new content.
func (t *Tree) versionContent(old, changed *Inode) {
	b := t.bucketAt(old.Location())
	if b == nil || !old.isObject() {
		return
	}
	if !amends(old, changed) {
		t.archive(b, old, changed.MTime)
	}
	o := object{rest: old.getObject().rest, writer: changed.getObject().nextWriter}
	t.stamp(b, t.KeyOf(b.dir, old), &o, dfs.ObjectLock{}, changed.MTime)
	changed.setObject(o)
}

// stamp makes o the newest version of a key. It gives o a new serial, and the lock or else the bucket's default
// retention. While versioning is suspended, it also discards the old null version.
func (t *Tree) stamp(b *bucket, key string, o *object, lock dfs.ObjectLock, now int64) {
	o.serial, o.suspended, o.lock = t.NewID(), b.Versioning == dfs.VersioningSuspended, lock
	if lock.Mode == "" {
		o.lock.Retention = b.Default.From(now)
	}
	if o.suspended {
		if null := t.byKey.nulls.first(b.dir, key, math.MaxUint64); null != nil {
			t.Discard(null) // never locked: versioning cannot be suspended with object lock
		}
	}
}

// archive adds a copy of a current version to the noncurrent ones, if the bucket keeps it. The copy
// is another inode, so nobody who has the file open can write to it.
func (t *Tree) archive(b *bucket, n *Inode, now int64) (kept bool) {
	if !b.keeps(n) {
		return false
	}
	version, o := &Inode{MTime: n.MTime, Replication: dfs.DefaultReplication, ChunkSize: dfs.DefaultChunkSize}, n.getObject()
	if n.Directory { // that stands for a key
		version.SetAttributes(n.Attributes())
		version.SetVersion(n.Version())
	} else {
		version = t.duplicateVersion(n)
	}
	o.writer = 0
	o.noncurrent = &noncurrent{bucket: b.dir, key: t.KeyOf(b.dir, n), since: now, payers: t.quotasWithin(b.dir, n.Parent)}
	t.addNoncurrent(version, o)
	return true
}

// duplicateVersion is duplicate that keeps the numbers of the content: the ETag may follow from them.
func (t *Tree) duplicateVersion(n *Inode) *Inode {
	c := t.duplicate(n)
	if c.SetVersion(n.Version()); n.Layout() != n.Version() {
		c.SetLayout(n.Layout())
	}
	return c
}

func (t *Tree) addMarker(b *bucket, key string, now int64) *Inode {
	o := object{noncurrent: &noncurrent{bucket: b.dir, key: key, since: now, marker: true}}
	t.stamp(b, key, &o, dfs.ObjectLock{}, now)
	o.lock = dfs.ObjectLock{} // a delete marker gets no default retention
	return t.addNoncurrent(&Inode{MTime: now}, o)
}

func (t *Tree) addNoncurrent(n *Inode, o object) *Inode {
	n.setObject(o)
	n.Parent, n.Name = Versions, hiddenName(t.NextID)
	return t.Link(n)
}

// quotasWithin returns the directories from dir up to, and without, top that have a quota.
func (t *Tree) quotasWithin(top, dir uint64) (bounded []uint64) {
	for n, ok := t.dirs.Get(dir); ok && n.ID != top && t.accounts.quotas.Len() > 0; n, ok = t.dirs.Get(n.Parent) {
		if t.QuotaOf(n) != (dfs.Quota{}) {
			bounded = append(bounded, n.ID)
		}
	}
	return bounded
}

// CheckSpaceWithin tells whether the quotas between the top of a slot and its key allow a growth.
// The growth is only asked for when there are any.
func (t *Tree) CheckSpaceWithin(s *Slot, growth func() dfs.Usage) error {
	for _, dir := range t.quotasWithin(s.Top, s.deepest) {
		if unit, limit, needed := t.accounts.quotaOf(dir).Exceeded(t.accounts.used(dir), growth()); unit != "" {
			path, _ := t.PathOf(dir)
			excess := dfs.QuotaExcess{Dir: path, Unit: unit, Limit: limit, Needed: needed}
			return excess.Errorf(dfs.UploadsCount, "the quota of %s is %d %s, and with the multipart uploads to it this needs %d; abort an upload, delete something, or ask for more", path, limit, unit, needed)
		}
	}
	return nil
}

// Version returns a version of the key of a slot, the current one for 0; nil if there is none.
func (t *Tree) Version(s *Slot, id dfs.VersionID) *Inode {
	switch {
	case id == 0, s.Current != nil && s.Current.VersionID() == id:
		return s.Current
	case s.bucket == nil:
		return nil
	case id == dfs.NullVersion:
		return t.byKey.nulls.first(s.bucket.dir, s.key, math.MaxUint64)
	}
	if n := t.byKey.versions.first(s.bucket.dir, s.key, uint64(id)); n != nil && n.VersionID() == id {
		return n
	}
	return nil
}

// Latest returns the newest version or delete marker of the key of a slot, or nil.
func (t *Tree) Latest(s *Slot) *Inode {
	if s.Current != nil || s.bucket == nil {
		return s.Current
	}
	return t.byKey.versions.first(s.bucket.dir, s.key, math.MaxUint64)
}

// Predecessor returns the version or delete marker that came before n, or nil.
func (t *Tree) Predecessor(s *Slot, n *Inode) *Inode {
	serial := n.getObject().serial
	if s.bucket == nil || serial == 0 { // nothing comes before a file from before versioning
		return nil
	}
	return t.byKey.versions.first(s.bucket.dir, s.key, serial-1)
}

// Noncurrent returns the noncurrent version with an inode, and its bucket and key; nil if there is
// none that a path leads to.
func (t *Tree) Noncurrent(inode uint64) (_ *Inode, bucket dfs.Path, key string) {
	if n := t.Child(Versions, hiddenName(inode)); n != nil && !n.IsDeleteMarker() {
		text, _ := t.PathOf(n.asNoncurrent().bucket)
		if bucket, err := dfs.ParsePath(text); err == nil {
			return n, bucket, n.asNoncurrent().key
		}
	}
	return nil, bucket, ""
}

// ReleaseKey ends the S3 object that a directory stands for, where that directory is the Current of a slot. The
// directory becomes implicit, so it is removed with the last thing in it.
func (t *Tree) ReleaseKey(s *Slot, keepVersion bool, now int64) {
	dir := s.Current
	if keepVersion && s.bucket != nil {
		t.archive(s.bucket, dir, now)
	}
	t.Modify(dir, t.Implied(dir))
	s.Current = nil
}

// MarkDeleted adds a delete marker to a versioned slot whose Current is a file or nil.
func (t *Tree) MarkDeleted(s *Slot, how Supersession) *Inode {
	if s.Current == nil {
		return t.addMarker(s.bucket, s.key, how.Now)
	}
	t.Supersede(s.Current.Location(), nil, how)
	s.Current = nil
	return t.Latest(s)
}

// DestroyVersion ends a file or a delete marker without making a version. The caller has checked
// its lock, and promotes its predecessor.
func (t *Tree) DestroyVersion(n *Inode, how Supersession) {
	how.exact = true
	t.Supersede(n.Location(), nil, how)
	if v := n.asNoncurrent(); v != nil {
		t.forgetRemoved(v)
	}
}

// CheckPromotion tells whether all quotas hold after Promote. A quota that was set after the version became
// noncurrent does not count the version yet.
func (t *Tree) CheckPromotion(at Location, n *Inode) error {
	current := *n
	current.Parent = 0 // so that it weighs as a current file, not as a noncurrent version
	return t.CheckSpaceExactly(at, &current, n)
}

// Promote makes a noncurrent version the current one, at the place that was claimed for its key.
// What stood there has been destroyed. It returns the new record.
func (t *Tree) Promote(n *Inode, at Location, now int64) *Inode {
	current, o := t.duplicateVersion(n), n.getObject()
	o.rest, o.noncurrent, at.Old = at.rest, nil, nil
	current.setObject(o)
	t.retainPages(current)
	defer t.releasePages(current)
	t.Discard(n)
	t.Supersede(t.ParentsOfVersion(at, current), current, Supersession{Now: now, Implicit: true, exact: true})
	return current
}

// Likeness returns a record with the content of a version, which counts as a new file and holds no chunks.
func (n *Inode) Likeness() Inode {
	c := *n
	c.ID, c.Parent, c.Name = 0, 0, ""
	c.setLinks(false, 0)
	c.setObject(object{})
	return c
}

// Revive puts a new file at a place, with the chunks of an old version. The argument is the Likeness of that
// version.
func (t *Tree) Revive(at Location, version *Inode, how Supersession) *Inode {
	file := t.duplicate(version)
	t.retainPages(file) // the version may be the one that it replaces
	defer t.releasePages(file)
	t.Supersede(at, file, how)
	if _, imported := importedTime(file); imported {
		t.showArrival(file)
	}
	return file
}

// TrashPath returns the path to which a version in a slot can be restored from the trash.
func (s *Slot) TrashPath(n *Inode) dfs.Path {
	name := s.Rest
	if n.getObject().rest != "" || !s.plain {
		name = aliasOf(s.Rest)
	}
	if path, err := s.Dir.Join(name); err == nil {
		return path
	}
	return s.Dir
}
