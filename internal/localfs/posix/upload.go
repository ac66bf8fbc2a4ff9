package posix

import (
	"io/fs"
	"slices"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

const setID = fs.ModeSetuid | fs.ModeSetgid

// Location is what the cluster has where a file or directory arrives.
type Location struct {
	Old       *Metadata // what it updates or replaces; nil for nothing
	OwnsOld   bool      // the key is the owner of Old
	Rewritten bool      // the content is new
	Shared    *Metadata // the directory, if SharesGroup
}

// SharesGroup tells whether what a user brings into m, a stored directory, gets its group: m is set-group-ID, and
// her directory has another group.
func (m Metadata) SharesGroup(local Metadata, s Scope) bool {
	return m.Mode&fs.ModeSetgid != 0 && !local.decidesGroup(m, s)
}

// decidesGroup tells whether the group of m, a local file, has a meaning for a stored one. It has if it is
// that group, or if a member of that group has chosen another.
func (m Metadata) decidesGroup(stored Metadata, s Scope) bool {
	return !s.Unprivileged || s.NoOwner || stored.GID == NoID || m.GID == stored.GID || m.GID != s.primary && s.givesGroup(stored.GID)
}

// At returns the metadata that a copy of m gets in a cluster. Root's copy is exact, and so is a user's where the
// owner and the group are hers. Elsewhere the IDs on her disk say nothing, and the rules of a file server apply:
// what exists keeps its permissions, and what is new takes the group of a set-group-ID directory.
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

// createdIn gives m, which is what is kept of a local file, what a new file inherits from a directory, or from nil.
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

// edited gives m, which is what is kept of a user's local file, the permissions of p.Old with her changes.
func (m Metadata) edited(local Metadata, p Location, s Scope) Metadata {
	old, decides := *p.Old, local.decidesGroup(*p.Old, s)
	owner := p.OwnsOld || s.NoOwner || old.UID == local.UID || old.UID == NoID && decides
	download := old.OverLocal(local, Scope{Unprivileged: true, NoOwner: s.NoOwner})
	// Many editors keep the mode and drop the ACL, which gives its mask to the group.
	lostACL := old.ACL != nil && local.ACL == nil && local.Mode&0o077&^old.PlainPerm() != 0 && old.UID != local.UID

	if !owner || !decides || lostACL {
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
		m.GID = NoID
	} else if old.GID == NoID && m.GID != NoID {
		m = m.createdIn(p.Shared, local, s)
	}
	if m.Mode&fs.ModeSetuid == 0 && old.UID != NoID {
		m.UID = NoID
	}
	if !p.Rewritten && m.Mode.Perm() == old.Mode.Perm() && m.UID == NoID && (m.GID == NoID || m.GID == old.GID) {
		m.Mode |= old.Mode &^ download.Mode & setID // her copy cannot have them
	}
	return m
}

// changedPerm returns the nine bits of a stored file, with the changes in which m differs from its download.
// Only the owner opens it to more people. Anybody closes it, or makes it executable.
func (m Metadata) changedPerm(old, download Metadata, owner bool) fs.FileMode {
	removed, added := download.Mode.Perm()&^m.Mode, m.PlainPerm()&^download.Mode
	if m.ACL != nil {
		removed |= download.PlainPerm() &^ m.PlainPerm()
	} else if m.Mode.Perm() == download.PlainPerm() { // a disk without ACLs
		removed &^= 0o070
	}
	perm := old.Mode&0o077&^removed | m.Mode&0o700
	if removed&0o040 != 0 { // with what the download has withheld
		perm &^= 0o070 &^ m.PlainPerm()
	}
	if owner {
		perm |= added
	}
	switch {
	case !m.Mode.IsRegular():
	case added&0o100 != 0:
		perm |= perm & 0o044 >> 2
	case removed&0o100 != 0:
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
	return !m.isLink() && m.Mode&0o066&^copied.Mode != 0 || slices.ContainsFunc(m.ACL, lacks)
}
