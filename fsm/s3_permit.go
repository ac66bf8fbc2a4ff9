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

// action returns the S3 action for r: the given one, or its variant for versions if r names a version.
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

// committing returns the view for the last step of a write by key. In that view, the conditions of policies see the
// lock that the object gets, or that it gets none. Earlier steps do not know the lock. The conditions t may be nil.
func (v View) committing(t *dfs.Conditions) View {
	if t != nil && t.Object != nil {
		v.Rights = v.WithLock(&t.Object.Lock)
	}
	return v
}

// authorizeObjectWrite is authorizeWrite for a write by key. It makes every check, and returns the first rejection.
func (v View) authorizeObjectWrite(bucket dfs.Path, overwrite bool, t *dfs.Conditions) (err error) {
	key := t.Object.Key
	setsLock := t.Object.Lock != (dfs.ObjectLock{})
	if setsLock {
		v = v.committing(t)
	}
	slot, _ := v.state.tree.Locate(bucket, key) // the slot is empty if the bucket is missing
	replaces := overwrite && slot.Current != nil
	conditional := t.Object.Match != (dfs.ObjectMatch{})
	right := dfs.RightAdd
	if replaces || conditional || setsLock {
		right = dfs.RightWrite
	}
	demand := func(action string, right dfs.Right) {
		err = cmp.Or(err, v.authorizeObject(action, right, bucket, key, slot.Current))
	}
	demand(iam.PutObject, right)
	if t.Object.Source != 0 { // the content is copied from that version
		source := v.state.tree.Version(&slot, t.Object.Source)
		err = cmp.Or(err, v.authorizeObject(iam.GetObjectVersion, dfs.RightRead, bucket, key, source))
	}
	if t.Object.Lock.Mode != "" {
		demand(iam.PutObjectRetention, dfs.RightWrite)
	}
	if t.Object.Lock.Hold {
		demand(iam.PutObjectLegalHold, dfs.RightWrite)
	}
	err = cmp.Or(err, v.authorizeTags(t.Attributes, bucket, key), v.authorizeFolder(bucket, key, t.Attributes))
	err = cmp.Or(err, v.authorizeImplied(t.Attributes, bucket, key))
	if t.Attributes.HasSettings() {
		at := dfs.KeyPath(bucket, key)
		err = cmp.Or(err, v.Authorize(dfs.RightWrite, at), v.authorizeSettings(at, t.Attributes))
	}
	if slot.Blocker != nil { // a file with the name of a needed directory is moved aside, so its path changes
		blockerKey := v.state.tree.KeyOf(slot.Top, slot.Blocker)
		err = cmp.Or(err, v.authorizeObject(iam.PutObject, dfs.RightWrite, bucket, blockerKey, slot.Blocker))
	}
	if !t.Consume.IsZero() && !v.ownsMultipart(t.Consume) {
		err = cmp.Or(err, v.authorizeRemoval(t.Consume))
	}
	return err
}

// findReadable is like find with the right to read. It also finds a noncurrent version by its inode, and the parts
// of the caller's multipart uploads.
func (v View) findReadable(t Target) (tree.Ref, dfs.Path, error) {
	if t.Inode != 0 {
		n, bucket, key := v.state.tree.Noncurrent(t.Inode)
		if n != nil && v.authorizeObject(iam.GetObjectVersion, dfs.RightRead, bucket, key, n) == nil {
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
