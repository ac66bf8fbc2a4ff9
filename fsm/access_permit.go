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

// This file has the rules of authorization that several commands share.

// userCommand is a command that callers other than admins may ask for. Its permit authorizes the caller, and changes
// nothing.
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

// ownUpload returns an open upload of the caller. The upload of another key is reported as gone.
func (v View) ownUpload(id dfs.UploadID) (*upload.Upload, error) {
	u, err := v.state.store.Open.Get(id)
	if err == nil && u.Key != v.Key() {
		return nil, upload.Gone(id)
	}
	return u, err
}

// authorizeUpload authorizes a step of an open upload. The upload must be the caller's, and the caller must still be
// allowed to make the file: the directory may have been moved, or a grant revoked.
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
		return nil // the directory is deleted, so the commit will fail with a better message
	}
	if path, err := dfs.ParsePath(dir + "/" + u.Name); err != nil || v.authorizeFile(path, u.Overwrite) != nil {
		return dfs.Errorf(dfs.Forbidden, "key %s may not make %q any more: a grant was revoked, or the directory was moved", v.Key(), u.Name)
	}
	return nil
}

// authorizeWrite authorizes making a file at a path, and whatever else the conditions, which may be nil, ask for.
func (v View) authorizeWrite(path dfs.Path, overwrite bool, conditions *dfs.Conditions) error {
	t := orZero(conditions)
	if t.Object != nil {
		return v.authorizeObjectWrite(path, overwrite, conditions)
	}
	onlyAtPath := t.Inode == 0 && t.Consume.IsZero()
	if onlyAtPath && v.ownsMultipart(path.Parent()) { // a part of the caller's own multipart upload
		return nil
	}
	err := v.authorizeFile(path, overwrite || t.Append)
	if err == nil && t.Append {
		// A policy that allows PutObject allows only whole objects. To append to a file needs the right to write.
		if !v.Rights.May(dfs.RightWrite, path) && v.isFile(path) {
			err = v.Authorize(dfs.RightWrite, path)
		}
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

// authorizeRemoval authorizes deleting what is at a path. See authorizeDeparture.
func (v View) authorizeRemoval(path dfs.Path) error { return v.authorizeDeparture(path, dfs.Path{}) }

// authorizeDeparture authorizes moving what is at path to another path or, if to is zero, deleting it. It also keeps
// a user from getting rid of a quota or of scheduled snapshots along with their directory.
func (v View) authorizeDeparture(path, to dfs.Path) error {
	if err := v.authorizeDelete(path); err != nil {
		return err
	}
	dir, err := v.state.tree.Directory(path)
	if err != nil {
		return nil // only directories have quotas and snapshots
	}
	scheduleErr := v.authorizeScheduled(dir, path)
	refusedMove := scheduleErr != nil && !to.IsZero()
	if refusedMove && v.keepsScheduledSafe(path, to) {
		scheduleErr = nil
	}
	return cmp.Or(v.authorizeQuotas(dir, path), scheduleErr)
}

// authorizeQuotas authorizes the quotas that leave or reach a path along with a directory.
func (v View) authorizeQuotas(dir *tree.Inode, path dfs.Path) error {
	if v.state.tree.QuotaOf(dir) != (dfs.Quota{}) {
		return v.authorizeQuota(path) // whoever may change this quota may also change those below
	}
	if v.state.level < GrantsLevel || v.May(dfs.RightOwn, path) {
		return nil
	}
	if v.state.tree.HasQuotaBelow(dir) {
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
	// A caller who may not read the path gets that rejection instead, which does not reveal the directory.
	return cmp.Or(v.Authorize(dfs.RightRead, path),
		dfs.Errorf(dfs.Forbidden, "key %s may not change the quota of %s, or take it away with the directory; that needs own on a directory above it, or admin", v.Key(), path))
}

// OwnsTrashed tells whether the caller is an admin, or has deleted the item and may still write where it was.
func (v View) OwnsTrashed(item *tree.Trashed) bool {
	if v.Admin() {
		return true
	}
	return item.Key == v.Key() && v.upTo(onlyWay).May(dfs.RightWrite, item.Path)
}

// LostToAdmin tells whether an admin, or the cluster itself, has deleted the item from a directory where the
// caller may write. The caller may restore such an item, but not destroy it.
//
// That directory is the lowest one above the item that is still in place, with the same inode. So whoever gets a new
// directory at an old path gets no old items. Neither the item, nor a directory between the two, may be closed to the
// caller.
func (v View) LostToAdmin(item *tree.Trashed) bool {
	origin := item.Origin() // the inodes of the directories that were above the item, from the top
	dir := item.Path.Parent()
	originKnown := v.state.level >= dfs.Level012 && len(origin) == len(dir.Names())
	byAdmin := item.Key == "" || v.state.keys.Get(item.Key).IsAdmin()
	if !originKnown || !byAdmin || v.Key() == dfs.Anonymous {
		return false
	}
	if _, n := v.state.tree.InTrash(item.ID); !v.Passes(n.Attributes(), n.Directory) {
		return false
	}
	// Climb to the lowest directory that is still in place.
	for _, id := range slices.Backward(origin) {
		if current, err := v.state.tree.Directory(dir); err == nil && current.ID == id {
			break
		}
		if former, exists := v.state.tree.DirectoryByID(id); !exists || !v.Passes(former.Attributes(), true) {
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
		item, _ := v.state.tree.InTrash(id)
		if item == nil {
			continue // the command deals with an unknown ID
		}
		if !v.OwnsTrashed(item) && !v.LostToAdmin(item) {
			return notInTrash(id)
		}
	}
	return nil
}

// authorizeLease authorizes a lock on a path or, for the zero Path, a session.
func (v View) authorizeLease(path dfs.Path) error {
	if v.mayLockOffsite(path) {
		return nil
	}
	if !path.IsZero() {
		return v.Authorize(dfs.RightWrite, path)
	}
	// A session needs a key that may be able to read something, by a bucket policy or by a grant.
	policyMayAllow := v.state.level >= dfs.PolicyEditsLevel && v.state.buckets.Policies > 0
	mayRead := policyMayAllow || v.Anywhere(dfs.RightRead)
	if v.Key() == dfs.Anonymous || !mayRead {
		return dfs.Errorf(dfs.Forbidden, "key %s may open no session; that needs a key with a grant to read", v.Key())
	}
	return nil
}

// authorizeRenewal authorizes renewing a lease as if it were taken anew, so that no lease outlives its grants.
func (v View) authorizeRenewal(token uint64) error {
	if err := v.ownLease(token); err != nil {
		return err
	}
	l, _ := v.state.leases.Get(token)
	return v.authorizeLease(l.Path)
}

// ownLease refuses a lease that the caller does not hold. The lease of another key is reported as gone.
func (v View) ownLease(token uint64) error {
	if l, ok := v.state.leases.Get(token); !ok || l.Key != v.Key() {
		return lease.Gone(token)
	}
	return nil
}
