package tree

import (
	"iter"

	"github.com/dfs-go/dfs-go/fsm/internal/ordered"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// versionCount is a number of noncurrent versions and delete markers.
type versionCount struct {
	all     int64
	charged int64 // those that count as files in a dfs.Usage: all but the empty ones
}

func (c versionCount) plus(other versionCount) versionCount {
	return versionCount{c.all + other.all, c.charged + other.charged}
}

// versionCounts has the count of each versioned directory, unless that is zero. Only queries read it.
type versionCounts struct {
	ordered.Map[uint64, versionCount]
}

func newVersionCounts() versionCounts { return versionCounts{ordered.NewMap[uint64, versionCount]()} }

// add counts a noncurrent record in (sign 1) or out (sign -1). It ignores other records.
func (c versionCounts) add(n *Inode, sign int64) {
	v := n.asNoncurrent()
	if v == nil {
		return
	}
	count, _ := c.Get(v.bucket)
	count = count.plus(versionCount{all: sign, charged: sign * n.ownUsage().Files})
	if count.all == 0 {
		c.Delete(v.bucket)
	} else {
		c.Set(v.bucket, count)
	}
}

// BucketUsage is what a directory holds, in the terms of S3.
type BucketUsage struct {
	Name     string
	Bytes    int64 // with noncurrent versions and the parts of unfinished uploads
	Objects  int64 // current files
	Versions int64 // noncurrent versions and delete markers
	Quota    dfs.Quota
	Charged  dfs.Usage // what counts toward the quota
}

// BucketUsages yields the usage of each directory in root, in the order of their names; nothing if root is no
// directory. Its time grows with the entries of root, and not with what they hold.
func (t *Tree) BucketUsages(root dfs.Path) iter.Seq[BucketUsage] {
	return func(yield func(BucketUsage) bool) {
		top, err := t.Directory(root)
		if err != nil {
			return
		}
		// Versioning may be set on a directory deep inside an S3 bucket, so add each count to all directories above.
		versions := make(map[uint64]versionCount)
		for versioned, count := range t.byKey.counts.Scan {
			t.climb(versioned, func(dir uint64) { versions[dir] = versions[dir].plus(count) })
		}
		t.Children(top.ID, "", func(n *Inode) bool {
			return !n.Directory || yield(t.bucketUsage(n, versions[n.ID]))
		})
	}
}

func (t *Tree) bucketUsage(dir *Inode, versions versionCount) BucketUsage {
	live := t.accounts.below.of(dir.ID)
	// live.Files also counts noncurrent versions, folder objects and the parts of uploads.
	objects := live.Files - versions.charged - t.FoldersBelow(dir.ID)
	if uploads := t.Child(dir.ID, dfs.MultipartDir); uploads != nil {
		objects -= t.accounts.below.of(uploads.ID).Files
	}
	return BucketUsage{
		Name: dir.Name, Bytes: live.Bytes, Objects: objects, Versions: versions.all,
		Quota: t.QuotaOf(dir), Charged: t.accounts.used(dir.ID),
	}
}
