package fsm

import (
	"io/fs"
	"maps"
	"strings"

	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Who owns what a command makes or changes. Copies, moves and restores keep their owners, and do not come here.

// ownNew returns the attributes, with the owner, of something that the caller makes at a path. Above is the inode of
// the deepest directory on the way that exists.
func (tx *transaction) ownNew(above uint64, path string, directory bool, a dfs.Attributes) (_ dfs.Attributes, err error) {
	if tx.level < dfs.Level012 {
		return a, nil
	}
	if tx.acting.UnixUser() != nil && !strings.Contains(path+"/", "/"+dfs.MultipartDir+"/") {
		if a, err = tx.asUser(above, directory, a); err != nil {
			return "", err
		}
	}
	if !a.ExcludesOthers(directory) {
		return withoutOwnerKey(a), nil
	}
	at, unnamed := dfs.ParsePath(path)
	switch {
	case unnamed != nil || tx.acting.upTo(ignoresPrivacy).mayFinish(at): // the caller could edit it there, or it has no path
		return tx.acting.claim(a)
	case tx.acting.AllUsers(): // it may name any owner
		return a, nil
	}
	return withoutOwnerKey(a).Without(dfs.AttrUID), nil // the caller may only add here (a drop box), for others to read
}

func withoutOwnerKey(a dfs.Attributes) dfs.Attributes {
	if _, has := a.Get(dfs.AttrOwnerKey); has {
		return a.Without(dfs.AttrOwnerKey)
	}
	return a
}

// withOwnerKeyOf adds the owning key of old, if there is one.
func withOwnerKeyOf(old, a dfs.Attributes) (dfs.Attributes, error) {
	if key, has := old.Get(dfs.AttrOwnerKey); has {
		return a.With(map[string]string{dfs.AttrOwnerKey: key})
	}
	return a, nil
}

// claim makes the caller the owner of something that excludes others.
func (v View) claim(a dfs.Attributes) (dfs.Attributes, error) {
	user := v.UnixUser()
	switch {
	// Keep the owner that it names; the operator has no name to enter.
	case v.AllUsers() && (a.Owner() != "" || v.Key() == ""):
		return a, nil
	case user == nil: // without a Unix user, the key itself is the owner
		return a.With(map[string]string{dfs.AttrOwnerKey: v.OwnerName()})
	}
	owner := map[string]string{dfs.AttrUID: dfs.FormatID(user.UID)}
	if _, has := a.Get(dfs.AttrGID); !has {
		owner[dfs.AttrGID] = dfs.FormatID(user.Groups[0])
	}
	return withoutOwnerKey(a).With(owner)
}

// asUser gives a new file or directory the owner, the group and the permissions that it would get from the
// caller's Unix user. Attributes that already name an owner or a group, as those from a mount always do, keep
// their permissions.
func (tx *transaction) asUser(above uint64, directory bool, a dfs.Attributes) (dfs.Attributes, error) {
	user := tx.acting.UnixUser()
	_, hasUID := a.Get(dfs.AttrUID)
	gid, hasGID := a.ID(dfs.AttrGID)
	parent, _ := tx.tree.DirectoryByID(above)
	dirGID, dirMode := tx.groupAbove(parent)
	setgid := dirMode&fs.ModeSetgid != 0

	added := make(map[string]string)
	if !hasUID || !tx.acting.AllUsers() {
		added[dfs.AttrUID] = dfs.FormatID(user.UID)
	}
	switch {
	// The caller may name this group, so it stays.
	case hasGID && (user.InGroup(a) || tx.acting.AllUsers() || setgid && gid == dirGID):
	case setgid: // inherit the directory's group
		added[dfs.AttrGID] = dfs.FormatID(dirGID)
	default:
		added[dfs.AttrGID] = dfs.FormatID(user.Groups[0])
	}
	_, link := a.Get(dfs.AttrTarget)
	_, hasACL := a.Get(dfs.AttrAccessACL)
	if hasUID || hasGID || hasACL || link {
		return a.With(added)
	}

	text, _ := attributesOf(parent).Get(dfs.AttrDefaultACL)
	inherited := dfs.ParsePosixACL(text)
	mode, hasMode := a.Mode()
	if !hasMode {
		if mode = 0o666; directory {
			mode = 0o777
		}
		if inherited == nil {
			mode &^= 0o022 // the usual umask, which a default ACL replaces
		}
		if setgid {
			mode = dfs.SharedMode(directory, mode, dirMode)
		}
	} else if setgid && directory {
		mode |= fs.ModeSetgid
	}
	maps.Copy(added, dfs.FirstPermissions(directory, mode, 0, inherited))
	// FirstPermissions leaves the usual modes out, so the given one must go too.
	if _, unusual := added[dfs.AttrMode]; hasMode && !unusual && inherited != nil {
		a = a.Without(dfs.AttrMode)
	}
	return a.With(added)
}

// groupAbove returns the group and the mode of the nearest directory, from dir upwards, that has a group.
func (s *tables) groupAbove(dir *tree.Inode) (uint32, fs.FileMode) {
	for ; dir != nil; dir, _ = s.tree.DirectoryByID(dir.Parent) {
		if gid, has := dir.Attributes().ID(dfs.AttrGID); has {
			mode, _ := dir.Attributes().Mode()
			return gid, mode
		}
	}
	return 0, 0
}

// OwnParent implements tree.Owners. A parent that comes back must not shut out the caller who brings it back.
func (tx *transaction) OwnParent(above uint64, name string, given dfs.Attributes) dfs.Attributes {
	v, owned := tx.acting, given
	var err error
	switch {
	case given == "" && v.UnixUser() != nil && name != dfs.MultipartDir: // a new parent
		owned, err = tx.asUser(above, true, "")
	// A former parent that is closed to the caller.
	case given.Private(true) && !v.AllUsers() && !v.passes(given, dfs.MaySearch):
		owned, err = v.claim(given)
	}
	if err != nil { // with its ACLs, the attributes are too large
		owned, _ = v.claim(dfs.Attributes("").ClosedParent())
	}
	return owned
}

// ownFile is ownNew for the file that draft prepares (content_write.go). A file that replaces another keeps the
// old file's owner, unless it brings other permissions.
func (tx *transaction) ownFile(d *destination, a dfs.Attributes) (dfs.Attributes, error) {
	switch {
	case tx.level < dfs.Level012:
		return a, nil
	case d.inPlace:
		return tx.ownChanged(d.Old, d.path, a, d.Attributes, nil)
	case d.makesDirectory() && tx.acting.AllUsers():
		return a, nil
	case d.makesDirectory(): // its attributes go to a directory that may be another's
		return a.WithoutPermissions(), nil
	}
	// The permissions are those of the old file, and they either name an owner or were only inherited.
	if d.Old != nil && a.HasPermissions() && samePermissions(d.Old.Attributes(), a) && (a.Owner() != "" || !d.Attributes.HasPermissions()) {
		return a, nil
	}
	return tx.ownNew(d.Deepest(), d.path, false, a)
}

// ownDirectory is ownNew for a Mkdir. The directory of a multipart upload has the key and the content of its
// object, so it is private if anything guards that.
func (tx *transaction) ownDirectory(at tree.Location, path dfs.Path, a dfs.Attributes) (dfs.Attributes, error) {
	guarded := false
	if key, _ := a.Get(dfs.AttrUploadKey); tx.hasPrivate() && isUploadDir(path) && dfs.CheckKey(key) == nil {
		bucket := path.Parent().Parent()
		tx.tree.PrivateOn(dfs.KeyPath(bucket, key), func(_ *tree.Inode, length int) bool {
			guarded = length > lengthOf(bucket) // what guards the bucket also guards the upload
			return !guarded
		})
	}
	if !guarded {
		return tx.ownNew(at.Deepest(), path.String(), true, a)
	}
	closed, err := a.With(map[string]string{dfs.AttrMode: "700", dfs.AttrUID: "0"})
	if err != nil || tx.acting.Key() == "" {
		return closed, err
	}
	return tx.acting.claim(closed.Without(dfs.AttrUID))
}

// samePermissions ignores the set-ID bits, which a write by anybody clears.
func samePermissions(a, b dfs.Attributes) bool {
	modeA, hasA := a.Mode()
	modeB, hasB := b.Mode()
	return hasA == hasB && (modeA^modeB)&^(fs.ModeSetuid|fs.ModeSetgid) == 0 &&
		a.Permissions().Without(dfs.AttrMode) == b.Permissions().Without(dfs.AttrMode)
}

// ownChanged authorizes a change of the attributes of n, which is at path. Next is the attributes after set and
// remove were applied. It returns next, with the owner that results from the change.
func (tx *transaction) ownChanged(n *tree.Inode, path string, next, set dfs.Attributes, remove []string) (dfs.Attributes, error) {
	if tx.level < dfs.Level012 || len(remove) == 0 && !set.HasPermissions() {
		return next, nil
	}
	v, old := tx.acting, n.Attributes()
	_, chowns := set.Get(dfs.AttrUID)
	_, namesKey := set.Get(dfs.AttrOwnerKey)
	switch {
	case v.AllUsers() && chowns && !namesKey: // the new user ID replaces the owning key
		next = withoutOwnerKey(next)
	case !v.AllUsers() && namesKey && withoutOwnerKey(set) != "": // a restore sends the owner key with other attributes; ignore it, as for a new file
		var err error
		if next, err = withOwnerKeyOf(old, withoutOwnerKey(next)); err != nil {
			return "", err
		}
	}
	if samePermissions(old, next) {
		return next, nil
	}
	if err := v.authorizeOwner(n, path, next); err != nil {
		return "", err
	}
	switch {
	case !next.ExcludesOthers(n.Directory):
		return withoutOwnerKey(next), nil
	case n.Private() && next.Private(n.Directory): // it stays private, with the owner that it names
		return next, nil
	}
	return v.claim(next)
}

// authorizeOwner refuses other permissions for n that the caller may not give it.
func (v View) authorizeOwner(n *tree.Inode, path string, next dfs.Attributes) error {
	if v.AllUsers() {
		return nil
	}
	old, user := n.Attributes(), v.UnixUser()
	changes := func(name string) (to string, changed, had bool) {
		from, had := old.Get(name)
		to, _ = next.Get(name)
		return to, to != from, had
	}
	if n.Private() && !v.owns(old) {
		return dfs.Errorf(dfs.Forbidden, "%s is private, so only its owner %.140s can change its mode, owner or ACL, or a key with all-users", path, old.Owner())
	}
	if key, changed, _ := changes(dfs.AttrOwnerKey); changed && key != v.OwnerName() {
		return dfs.Errorf(dfs.Forbidden, "key %s may not change the attribute %s of %s; that needs the grant all-users", v.Key(), dfs.AttrOwnerKey, path)
	}
	if user == nil {
		return nil
	}
	if uid, changed, had := changes(dfs.AttrUID); changed && had && uid != dfs.FormatID(user.UID) {
		return dfs.Errorf(dfs.Forbidden, "key %s is user %d, and cannot give %s away; that needs the grant all-users", v.Key(), user.UID, path)
	}
	if gid, changed, had := changes(dfs.AttrGID); changed && had && !user.InGroup(next) {
		return dfs.Errorf(dfs.Forbidden, "key %s is not in group %.20q, and cannot give %s to it; an admin adds groups with 'dfs admin key set'", v.Key(), gid, path)
	}
	return nil
}
