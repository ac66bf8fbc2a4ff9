package tree

import (
	"cmp"
	"math"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Object is an item of a listing of a bucket.
type Object struct {
	Key       string
	Record    *Inode        // nil for a common prefix
	VersionID dfs.VersionID // 0 in a bucket that was never versioned
	Latest    bool
	Since     int64 // clock when it became noncurrent, else 0
}

// ObjectCursor is a position in a listing. The listing goes on with the versions of Key that are older than
// Before. If Before is 0, it goes on with the next key.
type ObjectCursor struct {
	Key    string
	Before dfs.VersionID
}

// ObjectQuery chooses a page of a listing.
type ObjectQuery struct {
	Prefix, Delimiter string
	Versions          bool // also noncurrent versions and delete markers
	After             ObjectCursor
	// Closed, unless nil, returns the key of a directory above a key whose content is left out, or "".
	Closed func(key string) string
}

const (
	// aboveUTF8 sorts behind every character.
	aboveUTF8 = "\xff"
	// maxSkipped is how many directories, links and special files, which are no objects, one page steps over.
	maxSkipped = 4096
)

// ListObjects calls fn with the objects below a directory, by key and then newest first, until
// it returns false for one that it did not take. It returns where to go on; nil at the end. What a
// page costs does not depend on the size of the bucket.
// Errors: those of Bucket.
func (t *Tree) ListObjects(path dfs.Path, q ObjectQuery, fn func(Object) bool) (*ObjectCursor, error) {
	after, err := t.Locate(path, q.After.Key)
	if err != nil {
		return nil, err
	}
	top, _ := t.dirs.Get(after.Top)
	l := &objectListing{t: t, q: q, fn: fn, bucket: t.bucketAt(Location{deepest: top.ID}), from: max(q.Prefix, q.After.Key), last: q.After}
	if l.bucket != nil {
		l.above = t.prefixOf(l.bucket.dir, top.ID)
	}
	l.resume(&after)
	if strings.HasPrefix(q.After.Key, q.Prefix) {
		if common := dfs.CommonPrefix(q.After.Key, q.Prefix, q.Delimiter); common != "" {
			l.from = common + aboveUTF8
		}
	}
	for l.again = true; l.again; {
		l.again = false
		l.pass(top)
	}
	return l.next, nil
}

// objectListing merges the files of a bucket with its noncurrent versions.
type objectListing struct {
	t      *Tree
	q      ObjectQuery
	fn     func(Object) bool
	bucket *bucket // nil unless versioned
	above  string  // the key of the listed directory in that bucket

	from    string        // the lowest key that is still wanted
	before  uint64        // the serials of q.After.Key that are wanted are below this
	latest  *Inode        // the newest version of q.After.Key
	again   bool          // the pass has ended to jump to from
	skipped int           // records that were no objects
	last    ObjectCursor  // behind the last item that fn took
	next    *ObjectCursor // where the next page begins; nil until this page ends early
}

// resume finds the position among the versions of the key that the page comes after. If that is a
// null version which is gone, the key is listed again from its newest version, so that none is lost.
func (l *objectListing) resume(after *Slot) {
	l.before, l.latest = uint64(l.q.After.Before), l.t.Latest(after)
	if l.q.After.Before != dfs.NullVersion {
		return
	}
	if l.before = math.MaxUint64; l.t.Version(after, dfs.NullVersion) != nil {
		l.before = l.t.Version(after, dfs.NullVersion).getObject().serial
	}
}

// pass lists from l.from on, merging the current files with the noncurrent versions by key. To skip a range of
// keys, visit raises l.from, sets l.again and ends the pass; ListObjects then starts another.
func (l *objectListing) pass(top *Inode) {
	var version keyed
	var next func() (keyed, bool)
	more := false
	if l.bucket != nil && l.q.Versions {
		start := keyed{dir: l.bucket.dir, key: l.above + l.from, serial: math.MaxUint64}
		if l.from == l.q.After.Key && l.before > 0 {
			start.serial = l.before - 1
		} else if l.from == l.q.After.Key {
			start.key += "\x00" // the first key behind it
		}
		next = l.t.byKey.versions.Cursor(start)
		version, more = next()
	}
	going := true
	// versionsBelow visits the remaining noncurrent versions whose keys sort before bound.
	versionsBelow := func(bound string) bool {
		for ; going && more && version.dir == l.bucket.dir; version, more = next() {
			key, within := strings.CutPrefix(version.key, l.above)
			if !within || key >= bound {
				break
			}
			going = key < l.from || l.visit(key, version.Inode)
		}
		return going
	}
	// The walk enters neither the directory of multipart uploads, nor a directory just listed as a common
	// prefix.
	deep := func(key string, _ *Inode) bool { return key != dfs.MultipartDir+"/" && key+aboveUTF8 != l.from }
	walk := keyWalk{t: l.t, from: l.from, deep: deep, byKey: true, fn: func(key string, r Ref) bool {
		going = versionsBelow(key) && (key < l.from || r.Directory && key == dfs.MultipartDir+"/" || l.visit(key, r.Inode))
		return going
	}}
	walk.directory(Present(top), "")
	versionsBelow(aboveUTF8)
}

// visit lists a record as an object or as a common prefix, or skips it. It returns false when the pass is over.
func (l *objectListing) visit(key string, n *Inode) bool {
	if !strings.HasPrefix(key, l.q.Prefix) {
		return false
	}
	common := dfs.CommonPrefix(key, l.q.Prefix, l.q.Delimiter)
	if l.q.Closed != nil { // skip all below a directory that the caller may not enter
		if dir := l.q.Closed(key); dir != "" && len(cmp.Or(common, key)) > len(dir) {
			l.from, l.again = dir+aboveUTF8, true
			return false
		}
	}
	switch {
	// Links are never listed, special files only among versions, and a directory only if it was put through S3.
	case n.Symlink, n.IsSpecial() && (!l.q.Versions || l.bucket == nil), common == "" && n.Directory && !l.t.standsForKey(n, l.bucket, l.above+key):
		// The record is no object. After maxSkipped of those the page ends, so that its cost stays bounded.
		if l.skipped++; l.skipped > maxSkipped && common == "" {
			l.next = &ObjectCursor{key, math.MaxUint64} // go on with all versions of this key
		}
		return l.next == nil
	case common != "": // list the common prefix once, and skip all keys that have it
		if l.from = common + aboveUTF8; !l.take(Object{Key: common}, 0) {
			return false
		}
		// A directory is not entered. Any other range is jumped over.
		l.again = !n.Directory || key != common || l.q.Versions && l.bucket != nil
		return !l.again
	}
	o := n.getObject()
	if key == l.q.After.Key && o.serial >= l.before { // an earlier page has listed it
		return true
	}
	item := Object{Key: key, Record: n, Latest: !n.IsNoncurrent()}
	if l.bucket != nil {
		item.VersionID = n.VersionID()
	}
	if n.IsNoncurrent() {
		item.Since, item.Latest = o.noncurrent.since, key != l.last.Key || n == l.latest
	}
	if !l.q.Versions {
		o.serial = 0 // the cursor then goes on with the next key
	}
	return l.take(item, o.serial)
}

// take passes an item to fn, and advances the cursor. If fn refuses the item, the next page begins with it.
func (l *objectListing) take(item Object, serial uint64) bool {
	if !l.fn(item) {
		l.next = &l.last
		return false
	}
	l.last = ObjectCursor{item.Key, dfs.VersionID(serial)}
	return true
}
