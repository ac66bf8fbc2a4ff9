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

// bucket is a directory that is versioned, or was. It is no attribute, since any writer may set
// those, and copies do not inherit it.
type bucket struct {
	dir uint64
	dfs.BucketConfig
}

// bucketTable has the buckets by directory. One in it is replaced and never changed.
type bucketTable struct{ ordered.Map[uint64, *bucket] }

func newBucketTable() bucketTable { return bucketTable{ordered.NewMap[uint64, *bucket]()} }

func (bt bucketTable) copy() bucketTable { return bucketTable{bt.Copy()} }

func (bt bucketTable) get(dir uint64) *bucket {
	b, _ := bt.Get(dir)
	return b
}

// CodeBuckets is the section that files.json has from level 6 on.
func (t *Tree) CodeBuckets(x *document.Coder) {
	document.Records(x, "buckets", document.Values(t.buckets.Scan), (*bucket).code, func(b *bucket) error {
		// With KeepsOrigins, the settings may outlive their directory; see origins.go.
		if _, there := t.dirs.Get(b.dir); !there && !t.KeepsOrigins || b.Versioning == "" {
			return fmt.Errorf("directory %d cannot be a versioned bucket", b.dir)
		}
		_, twice := t.buckets.Set(b.dir, b)
		return cmp.Or(once(twice), b.Check())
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

// bucketOver returns the versioned bucket that dir is or lies in, or nil. through is the first name on the way
// from the bucket down to dir; "" if dir is the bucket.
func (t *Tree) bucketOver(dir uint64) (_ *bucket, through string) {
	if t.buckets.Len() == 0 {
		return nil, ""
	}
	for n, ok := t.dirs.Get(dir); ok; n, ok = t.dirs.Get(n.Parent) {
		if b := t.buckets.get(n.ID); b != nil {
			return b, through
		}
		through = n.Name
	}
	return nil, ""
}

// bucketAt returns the bucket that keeps the versions of a file at a place, or nil. Multipart
// uploads have none.
func (t *Tree) bucketAt(at Location) *bucket {
	b, through := t.bucketOver(at.deepest)
	if through == "" && len(at.Missing) > 0 {
		through = at.Missing[0]
	}
	if through == dfs.MultipartDir {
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
			for range len(path.Names()) - 1 - i {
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
			t.climb(id, func(dir uint64) { found = found || dir == top.ID })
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

// SetBucket changes the settings of the directory dir, which is at path. An empty Versioning stays
// as it is, and so does object lock unless change has it. Errors: dfs.Invalid, dfs.Conflict,
// dfs.TooLarge.
func (t *Tree) SetBucket(dir *Inode, path dfs.Path, change dfs.BucketConfig) error {
	b := bucket{dir: dir.ID}
	if old := t.buckets.get(dir.ID); old != nil {
		b = *old
	} else if err := t.checkNewBucket(dir, path); err != nil {
		return err
	}
	if b.Versioning = cmp.Or(change.Versioning, b.Versioning); change.ObjectLock {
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
	case above != nil || t.holdsBucket(dir, func(*bucket) bool { return true }):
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
	if inside := t.accounts.below.of(top.ID); int64(t.links.records.Len()) <= inside.Files+inside.Directories {
		for n := range t.links.records.Scan {
			t.climb(n.Parent, func(dir uint64) { found = found || dir == top.ID })
		}
		return found
	}
	t.Children(top.ID, "", func(n *Inode) bool {
		found = n.Linked() || n.Directory && t.holdsLinks(n)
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

// CheckDeparture refuses to take a directory from its path, in whatever way, when that would get
// past versioning or object lock. Errors: dfs.CrossDevice, dfs.Retained.
func (t *Tree) CheckDeparture(n *Inode, path dfs.Path) error {
	if !n.Directory || t.buckets.Len() == 0 {
		return nil
	}
	// Each file of a directory inside a versioned bucket would need a delete marker.
	if t.buckets.get(n.ID) == nil && t.Versioned(n.ID) && t.firstChild(n.ID) != nil {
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

// checkArrival is CheckDeparture for the place that n is moved or copied to.
func (t *Tree) checkArrival(n *Inode, at Location, path dfs.Path) error {
	if b, _ := t.bucketOver(at.deepest); b == nil || !n.Directory {
		return nil
	}
	if t.holdsBucket(n, func(*bucket) bool { return true }) {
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
