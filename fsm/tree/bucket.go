package tree

import (
	"cmp"
	"fmt"
	"iter"
	"math"

	"github.com/dfs-go/dfs-go/fsm/internal/document"
	"github.com/dfs-go/dfs-go/fsm/internal/ordered"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// MaxBuckets is how many directories may be versioned.
const MaxBuckets = 10000

// bucket holds the settings of a directory whose versioning is enabled or suspended. They are not stored as
// attributes of the directory, because any writer may set attributes. Copies do not inherit the settings.
type bucket struct {
	dir uint64
	dfs.BucketConfig
}

// bucketTable has the buckets by the ID of their directory. A bucket in the table is replaced and never changed.
type bucketTable struct{ ordered.Map[uint64, *bucket] }

func newBucketTable() bucketTable { return bucketTable{ordered.NewMap[uint64, *bucket]()} }

func (bt bucketTable) copy() bucketTable { return bucketTable{bt.Copy()} }

func (bt bucketTable) get(dir uint64) *bucket {
	b, _ := bt.Get(dir)
	return b
}

// CodeBuckets writes or reads the buckets, a section that files.json has from level 6 on.
func (t *Tree) CodeBuckets(x *document.Coder) {
	document.Records(x, "buckets", document.Values(t.buckets.Scan), (*bucket).code, func(b *bucket) error {
		_, exists := t.dirs.Get(b.dir)
		orphaned := !exists && !t.KeepsOrigins // with KeepsOrigins, the settings may outlive their directory
		if orphaned || b.Versioning == "" {
			return fmt.Errorf("directory %d cannot be a versioned bucket", b.dir)
		}
		_, twice := t.buckets.Set(b.dir, b)
		return cmp.Or(rejectDuplicate(twice), b.Check())
	})
}

func (b *bucket) code(x *document.Coder) {
	for x.Fields() {
		document.Number(x, "directory", &b.dir, math.MaxUint64)
		document.Text(x, "versioning", &b.Versioning)
		document.SomeBool(x, "object_lock", &b.ObjectLock)
		document.SomeText(x, "retention", &b.Default.Mode)
		document.SomeNumber(x, "days", &b.Default.Days, dfs.MaxRetentionDays)
		document.SomeNumber(x, "years", &b.Default.Years, dfs.MaxRetentionDays)
	}
}

// bucketOver returns the versioned bucket that dir is or lies in, or nil. topName is the first name on the way
// from the bucket down to dir; "" if dir is the bucket.
func (t *Tree) bucketOver(dir uint64) (_ *bucket, topName string) {
	if t.buckets.Len() == 0 {
		return nil, ""
	}
	for n, ok := t.dirs.Get(dir); ok; n, ok = t.dirs.Get(n.Parent) {
		if b := t.buckets.get(n.ID); b != nil {
			return b, topName
		}
		topName = n.Name
	}
	return nil, ""
}

// bucketAt returns the bucket that keeps the versions of a file at a place, or nil. Files in the bucket's
// directory of multipart uploads have no versions.
func (t *Tree) bucketAt(at Location) *bucket {
	b, topName := t.bucketOver(at.deepest)
	if topName == "" && len(at.Missing) > 0 {
		topName = at.Missing[0]
	}
	if topName == dfs.MultipartDir {
		return nil
	}
	return b
}

// Versioned tells whether the files in a directory have versions.
func (t *Tree) Versioned(dir uint64) bool { return t.bucketAt(Location{deepest: dir}) != nil }

// Config returns the settings that hold in a slot.
func (s *Slot) Config() dfs.BucketConfig {
	if s.bucket == nil {
		return dfs.BucketConfig{}
	}
	return s.bucket.BucketConfig
}

// BucketAround returns the settings of the versioned bucket that path is or would lie in, and its
// path; zero values if there is none.
func (t *Tree) BucketAround(path dfs.Path) (dfs.BucketConfig, dfs.Path) {
	for i, dir := range t.directoriesOn(path) {
		if b := t.buckets.get(dir); b != nil {
			namesBelowBucket := len(path.Names()) - 1 - i
			for range namesBelowBucket {
				path = path.Parent()
			}
			return b.BucketConfig, path
		}
	}
	return dfs.BucketConfig{}, dfs.Path{}
}

// Holds tells whether match accepts top or a directory below it. match must accept only directories that are
// keys of table, which has count entries. Holds then searches either the names below top or the table,
// whichever is smaller.
func Holds[V any](t *Tree, top *Inode, table iter.Seq2[uint64, V], count int, match func(dir uint64) bool) bool {
	if match(top.ID) {
		return true
	}
	found, known := t.SearchBelow(top, count, func(dir *Inode) bool { return match(dir.ID) })
	if known {
		return found
	}
	for id := range table {
		if !found && match(id) {
			found = t.isWithin(id, top.ID)
		}
	}
	return found
}

// holdsBucket tells whether top is or holds a bucket that match accepts.
func (t *Tree) holdsBucket(top *Inode, match func(*bucket) bool) bool {
	return Holds(t, top, t.buckets.Scan, t.buckets.Len(), func(dir uint64) bool {
		b := t.buckets.get(dir)
		return b != nil && match(b)
	})
}

// SetBucket changes the settings of the directory dir, which is at path. An empty change.Versioning leaves the
// versioning as it is. Object lock can be turned on, with its default retention, but never off.
// Errors: dfs.Invalid, dfs.Conflict, dfs.TooLarge.
func (t *Tree) SetBucket(dir *Inode, path dfs.Path, change dfs.BucketConfig) error {
	b := bucket{dir: dir.ID}
	if old := t.buckets.get(dir.ID); old != nil {
		b = *old
	} else if err := t.checkNewBucket(dir, path); err != nil {
		return err
	}
	b.Versioning = cmp.Or(change.Versioning, b.Versioning)
	if change.ObjectLock {
		b.ObjectLock, b.Default = true, change.Default
	}
	switch {
	case b.ObjectLock && b.Versioning != dfs.VersioningEnabled:
		return dfs.Errorf(dfs.Conflict, "object lock and suspended or missing versioning do not go together in %s: enable versioning first, and never suspend it", path)
	case b.Versioning == "":
		return dfs.Errorf(dfs.Invalid, "say whether versioning is to be %s or %s", dfs.VersioningEnabled, dfs.VersioningSuspended)
	}
	t.buckets.Set(dir.ID, &b)
	return nil
}

func (t *Tree) checkNewBucket(dir *Inode, path dfs.Path) error {
	switch above, _ := t.bucketOver(dir.ID); {
	case dir.ID == Root:
		return dfs.Errorf(dfs.Invalid, "the root cannot be versioned; choose a directory")
	case above != nil || t.HoldsBucket(dir):
		return dfs.Errorf(dfs.Invalid, "a directory above or below %s is versioned, and versioned buckets do not nest", path)
	case t.holdsLinks(dir):
		return dfs.Errorf(dfs.Invalid, "a file in %s has hard links, and so cannot have versions; replace it by a copy", path)
	case t.buckets.Len() >= MaxBuckets:
		return dfs.Errorf(dfs.TooLarge, "%d buckets are versioned, which is as many as can be; delete one first", MaxBuckets)
	}
	return nil
}

// holdsLinks tells whether a file below top has other names. It goes through the names below top or
// through all linked files, whichever are fewer.
func (t *Tree) holdsLinks(top *Inode) (found bool) {
	inside := t.accounts.below.of(top.ID)
	if int64(t.links.records.Len()) <= inside.Files+inside.Directories {
		for n := range t.links.records.Scan {
			if t.isWithin(n.Parent, top.ID) {
				return true
			}
		}
		return false
	}
	t.Children(top.ID, "", func(n *Inode) bool {
		found = n.Linked() || (n.Directory && t.holdsLinks(n))
		return !found
	})
	return found
}

// checkLink keeps files with several names out of versioned buckets.
func (t *Tree) checkLink(file *Inode, at Location) error {
	if t.bucketAt(at) != nil || t.Versioned(file.Parent) {
		return dfs.Errorf(dfs.CrossDevice, "a file in a versioned bucket can have no hard links; copy it")
	}
	return nil
}

// CheckDeparture refuses to move, replace or delete the directory n if that would bypass versioning or object
// lock. It accepts every file. Errors: dfs.CrossDevice, dfs.Retained.
func (t *Tree) CheckDeparture(n *Inode, path dfs.Path) error {
	if !n.Directory || t.buckets.Len() == 0 {
		return nil
	}
	insideBucket := t.buckets.get(n.ID) == nil && t.Versioned(n.ID)
	if insideBucket && t.firstChild(n.ID) != nil { // each of its files would need a delete marker
		return fileByFile(path)
	}
	locked := t.holdsBucket(n, func(b *bucket) bool { return b.ObjectLock && t.hasVersions(b) })
	if locked {
		return dfs.Errorf(dfs.Retained, "%s is or holds a bucket with object lock that is not empty; delete all its versions first, see 'dfs versions --help'", path)
	}
	return nil
}

// HoldsBucket tells whether a directory is or holds a versioned bucket.
func (t *Tree) HoldsBucket(dir *Inode) bool {
	return t.holdsBucket(dir, func(*bucket) bool { return true })
}

// HoldsVersions tells whether a directory is or holds a versioned bucket that is not empty.
func (t *Tree) HoldsVersions(dir *Inode) bool { return t.holdsBucket(dir, t.hasVersions) }

// HoldsObjectLock tells whether a directory is or holds a bucket with object lock.
func (t *Tree) HoldsObjectLock(dir *Inode) bool {
	return t.holdsBucket(dir, func(b *bucket) bool { return b.ObjectLock })
}

// hasVersions tells whether a bucket holds any file, noncurrent version or delete marker. With KeepsOrigins,
// the parts of multipart uploads do not count. Without it they do, as they did in earlier releases.
func (t *Tree) hasVersions(b *bucket) bool {
	files := t.accounts.below.of(b.dir).Files
	if uploads := t.Child(b.dir, dfs.MultipartDir); uploads != nil && t.KeepsOrigins {
		files -= t.accounts.below.of(uploads.ID).Files
	}
	return files > 0 || t.byKey.anyVersion(b.dir) != nil
}

// checkArrival refuses to move or copy the directory n to a place in a versioned bucket if buckets would nest, or
// if n has content, each file of which would need a version. It accepts every file.
func (t *Tree) checkArrival(n *Inode, at Location, path dfs.Path) error {
	if b, _ := t.bucketOver(at.deepest); b == nil || !n.Directory {
		return nil
	}
	if t.HoldsBucket(n) {
		return dfs.Errorf(dfs.Invalid, "%s is in a versioned bucket, and versioned buckets do not nest", path)
	}
	if t.bucketAt(at) != nil && t.firstChild(n.ID) != nil {
		return fileByFile(path)
	}
	return nil
}

func fileByFile(path dfs.Path) error {
	return dfs.Errorf(dfs.CrossDevice, "%s is in a versioned bucket, where a directory with content cannot be moved, copied or deleted in one step; do it file by file, as clients from 0.6.0 on do", path)
}
