package fsm

import (
	"cmp"
	"slices"

	"github.com/dfs-go/dfs-go/fsm/internal/upload"
	"github.com/dfs-go/dfs-go/fsm/lease"
	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

// userCommand is a command that others than admins may ask for. Its permit stands beside its apply,
// and changes nothing. This file has the rules that several commands share.
type userCommand interface{ permit(View) error }

// Permit refuses a command that the caller may not ask for.
func (v View) Permit(command Command) error {
	if c, ok := command.(userCommand); ok && !v.Admin() {
		return c.permit(v)
	}
	return v.authorizeAdmin()
}

func (v View) authorizeAdmin() error {
	if v.Admin() {
		return nil
	}
	return dfs.Errorf(dfs.Forbidden, "key %s may not do this; it needs the grant admin", v.Key())
}

// authorizeFile authorizes making a file at a path. A new file needs the right to add, and replacing one needs the
// right to write.
func (v View) authorizeFile(path dfs.Path, overwrite bool) error {
	if err := v.Authorize(dfs.RightAdd, path); err != nil || !overwrite {
		return err
	}
	if n, err := v.state.tree.Lookup(path); err == nil && !n.Directory {
		return v.authorize(v.requestAt(iam.PutObject, dfs.RightWrite, path, n))
	}
	return nil
}

// ownUpload hides the uploads of other keys.
func (v View) ownUpload(id dfs.UploadID) (*upload.Upload, error) {
	u, err := v.state.store.Open.Get(id)
	if err == nil && u.Key != v.Key() {
		return nil, upload.Gone(id)
	}
	return u, err
}

// authorizeUpload also looks whether the key may still make the file: the directory may have
// been moved, or a grant revoked.
func (v View) authorizeUpload(id dfs.UploadID, conditions *dfs.Conditions) error {
	u, err := v.ownUpload(id)
	if err != nil {
		return err
	}
	if !u.Late.IsZero() {
		return v.authorizeWrite(u.Late, u.Overwrite, conditionsOf(u, conditions))
	}
	dir, there := v.state.tree.PathOf(u.Parent)
	if !there {
		return nil // no commit can succeed, and each says why
	}
	if path, err := dfs.ParsePath(dir + "/" + u.Name); err != nil || v.authorizeFile(path, u.Overwrite) != nil {
		return dfs.Errorf(dfs.Forbidden, "key %s may not make %q any more: a grant was revoked, or the directory was moved", v.Key(), u.Name)
	}
	return nil
}

// authorizeWrite is authorizeFile, plus the rights for whatever else the conditions touch. They may be nil.
func (v View) authorizeWrite(path dfs.Path, overwrite bool, conditions *dfs.Conditions) error {
	t := orZero(conditions)
	switch {
	case t.Object != nil:
		return v.authorizeObjectWrite(path, overwrite, conditions)
	case t.Inode == 0 && t.Consume.IsZero() && v.ownsMultipart(path.Parent()): // a part of the caller's own multipart upload
		return nil
	}
	err := v.authorizeFile(path, overwrite || t.Append)
	if err == nil && t.Append && !v.Rights.May(dfs.RightWrite, path) && v.isFile(path) { // a policy allows only whole objects
		err = v.Authorize(dfs.RightWrite, path)
	}
	if err == nil && t.Inode != 0 {
		_, path, err = v.find(dfs.RightWrite, Target{path, t.Inode})
	}
	if err == nil {
		err = v.authorizeTagsAt(t.Attributes, path)
	}
	if err == nil && !t.Consume.IsZero() {
		err = v.authorizeRemoval(t.Consume)
	}
	return err
}

// authorizeRemoval also keeps a user from getting rid of a quota or of scheduled snapshots along with its directory.
func (v View) authorizeRemoval(path dfs.Path) error { return v.authorizeDeparture(path, dfs.Path{}) }

// authorizeDeparture is authorizeRemoval for what moves to another path, or with the zero Path is deleted.
func (v View) authorizeDeparture(path, to dfs.Path) error {
	if err := v.authorizeDelete(path); err != nil {
		return err
	}
	dir, missing := v.state.tree.Directory(path)
	if missing != nil {
		return nil
	}
	rejection := v.authorizeScheduled(dir, path)
	if rejection != nil && !to.IsZero() && v.keepsScheduledSafe(path, to) {
		rejection = nil
	}
	return cmp.Or(v.authorizeQuotas(dir, path), rejection)
}

// authorizeQuotas authorizes the quotas that leave or reach a path along with a directory.
func (v View) authorizeQuotas(dir *tree.Inode, path dfs.Path) error {
	switch {
	case v.state.tree.QuotaOf(dir) != dfs.Quota{}: // the directory itself has a quota
		return v.authorizeQuota(path) // whoever passes also owns all below
	case v.state.level >= GrantsLevel && !v.May(dfs.RightOwn, path) && v.state.tree.HasQuotaBelow(dir):
		return dfs.Errorf(dfs.Forbidden, "key %s may not do this: a directory in %s has a quota, or would bring one; remove that quota first, or ask for the grant own:%[2]s", v.Key(), path)
	}
	return nil
}

// authorizeQuota leaves a quota to the owners of a directory above it. The users of the directory itself must not
// change the quota that limits them.
func (v View) authorizeQuota(path dfs.Path) error {
	if !path.IsRoot() && v.May(dfs.RightOwn, path.Parent()) {
		return nil
	}
	return cmp.Or(v.Authorize(dfs.RightRead, path),
		dfs.Errorf(dfs.Forbidden, "key %s may not change the quota of %s, or take it away with the directory; that needs own on a directory above it, or admin", v.Key(), path))
}

// OwnsTrashed tells whether the caller has deleted something, and still may write where it was.
func (v View) OwnsTrashed(item *tree.Trashed) bool {
	return v.Admin() || item.Key == v.Key() && v.upTo(onlyWay).May(dfs.RightWrite, item.Path)
}

// LostToAdmin tells whether an admin, or the cluster itself, has deleted the item from a directory where the
// caller may write. The caller may restore such an item, but not destroy it.
//
// The directory must be the same inode as then, so that whoever gets a new directory at that path gets nothing. No
// directory between it and the item may be closed to the caller.
func (v View) LostToAdmin(item *tree.Trashed) bool {
	t, origin, dir := v.state.tree, item.Origin(), item.Path.Parent()
	byAdmin := item.Key == "" || v.state.keys.Get(item.Key).IsAdmin()
	if v.state.level < dfs.Level012 || !byAdmin || v.Key() == dfs.Anonymous || len(origin) != len(dir.Names()) {
		return false
	}
	if _, n := t.InTrash(item.ID); !v.Passes(n.Attributes(), n.Directory) {
		return false
	}
	// Origin has the inodes of the directories that were above the item. Climb to the lowest that is still in place.
	for _, id := range slices.Backward(origin) {
		if now, err := t.Directory(dir); err == nil && now.ID == id {
			break
		}
		if former, exists := t.DirectoryByID(id); !exists || !v.Passes(former.Attributes(), true) {
			return false
		}
		dir = dir.Parent()
	}
	return v.May(dfs.RightWrite, dir) && v.upTo(onlyWay).May(dfs.RightWrite, item.Path)
}

// authorizeTrash refuses the items that the caller may not restore.
func (v View) authorizeTrash(ids ...string) error {
	if !v.Anywhere(dfs.RightWrite) {
		return dfs.Errorf(dfs.Forbidden, "key %s has no trash; that needs a grant to write", v.Key())
	}
	for _, id := range ids {
		if item, _ := v.state.tree.InTrash(id); item != nil && !v.OwnsTrashed(item) && !v.LostToAdmin(item) {
			return notInTrash(id)
		}
	}
	return nil
}

// authorizeLease authorizes a lock on a path or, for the zero Path, a session.
func (v View) authorizeLease(path dfs.Path) error {
	switch {
	case v.mayLockOffsite(path): // allowed: the lock of the caller's own off-site runs
	case !path.IsZero(): // a lock; the cases below are sessions
		return v.Authorize(dfs.RightWrite, path)
	case v.Key() != dfs.Anonymous && v.state.level >= dfs.PolicyEditsLevel && v.state.buckets.Policies > 0: // a bucket policy may let the key read
	case v.Key() == dfs.Anonymous || !v.Anywhere(dfs.RightRead):
		return dfs.Errorf(dfs.Forbidden, "key %s may open no session; that needs a key with a grant to read", v.Key())
	}
	return nil
}

// authorizeRenewal lets no lease outlive the grants that it was taken with.
func (v View) authorizeRenewal(token uint64) error {
	if err := v.ownLease(token); err != nil {
		return err
	}
	l, _ := v.state.leases.Get(token)
	return v.authorizeLease(l.Path)
}

// ownLease hides the leases of other keys.
func (v View) ownLease(token uint64) error {
	if l, ok := v.state.leases.Get(token); !ok || l.Key != v.Key() {
		return lease.Gone(token)
	}
	return nil
}
