package tree

import "github.com/dfs-go/dfs-go/internal/dfs"

// File systems create a file before they write to it. That empty file is a placeholder. If the bucket's default
// retention locked it, the first write could not replace it (see amends), and an empty version would stay.

// isPlaceholder tells whether n is an empty file that did not come through S3.
func (n *Inode) isPlaceholder() bool {
	_, put := n.Attributes().Get(dfs.AttrETag)
	return n.isObject() && n.Size == 0 && !put
}

// WrittenInPlace tells whether a version was made as file systems do it, and not by an upload or a rename.
func (n *Inode) WrittenInPlace() bool { return n.getObject().writer != 0 || n.isPlaceholder() }

// RetainsByDefault tells whether new versions of a file get a retention from their bucket.
func (t *Tree) RetainsByDefault(n *Inode) bool {
	b := t.bucketAt(n.Location())
	return b != nil && b.Default.Mode != ""
}

// ReleasePlaceholder removes the default retention from n, if n is a placeholder. n must be a version that the
// current command has made.
func (t *Tree) ReleasePlaceholder(n *Inode) {
	if n.isPlaceholder() && t.RetainsByDefault(n) {
		t.changeObject(n, func(o *object) { o.lock = dfs.ObjectLock{} })
	}
}

// RetainPlaceholder gives the default retention, counted from now, to a placeholder that has stayed empty.
func (t *Tree) RetainPlaceholder(n *Inode, now int64) {
	if n.isPlaceholder() && n.Lock().Mode == "" && t.RetainsByDefault(n) {
		t.changeObject(n, func(o *object) { o.lock.Retention = t.bucketAt(n.Location()).Default.From(now) })
	}
}
