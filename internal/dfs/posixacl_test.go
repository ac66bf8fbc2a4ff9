package dfs

import (
	"io/fs"
	"testing"
)

func TestInvalidPosixACLs(t *testing.T) {
	for _, text := range []string{
		"", "u::rw-,g::---", "g::---,u::rw-,o::---", "u::rw-,u::rw-,g::---,o::---", "u::rw-,u:1:rw-,g::---,o::---", "u::rw,g::---,o::---",
		"u::rw-,g::---,m:1:rw-,o::---", "u::rw-,u:01:rw-,g::---,m::rw-,o::---", "u::rw-,u:4294967295:rw-,g::---,m::rw-,o::---", "x::rw-",
	} {
		if acl := ParsePosixACL(text); acl != nil {
			t.Errorf("%q is read as %v", text, acl)
		}
	}
}

// FuzzPosixACL checks that a mode survives beside any ACL, and that the stored mode gives the group no more than its entry.
func FuzzPosixACL(f *testing.F) {
	f.Add("u::rw-,u:1234:rw-,g::---,m::rw-,o::---", uint16(0o660))
	f.Add("u::rwx,g::r-x,g:0:rwx,g:7:---,m::rwx,o::r--", uint16(0o461))
	f.Fuzz(func(t *testing.T, text string, bits uint16) {
		acl, mode := ParsePosixACL(text), fs.FileMode(bits).Perm()
		attributes, err := NewAttributes(PosixPermissions(mode, acl))
		if !acl.Extended() || err != nil {
			t.Skip()
		}
		if got := AccessACL(attributes.Get); len(got) != len(acl) || got.Perm() != mode {
			t.Errorf("with the mode %o it is %v", mode, got)
		}
		stored, _ := attributes.Mode()
		for _, e := range acl {
			if e.Tag == ACLOwningGroup && stored>>3&7&^e.Perm != 0 {
				t.Errorf("the stored mode is %o", stored)
			}
		}
	})
}
