package dfs

import (
	"maps"
	"slices"
	"strings"
)

// OfUpload returns the names of the S3 user metadata that an edit of the file makes stale. Tools keep the time and
// the hashes of the content there, under names of their own. So that is all user metadata, except the owner, the
// group and the mode that s3fs stores.
func (a Attributes) OfUpload() (names []string) {
	for name := range a.All() {
		short, user := strings.CutPrefix(name, "x-amz-meta-")
		ownership := short == AttrMode || short == AttrUID || short == AttrGID
		if user && !ownership || strings.HasPrefix(name, "s3-meta-") {
			names = append(names, name)
		}
	}
	return names
}

// SameObject tells whether a and b differ only in owner, mode, times and extended attributes.
func (a Attributes) SameObject(b Attributes) bool {
	return maps.Equal(a.withoutPOSIX(), b.withoutPOSIX())
}

func (a Attributes) withoutPOSIX() map[string]string {
	rest := maps.Collect(a.All())
	maps.DeleteFunc(rest, func(name, _ string) bool {
		if namespace, _, dotted := strings.Cut(name, "."); dotted && name != AttrNode {
			return slices.Contains([]string{"posix", "user", "system", "security", "trusted"}, namespace)
		}
		return slices.Contains([]string{AttrMode, AttrUID, AttrGID, AttrOwnerKey, AttrMTime}, name)
	})
	return rest
}

// IsPermission tells whether an attribute is the owner, the group, the mode or a POSIX ACL.
func IsPermission(name string) bool {
	return name == AttrMode || name == AttrUID || name == AttrGID || name == AttrOwnerKey || name == AttrAccessACL || name == AttrDefaultACL
}

// HasPermissions tells whether an owner, a group, a mode or a POSIX ACL is stored. It is false
// for what has come through S3 or a plain upload.
func (a Attributes) HasPermissions() bool {
	for name := range a.All() {
		if IsPermission(name) {
			return true
		}
	}
	return false
}

// Permissions returns the owner, group, mode and POSIX ACLs, and the attribute in which a mount keeps a name that
// is too long once it is escaped.
func (a Attributes) Permissions() Attributes {
	return a.only(isOfParent)
}

// isOfParent tells whether an attribute is one of those that Permissions returns.
func isOfParent(name string) bool {
	return IsPermission(name) || strings.HasPrefix(name, AttrLongNamePrefix)
}

// WithoutPermissions returns all but the owner, the group, the mode and POSIX ACLs.
func (a Attributes) WithoutPermissions() Attributes {
	return a.only(func(name string) bool { return !IsPermission(name) })
}

// OfParent returns what a directory gets when a restore makes it again for something that lay in it:
// its Permissions and its extended attributes, among which Samba keeps its own permissions.
func (a Attributes) OfParent() Attributes {
	return a.only(func(name string) bool {
		class, _, dotted := strings.Cut(name, ".")
		return IsPermission(name) || strings.HasPrefix(name, AttrLongNamePrefix) || dotted && IsXattrClass(class)
	})
}

// IsXattrClass tells whether the extended attributes with this word before their first dot are stored.
func IsXattrClass(class string) bool {
	return class == "user" || class == "trusted" || class == "security"
}

// ClosedParent returns the attributes for a parent directory that a restore must make when the original directory is
// unknown. The directory gets mode 700 and the owner of a, the attributes of the restored file.
func (a Attributes) ClosedParent() Attributes {
	owner := a.only(func(name string) bool { return name == AttrUID || name == AttrGID || name == AttrOwnerKey })
	const closed Attributes = AttrMode + "\x00700\x00" // the packed form of mode=700
	if both, err := closed.Change(owner, nil); err == nil {
		return both
	}
	return closed // the owner's attributes are too large, so they are no real IDs
}
