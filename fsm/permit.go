package fsm

import (
	"cmp"

	"github.com/dfs-go/dfs-go/fsm/lease"
	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/fsm/upload"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

// Permit refuses a command that the caller may not ask for. A command that is not listed
// here is for admins alone.
func (v View) Permit(command Command) error {
	if v.Admin() {
		return nil
	}
	if handled, err := v.permitObject(command); handled {
		return err
	}
	switch c := command.(type) {
	case *Mkdir:
		attributes := orZero(c.Terms).Attributes
		if _, object := attributes.Get(dfs.AttrETag); object {
			if err := v.demandTags(attributes, c.Path.Parent(), c.Path.Name()+"/"); err != nil {
				return err
			}
		}
		if _, deletes := attributes.Get(dfs.AttrLifecycle); deletes && v.state.level >= FacesLevel || attributes.HasSettings() && v.state.level >= GrantsLevel {
			return cmp.Or(v.Demand(dfs.RightWrite, c.Path), v.demandSettings(c.Path, attributes))
		}
		return v.Demand(dfs.RightAdd, c.Path)
	case *BeginUpload:
		return v.demandWrite(c.Path, c.Overwrite, c.Terms)
	case *PutFile:
		return v.demandWrite(c.Path, c.Overwrite, c.Terms)
	case *AddChunks:
		return v.demandUpload(c.Upload, nil)
	case *ClaimChunk:
		_, err := v.ScopeOf(c.Upload)
		return err
	case *Commit:
		return v.demandUpload(c.Upload, c.Terms)
	case *AbortUpload:
		_, err := v.ownUpload(c.Upload)
		return err
	case *Delete:
		if orZero(c.Terms).Prune {
			return cmp.Or(v.demandRemoval(c.Path), v.demandImplicit(c.Path))
		}
		return v.demandRemoval(c.Path)
	case *SetReplication:
		return v.Demand(dfs.RightWrite, c.Path)
	case *Rename:
		return cmp.Or(v.demandRemoval(c.From), v.demandRemoval(c.To), v.demandMove(c), v.demandTransfer(nil, c.From, c.To, dfs.RightWrite))
	case *RenameWithTrash:
		return v.Permit(&Rename{From: c.From, To: c.To})
	case *Adopt:
		_, _, err := v.findReadable(c.Source)
		return cmp.Or(v.demandUpload(c.Upload, nil), err)
	case *Write:
		return v.demandEdit(c)
	case *Link:
		return v.demandLink(c)
	case *SetAttributes:
		return v.demandAttributes(c)
	case *CreateBucket:
		return v.demandCreateBucket(c)
	case *SetBucketAccess:
		return v.demandSetting(c)
	case *Symlink:
		return v.demandFile(c.Path, c.Overwrite)
	case *Copy:
		return v.demandCopy(c)
	case *TakeSnapshot:
		return v.demandSnapshot(c.Path, c.Name)
	case *DeleteSnapshot:
		return v.demandSnapshot(c.Path, c.Name)
	case *ScheduleSnapshots:
		return v.demandSchedule(c.Path)
	case *ReportOffsite:
		return v.Demand(dfs.RightBackup, c.Path)
	case *SetQuota:
		return v.demandQuota(c.Path)
	case *Restore:
		return cmp.Or(v.demandTrash(c.ID), v.Demand(dfs.RightAdd, c.To), v.demandRestore(c), v.demandUntrash(c))
	case *EmptyTrash:
		return v.demandTrash(c.IDs...)
	case *TakeLease:
		return v.demandLease(c.Path)
	case *RenewLease:
		return v.demandRenewal(c.Token)
	case *EndLease:
		return v.ownLease(c.Token)
	case *Pin:
		return cmp.Or(v.demandRenewal(c.Session), v.Demand(dfs.RightRead, c.Path))
	case *Unpin:
		return v.demandRenewal(c.Session)
	case refCommand:
		return c.permit(v)
	case *AddKey:
		if v.Anywhere(dfs.RightOwn) {
			return nil // which grants it can give, access.Keys judges
		}
	case *RenewKey:
		return v.state.keys.DemandKey(v.Rights, c.ID)
	case *RemoveKey:
		return v.state.keys.DemandKey(v.Rights, c.ID)
	case *ChangeGrants:
		return v.state.keys.DemandKey(v.Rights, c.ID)
	}
	return dfs.Errorf(dfs.Forbidden, "key %s may not do this; it needs the grant admin", v.Key())
}

// demandFile judges a file that is to appear. To replace one needs more than to add one.
func (v View) demandFile(path dfs.Path, overwrite bool) error {
	if err := v.Demand(dfs.RightAdd, path); err != nil || !overwrite {
		return err
	}
	if n, err := v.state.tree.Lookup(path); err == nil && !n.Directory {
		return v.demandAction(iam.PutObject, dfs.RightWrite, path)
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

// demandUpload also looks whether the key may still make the file: the directory may have
// been moved, or a grant revoked.
func (v View) demandUpload(id dfs.UploadID, terms *dfs.Terms) error {
	u, err := v.ownUpload(id)
	if err != nil {
		return err
	}
	if !u.Late.IsZero() {
		return v.demandWrite(u.Late, u.Overwrite, terms)
	}
	dir, there := v.state.tree.PathOf(u.Parent)
	if !there {
		return nil // no commit can succeed, and each says why
	}
	if path, err := dfs.ParsePath(dir + "/" + u.Name); err != nil || v.demandFile(path, u.Overwrite) != nil {
		return dfs.Errorf(dfs.Forbidden, "key %s may not make %q any more: a grant was revoked, or the directory was moved", v.Key(), u.Name)
	}
	return nil
}

// demandWrite is demandFile with what the terms, which may be nil, touch besides.
func (v View) demandWrite(path dfs.Path, overwrite bool, terms *dfs.Terms) error {
	t := orZero(terms)
	err := v.demandFile(path, overwrite || t.Append)
	if err == nil && t.Append && !v.Rights.May(dfs.RightWrite, path) && v.isFile(path) { // a policy allows only whole objects
		err = v.Demand(dfs.RightWrite, path)
	}
	if err == nil && t.Inode != 0 {
		_, path, err = v.find(dfs.RightWrite, Target{path, t.Inode})
	}
	if err == nil {
		err = v.demandTagsAt(t.Attributes, path)
	}
	if err == nil && !t.Consume.IsZero() {
		err = v.demandRemoval(t.Consume)
	}
	return err
}

// demandRemoval also keeps a user from getting rid of a quota along with its directory.
func (v View) demandRemoval(path dfs.Path) error {
	if err := v.demandDelete(path); err != nil {
		return err
	}
	if dir, err := v.state.tree.Directory(path); err == nil {
		return v.demandQuotas(dir, path)
	}
	return nil
}

// demandQuotas judges the quotas that leave or reach a path along with a directory.
func (v View) demandQuotas(dir *tree.Inode, path dfs.Path) error {
	switch {
	case v.state.tree.QuotaOf(dir) != dfs.Quota{}:
		return v.demandQuota(path) // whoever passes also owns all below
	case v.state.level >= GrantsLevel && !v.May(dfs.RightOwn, path) && v.state.tree.HasQuotaBelow(dir):
		return dfs.Errorf(dfs.Forbidden, "key %s may not do this: a directory in %s has a quota, or would bring one; remove that quota first, or ask for the grant own:%[2]s", v.Key(), path)
	}
	return nil
}

// demandMove keeps a rename from bringing a quota to where the caller could set none.
func (v View) demandMove(c *Rename) error {
	if v.state.level < GrantsLevel {
		return nil
	}
	if dir, err := v.state.tree.Directory(c.From); err == nil {
		return v.demandQuotas(dir, c.To)
	}
	return nil
}

// demandRestore keeps a directory from the trash from bringing quotas or snapshots to where the
// caller could make none.
func (v View) demandRestore(c *Restore) error {
	item, dir := v.state.tree.InTrash(c.ID)
	if v.state.level < GrantsLevel || item == nil || !dir.Directory || c.To == item.Path {
		return nil
	}
	if inside, _ := v.state.tree.Usage(dir); inside.Snapshots > 0 && !v.May(dfs.RightWrite, c.To) {
		return dfs.Errorf(dfs.Forbidden, "key %s may only add at %s, and this directory has snapshots; restore it where the key may write, and copy it from there", v.Key(), c.To)
	}
	return v.demandQuotas(dir, c.To)
}

// demandQuota leaves a quota to those above the directory: its own users are whom it bounds.
func (v View) demandQuota(path dfs.Path) error {
	if !path.IsRoot() && v.May(dfs.RightOwn, path.Parent()) {
		return nil
	}
	return cmp.Or(v.Demand(dfs.RightRead, path),
		dfs.Errorf(dfs.Forbidden, "key %s may not change the quota of %s, or take it away with the directory; that needs own on a directory above it, or admin", v.Key(), path))
}

func (v View) demandCopy(c *Copy) error {
	err := cmp.Or(v.Demand(dfs.RightRead, c.From), v.Demand(dfs.RightAdd, c.To), v.demandTransfer(nil, c.From, c.To, dfs.RightAdd))
	if _, missing := v.state.tree.Lookup(c.To); missing == nil && c.Replaces() {
		err = cmp.Or(err, v.demandRemoval(c.To))
	}
	if c.Job != 0 {
		err = cmp.Or(err, v.ownLease(c.Job))
	}
	return err
}

// OwnsTrashed tells whether the caller has deleted something, and still may write where it was.
func (v View) OwnsTrashed(item *tree.Trashed) bool {
	return v.Admin() || item.Key == v.Key() && v.May(dfs.RightWrite, item.Path)
}

func (v View) demandTrash(ids ...string) error {
	if !v.Anywhere(dfs.RightWrite) {
		return dfs.Errorf(dfs.Forbidden, "key %s has no trash; that needs a grant to write", v.Key())
	}
	for _, id := range ids {
		if item, _ := v.state.tree.InTrash(id); item != nil && !v.OwnsTrashed(item) {
			return notInTrash(id)
		}
	}
	return nil
}

// demandLease judges a lock, or for the zero Path a session.
func (v View) demandLease(path dfs.Path) error {
	switch {
	case v.mayLockOffsite(path):
	case !path.IsZero():
		return v.Demand(dfs.RightWrite, path)
	case v.Key() == dfs.Anonymous || !v.Anywhere(dfs.RightRead):
		return dfs.Errorf(dfs.Forbidden, "key %s may open no session; that needs a key with a grant to read", v.Key())
	}
	return nil
}

// demandRenewal lets no lease outlive the grants that it was taken with.
func (v View) demandRenewal(token uint64) error {
	if err := v.ownLease(token); err != nil {
		return err
	}
	l, _ := v.state.leases.Get(token)
	return v.demandLease(l.Path)
}

// ownLease hides the leases of other keys.
func (v View) ownLease(token uint64) error {
	if l, ok := v.state.leases.Get(token); !ok || l.Key != v.Key() {
		return lease.Gone(token)
	}
	return nil
}
