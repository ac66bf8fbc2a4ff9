package fsm

import (
	"cmp"
	"slices"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

// This file authorizes S3 requests that name an object by its key: writes, reads of versions, and changes of locks.

// action returns the form that an action has for what r names.
func (r *ObjectRef) action(current string) string {
	if r.Version != 0 {
		return iam.Versioned(current)
	}
	return current
}

// versionOf returns what a reference names, or nil.
func (v View) versionOf(ref *ObjectRef) *tree.Inode {
	slot, err := v.state.tree.Locate(ref.Bucket, ref.Key)
	if err != nil {
		return nil
	}
	return v.state.tree.Version(&slot, ref.Version)
}

// authorizeBypass authorizes a request to bypass a retention in governance mode. It ignores Release.Bypass if n has
// no such retention, because tools send that flag with every request.
func (v View) authorizeBypass(ref *ObjectRef, release Release, n *tree.Inode) error {
	if !release.Bypass || n == nil || n.Lock().Mode != dfs.Governance {
		return nil
	}
	return v.authorizeRelease(iam.BypassGovernanceRetention, ref, n)
}

// authorizeRelease authorizes weakening the lock of n. The policy of a bucket that is nested inside the bucket
// with object lock can deny that, but cannot allow it, because the nested bucket may have another owner.
func (v View) authorizeRelease(action string, ref *ObjectRef, n *tree.Inode) error {
	q := v.objectRequest(action, dfs.RightOwn, ref.Bucket, ref.Key, n)
	if v.Denies(q) {
		return v.rejection(q)
	}
	_, locked := v.state.tree.BucketAround(q.Path)
	q.Above = slices.DeleteFunc(q.Above, func(s access.Scope) bool { return !locked.Within(s.Dir) })
	return v.authorize(q)
}

// committing returns the view for the step of a write that sets the object lock, or leaves the object without one.
// Earlier steps do not know the lock. The conditions t may be nil.
func (v View) committing(t *dfs.Conditions) View {
	if t != nil && t.Object != nil {
		v.Rights = v.WithLock(&t.Object.Lock)
	}
	return v
}

// authorizeObjectWrite is authorizeWrite by key; path is the bucket.
func (v View) authorizeObjectWrite(path dfs.Path, overwrite bool, t *dfs.Conditions) (err error) {
	if t.Object.Lock != (dfs.ObjectLock{}) {
		v = v.committing(t)
	}
	slot, _ := v.state.tree.Locate(path, t.Object.Key) // without the bucket it is empty
	right := dfs.RightAdd
	// To replace an object, to set a condition or to set a lock needs more than the right to add.
	if overwrite && slot.Current != nil || t.Object.Match != (dfs.ObjectMatch{}) || t.Object.Lock != (dfs.ObjectLock{}) {
		right = dfs.RightWrite
	}
	demand := func(action string, right dfs.Right) {
		err = cmp.Or(err, v.authorizeObject(action, right, path, t.Object.Key, slot.Current))
	}
	demand(iam.PutObject, right)
	if t.Object.Source != 0 { // the content is copied from that version
		err = cmp.Or(err, v.authorizeObject(iam.GetObjectVersion, dfs.RightRead, path, t.Object.Key, v.state.tree.Version(&slot, t.Object.Source)))
	}
	if t.Object.Lock.Mode != "" {
		demand(iam.PutObjectRetention, dfs.RightWrite)
	}
	if t.Object.Lock.Hold {
		demand(iam.PutObjectLegalHold, dfs.RightWrite)
	}
	err = cmp.Or(err, v.authorizeTags(t.Attributes, path, t.Object.Key), v.authorizeFolder(path, t.Object.Key, t.Attributes))
	err = cmp.Or(err, v.authorizeImplied(t.Attributes, path, t.Object.Key))
	if t.Attributes.HasSettings() {
		at := dfs.KeyPath(path, t.Object.Key)
		err = cmp.Or(err, v.Authorize(dfs.RightWrite, at), v.authorizeSettings(at, t.Attributes))
	}
	if slot.Blocker != nil { // a file with the name of a needed directory is moved aside, so its path changes
		err = cmp.Or(err, v.authorizeObject(iam.PutObject, dfs.RightWrite, path, v.state.tree.KeyOf(slot.Top, slot.Blocker), slot.Blocker))
	}
	if !t.Consume.IsZero() && !v.ownsMultipart(t.Consume) {
		err = cmp.Or(err, v.authorizeRemoval(t.Consume))
	}
	return err
}

// findReadable is find for content. By its inode it also finds a noncurrent version.
func (v View) findReadable(t Target) (tree.Ref, dfs.Path, error) {
	if t.Inode != 0 {
		if n, bucket, key := v.state.tree.Noncurrent(t.Inode); n != nil && v.authorizeObject(iam.GetObjectVersion, dfs.RightRead, bucket, key, n) == nil {
			return tree.Present(n), t.Path, nil
		}
	}
	// A caller without the right to read may still reach its own multipart upload, and the parts in it.
	if v.Authorize(dfs.RightRead, t.Path) != nil && (v.ownsMultipart(t.Path) || v.mayReadParts(t.Path.Parent())) {
		part, err := v.state.tree.Lookup(t.Path)
		err = cmp.Or(v.authorizeOpen(t.Path), err)
		if err == nil && t.Inode != 0 && part.ID != t.Inode {
			err = tree.ReplacedMeanwhile(t.Path)
		}
		return tree.Present(part), t.Path, err
	}
	return v.find(dfs.RightRead, t)
}
