package posix

import (
	"io/fs"
	"slices"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file decides which owner, group, mode and ACL an upload stores. The hard case is an unprivileged user who
// downloads a shared file, edits it, and uploads it again. The download could not keep the owner or the group, so to
// store the local metadata as it is would change who has access. Metadata.At has the rule.

const setID = fs.ModeSetuid | fs.ModeSetgid

// Location describes the destination of an upload in the cluster.
type Location struct {
	Old       *Metadata // what it updates or replaces; nil for nothing
	OwnsOld   bool      // the uploader's key owns Old
	Rewritten bool      // the content is new
	Shared    *Metadata // the parent directory if its SharesGroup is true, and else nil
}

// SharesGroup tells whether files that are uploaded into m, a stored directory, inherit its group. They do if m is
// set-group-ID, and the group of the local directory was not chosen on purpose; see decidesGroup.
func (m Metadata) SharesGroup(local Metadata, s Scope) bool {
	return m.Mode&fs.ModeSetgid != 0 && !local.decidesGroup(m, s)
}

// decidesGroup tells whether the group of m, a local file, counts as a choice that may replace the stored group. It
// always does for root, with NoOwner, and if no group is stored. For another user it does if it equals the stored
// group, or if the user is a member of the stored group and has given the file a group other than the default one.
func (m Metadata) decidesGroup(stored Metadata, s Scope) bool {
	return !s.Unprivileged || s.NoOwner || stored.GID == NoID || m.GID == stored.GID || m.GID != s.primary && s.givesGroup(stored.GID)
}

// At returns the metadata that an upload of the local file m gets in a cluster. An upload by root is exact, and so
// is one by a user who has the stored owner and group. Otherwise the IDs on the local disk mean nothing, and the
// rules of a file server apply: an existing file keeps its permissions, and a new one takes the group of a
// set-group-ID directory.
func (m Metadata) At(p Location, s Scope) Metadata {
	want := m.Within(s)
	if p.Old == nil {
		return want.createdIn(p.Shared, m, s)
	}
	old := *p.Old
	if s.Unprivileged && !m.isLink() {
		want = want.edited(m, p, s)
	}
	if want.UID == NoID {
		want.UID = old.UID
		if want.GID == NoID {
			want.GID = old.GID
		}
	}
	return want
}

// createdIn returns m with what a new file inherits from the set-group-ID directory dir: the group and the default
// ACL. A nil dir passes on nothing. m is local.Within(s).
func (m Metadata) createdIn(dir *Metadata, local Metadata, s Scope) Metadata {
	if dir == nil || local.decidesGroup(*dir, s) {
		return m
	}
	m.GID = dir.GID
	if m.Mode &^= fs.ModeSetgid; m.Mode.IsDir() {
		m.Mode |= fs.ModeSetgid
		if m.DefaultACL == nil {
			m.DefaultACL = dir.DefaultACL
		}
	}
	if m.ACL == nil && !m.isLink() {
		m.ACL = withMode(dir.DefaultACL, m.Mode)
	}
	return m
}

// edited returns the metadata for an unprivileged upload over the existing file p.Old: the stored permissions, with
// the changes that the user has made on purpose. m is local.Within(s).
func (m Metadata) edited(local Metadata, p Location, s Scope) Metadata {
	old, decides := *p.Old, local.decidesGroup(*p.Old, s)
	owner := p.OwnsOld || s.NoOwner || old.UID == local.UID || old.UID == NoID && decides
	// download is the metadata that a download of the stored file has. Where local differs, the user has changed it.
	download := old.OverLocal(local, Scope{Unprivileged: true, NoOwner: s.NoOwner})
	// Many editors keep the mode and drop the ACL, which gives its mask to the group.
	lostACL := old.ACL != nil && local.ACL == nil && local.Mode&0o077&^old.PlainPerm() != 0 && old.UID != local.UID

	if !owner || !decides || lostACL {
		// The local metadata cannot be taken as it is. Keep the stored group and ACLs, and apply only the changed bits.
		m.Mode = old.Mode&^fs.ModePerm | local.changedPerm(old, download, owner)
		if m.Mode.IsRegular() {
			m.Mode &^= setID
			m.Mode |= local.Mode & fs.ModeSetuid
			if local.GID == old.GID {
				m.Mode |= local.Mode & fs.ModeSetgid
			}
		}
		m.GID, m.ACL, m.DefaultACL = old.GID, withMode(old.ACL, m.Mode), old.DefaultACL
	} else if old.GID == NoID && m.GID == s.primary && m.Mode == old.Mode && slices.Equal(m.ACL, old.ACL) {
		m.GID = NoID // nothing has changed, so the user's default group is not stored
	} else if old.GID == NoID && m.GID != NoID { // it gets its first group, as a new file would
		m = m.createdIn(p.Shared, local, s)
	}
	if m.Mode&fs.ModeSetuid == 0 && old.UID != NoID { // At then keeps the stored owner
		m.UID = NoID
	}
	if !p.Rewritten && m.Mode.Perm() == old.Mode.Perm() && m.UID == NoID && (m.GID == NoID || m.GID == old.GID) {
		m.Mode |= old.Mode &^ download.Mode & setID // keep the set-ID bits that the download had to drop
	}
	return m
}

// changedPerm returns the nine permission bits of the stored file old, with the changes by which the local file m
// differs from download. Only the owner can add rights for the group or for others. Anybody can remove rights, or
// make the file executable. For example, if a file of mode 660 was downloaded as 600 and is still 600, it stays 660.
func (m Metadata) changedPerm(old, download Metadata, owner bool) fs.FileMode {
	removed, added := download.Mode.Perm()&^m.Mode, m.PlainPerm()&^download.Mode
	if m.ACL != nil {
		removed |= download.PlainPerm() &^ m.PlainPerm()
	} else if m.Mode.Perm() == download.PlainPerm() { // a disk without ACLs
		removed &^= 0o070
	}
	perm := old.Mode&0o077&^removed | m.Mode&0o700
	if removed&0o040 != 0 { // the group loses reading, so it also loses the rights that the download did not show
		perm &^= 0o070 &^ m.PlainPerm()
	}
	if owner {
		perm |= added
	}
	switch {
	case !m.Mode.IsRegular(): // only files have the rule for execute bits
	case added&0o100 != 0:
		perm |= perm & 0o044 >> 2 // whoever may read may also execute
	case removed&0o100 != 0: // the owner may no longer execute it, so nobody may
		perm &^= 0o111
	}
	return perm
}

// withMode returns an ACL, or nil, as chmod(2) leaves it.
func withMode(acl dfs.PosixACL, mode fs.FileMode) dfs.PosixACL {
	return dfs.ParsePosixACL(dfs.PosixPermissions(mode, acl)[dfs.AttrAccessACL])
}

// Withheld tells whether a stored copy lacks a right or an ACL entry of m, a user's local file.
func (m Metadata) Withheld(copied Metadata) bool {
	lacks := func(e dfs.ACLEntry) bool { return e.Tag.Named() && !slices.Contains(copied.ACL, e) }
	// 0o066 is reading and writing by the group and by others.
	return !m.isLink() && m.Mode&0o066&^copied.Mode != 0 || slices.ContainsFunc(m.ACL, lacks)
}
