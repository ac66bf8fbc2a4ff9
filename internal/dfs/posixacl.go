package dfs

import (
	"cmp"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"
)

// POSIX ACLs, in the form of PosixACL.String. Mounts enforce them; the NameNodes do so only for private files.
//
// With an access ACL, stat(2) shows the ACL's mask as the group bits. AttrMode instead stores the effective permissions
// of the owning group, so that a client that ignores ACLs does not give that group more access than it has.
const (
	AttrAccessACL  = "posix.acl"
	AttrDefaultACL = "posix.default-acl" // of a directory
)

// ACLTag says whom an ACLEntry is for. The values are those of Linux, and sort as entries do.
type ACLTag uint16

// The tags of acl(5).
const (
	ACLOwner ACLTag = 1 << iota
	ACLUser
	ACLOwningGroup
	ACLGroup
	ACLMask
	ACLOther
)

// Named tells whether entries with the tag have an ID.
func (t ACLTag) Named() bool { return t == ACLUser || t == ACLGroup }

// ACLEntry is one line of getfacl(1).
type ACLEntry struct {
	Tag  ACLTag
	ID   uint32      // 0 unless the tag is named
	Perm fs.FileMode // 0 to 7
}

// PosixACL is an ACL of acl(5). Except for Valid, its methods need a valid one; none changes it.
type PosixACL []ACLEntry

var (
	aclLetters     = map[ACLTag]string{ACLOwner: "u", ACLUser: "u", ACLOwningGroup: "g", ACLGroup: "g", ACLMask: "m", ACLOther: "o"}
	aclPlainTags   = map[string]ACLTag{"u": ACLOwner, "g": ACLOwningGroup, "m": ACLMask, "o": ACLOther}
	aclNamedTags   = map[string]ACLTag{"u": ACLUser, "g": ACLGroup}
	aclPermissions = []string{"---", "--x", "-w-", "-wx", "r--", "r-x", "rw-", "rwx"}
)

// String returns the short text form with numeric IDs: "u::rw-,u:1234:rw-,g::---,m::rw-,o::---".
func (acl PosixACL) String() string {
	entries := make([]string, len(acl))
	for i, e := range acl {
		id := ""
		if e.Tag.Named() {
			id = fmt.Sprint(e.ID)
		}
		entries[i] = aclLetters[e.Tag] + ":" + id + ":" + aclPermissions[e.Perm]
	}
	return strings.Join(entries, ",")
}

// ParsePosixACL reads what String writes, and returns nil for any other text.
func ParsePosixACL(text string) PosixACL {
	var acl PosixACL
	for entry := range strings.SplitSeq(text, ",") {
		letter, rest, _ := strings.Cut(entry, ":")
		id, permissions, _ := strings.Cut(rest, ":")
		perm := slices.Index(aclPermissions, permissions)
		number, err := strconv.ParseUint(cmp.Or(id, "0"), 10, 32)
		if perm < 0 || err != nil {
			return nil
		}
		tag := aclPlainTags[letter]
		if id != "" {
			tag = aclNamedTags[letter]
		}
		acl = append(acl, ACLEntry{tag, uint32(number), fs.FileMode(perm)})
	}
	if !acl.Valid() || acl.String() != text {
		return nil
	}
	return acl
}

// Valid tells whether Linux accepts the ACL: it is sorted by tag, has one entry each for the owner,
// the owning group and others, and has a mask if it names anybody.
func (acl PosixACL) Valid() bool {
	var seen, last ACLTag // each tag is one bit, so seen is a set
	for _, e := range acl {
		inOrder := e.Tag > last || (e.Tag == last && e.Tag.Named()) // only named entries may repeat a tag
		knownTag := aclLetters[e.Tag] != ""
		if !inOrder || !knownTag || e.Perm > 7 || e.ID == noUnixID {
			return false
		}
		seen |= e.Tag
		last = e.Tag
	}
	required := ACLOwner | ACLOwningGroup | ACLOther
	if seen&(ACLUser|ACLGroup) != 0 {
		required |= ACLMask
	}
	return seen&required == required
}

// Extended tells whether the ACL says more than a mode can.
func (acl PosixACL) Extended() bool { return len(acl) > 3 } // a mode has owner, group and others

// Perm returns the nine bits that stat(2) shows. The entry before the last is the mask, or else the owning group.
func (acl PosixACL) Perm() fs.FileMode {
	return acl[0].Perm<<6 | acl[len(acl)-2].Perm<<3 | acl[len(acl)-1].Perm
}

// withPerm returns the ACL as chmod(2) leaves it.
func (acl PosixACL) withPerm(mode fs.FileMode) PosixACL {
	changed := slices.Clone(acl)
	changed[0].Perm = mode >> 6 & 7
	changed[len(acl)-2].Perm = mode >> 3 & 7
	changed[len(acl)-1].Perm = mode & 7
	return changed
}

// storedPerm returns the nine bits that AttrMode stores for a file with this ACL. They are those of Perm, except that
// the group bits are the effective permissions of the owning group: its own entry ANDed with the mask.
func (acl PosixACL) storedPerm() fs.FileMode {
	group := slices.IndexFunc(acl, func(e ACLEntry) bool { return e.Tag == ACLOwningGroup })
	return acl.Perm() & (0o707 | acl[group].Perm<<3)
}

// AccessACL returns the ACL that is in force for a file, or nil. The function get looks up the file's attributes.
// If the stored mode disagrees with the stored ACL, a client that ignores ACLs has set the mode later. The mode is
// then applied to the ACL, as chmod(2) would do.
func AccessACL(get func(name string) (string, bool)) PosixACL {
	text, ok := get(AttrAccessACL)
	if !ok {
		return nil
	}
	acl := ParsePosixACL(text)
	modeText, hasMode := get(AttrMode)
	if acl == nil || !hasMode {
		return acl
	}
	if mode := ParseMode(modeText); mode.Perm() != acl.storedPerm() {
		return acl.withPerm(mode)
	}
	return acl
}

// PosixPermissions returns the attributes that store a mode, as stat(2) is to show it, and an ACL,
// which may be nil. The mode overrides the three entries that it stands for.
func PosixPermissions(mode fs.FileMode, acl PosixACL) map[string]string {
	if !acl.Extended() {
		return map[string]string{AttrMode: FormatMode(mode)}
	}
	acl = acl.withPerm(mode)
	storedMode := mode&^fs.ModePerm | acl.storedPerm()
	return map[string]string{AttrMode: FormatMode(storedMode), AttrAccessACL: acl.String()}
}
