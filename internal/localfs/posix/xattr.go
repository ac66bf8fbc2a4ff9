package posix

import (
	"encoding/base64"
	"encoding/binary"
	"io/fs"
	"iter"
	"math"
	"slices"
	"strings"
	"syscall"
	"unicode/utf8"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Attributes are those of a file in a cluster or in an archive.
type Attributes interface {
	Get(name string) (string, bool)
	All() iter.Seq2[string, string]
}

// The extended attributes that hold ACLs.
const (
	AccessACL  = "system.posix_acl_access"
	DefaultACL = "system.posix_acl_default"
)

const (
	// In those attributes a version is followed by entries of tag, permissions and ID.
	aclVersion    = 2
	aclHeaderSize = 4
	aclEntrySize  = 8

	// encodedPrefix marks a value in base64, as getfattr does: attributes of a cluster are text.
	encodedPrefix = "0s"
)

// IsACL tells whether an extended attribute is AccessACL or DefaultACL.
func IsACL(xattr string) bool { return xattr == AccessACL || xattr == DefaultACL }

// ACLOf returns the access or the default ACL, or nil.
func ACLOf(a Attributes, xattr string) dfs.PosixACL {
	if xattr == AccessACL {
		return dfs.AccessACL(a.Get)
	}
	text, _ := a.Get(dfs.AttrDefaultACL)
	return dfs.ParsePosixACL(text)
}

// EncodeACL returns an ACL in the binary form that Linux keeps in AccessACL and DefaultACL.
func EncodeACL(acl dfs.PosixACL) []byte {
	data := binary.LittleEndian.AppendUint32(nil, aclVersion)
	for _, e := range acl {
		if !e.Tag.Named() {
			e.ID = math.MaxUint32 // Linux's "no ID"
		}
		data = binary.LittleEndian.AppendUint16(data, uint16(e.Tag))
		data = binary.LittleEndian.AppendUint16(data, uint16(e.Perm))
		data = binary.LittleEndian.AppendUint32(data, e.ID)
	}
	return data
}

// DecodeACL reverses EncodeACL.
func DecodeACL(data []byte) (acl dfs.PosixACL, valid bool) {
	if len(data)%aclEntrySize != aclHeaderSize || binary.LittleEndian.Uint32(data) != aclVersion { // a header and whole entries
		return nil, false
	}
	for entry := range slices.Chunk(data[aclHeaderSize:], aclEntrySize) {
		e := dfs.ACLEntry{Tag: dfs.ACLTag(binary.LittleEndian.Uint16(entry)), Perm: fs.FileMode(binary.LittleEndian.Uint16(entry[2:]))}
		if e.Tag.Named() {
			e.ID = binary.LittleEndian.Uint32(entry[4:])
		}
		acl = append(acl, e)
	}
	return acl, acl.Valid()
}

// splitXattr splits a name like user.color into its class and the rest, and tells whether the cluster stores that
// class. The kernel checks who may use each class.
func splitXattr(name string) (class, rest string, kept bool) {
	class, rest, dotted := strings.Cut(name, ".")
	return class, rest, dotted && dfs.IsXattrClass(class)
}

// AttributeOf returns the attribute that stores an extended attribute other than an ACL. It returns
// ENOTSUP for a class that is not kept, ERANGE for a name that is too long, and else 0.
func AttributeOf(xattr string) (string, syscall.Errno) {
	class, rest, kept := splitXattr(xattr)
	if !kept {
		return "", syscall.ENOTSUP
	}
	stored := EscapeName(rest)
	attribute := class + "." + stored
	if len(attribute) > dfs.MaxNameLength || Unescape(stored) != rest {
		return "", syscall.ERANGE
	}
	return attribute, 0
}

// XattrOf reverses AttributeOf, and tells whether the attribute is an extended one.
func XattrOf(attribute string) (string, bool) {
	class, rest, kept := splitXattr(attribute)
	if !kept {
		return "", false
	}
	return class + "." + Unescape(rest), true
}

// EncodeValue returns the stored form of the value of an extended attribute.
func EncodeValue(data []byte) string {
	text := string(data)
	isText := utf8.Valid(data) && !strings.Contains(text, "\x00")
	if isText && !strings.HasPrefix(text, encodedPrefix) {
		return text
	}
	return encodedPrefix + base64.StdEncoding.EncodeToString(data)
}

// DecodeValue reverses EncodeValue, and returns every other text as it is.
func DecodeValue(text string) []byte {
	if encoded, ok := strings.CutPrefix(text, encodedPrefix); ok {
		if data, err := base64.StdEncoding.DecodeString(encoded); err == nil {
			return data
		}
	}
	return []byte(text)
}
