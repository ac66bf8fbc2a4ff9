package posix

import (
	"io/fs"
	"maps"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// The copy belongs to user 5 and group 6 until it is given away.
func TestALocalCopyOfAnotherOwnerIsNoMoreOpen(t *testing.T) {
	type stored = map[string]string
	const acl = "u::rw-,u:9:rw-,g::r--,m::rw-,o::---"
	user := Scope{Unprivileged: true}
	for name, test := range map[string]struct {
		scope        Scope
		source, want stored
	}{
		"root keeps all":           {Scope{}, stored{"mode": "6750", "uid": "1", "gid": "2", "trusted.a": "b"}, stored{"mode": "6750", "uid": "1", "gid": "2", "trusted.a": "b"}},
		"no owner is stored":       {Scope{}, stored{"mode": "6750"}, stored{"mode": "750", "uid": "5", "gid": "6"}},
		"a user":                   {user, stored{"mode": "6764", "uid": "1", "gid": "2", "trusted.a": "b", "user.a": "b"}, stored{"mode": "744", "uid": "5", "gid": "6", "user.a": "b"}},
		"a user of its group":      {user, stored{"mode": "6760", "uid": "1", "gid": "6"}, stored{"mode": "2760", "uid": "5", "gid": "6"}},
		"a user in that group too": {Scope{Unprivileged: true, groups: []int{2}}, stored{"mode": "660", "uid": "1", "gid": "2"}, stored{"mode": "660", "uid": "5", "gid": "2"}},
		"a user, with an ACL":      {user, stored{"mode": "640", "gid": "2", "posix.acl": acl}, stored{"mode": "600", "uid": "5", "gid": "6", "posix.acl": "u::rw-,u:9:rw-,g::---,m::rw-,o::---"}},
		"IDs mean nothing":         {Scope{NoOwner: true}, stored{"mode": "4660", "uid": "1", "gid": "2"}, stored{"mode": "660", "uid": "5", "gid": "6"}},
		"a mount stores no 644":    {Scope{}, stored{"uid": "1", "gid": "2"}, stored{"mode": "644", "uid": "1", "gid": "2"}},
	} {
		attributes, err := dfs.NewAttributes(test.source)
		if err != nil {
			t.Fatal(err)
		}
		got, err := FromStored(0, attributes).OverLocal(Metadata{Mode: fs.FileMode(0o600), UID: 5, GID: 6}, test.scope).Stored()
		if err != nil || !maps.Equal(got, test.want) {
			t.Errorf("%s: %v, %v; want %v", name, got, err, test.want)
		}
	}
}

// The local file belongs to user 5 and group 6.
func TestAUsersUploadLocksNobodyOut(t *testing.T) {
	type stored = map[string]string
	shared := stored{"mode": "660", "uid": "1", "gid": "2"}
	user, member := Scope{Unprivileged: true}, Scope{Unprivileged: true, groups: []int{2}}
	for name, test := range map[string]struct {
		scope        Scope
		local        fs.FileMode
		before, want stored
	}{
		"as a download has narrowed it": {user, 0o600, shared, shared},
		"with another mode":             {user, 0o400, shared, stored{"mode": "400", "uid": "1", "gid": "2"}},
		"closed by one of the group":    {member, 0o600, shared, stored{"mode": "600", "uid": "1", "gid": "2"}},
		"closed, without a group":       {user, 0o600, stored{"mode": "660"}, stored{"mode": "600"}},
		"a set-ID bit does not return":  {user, 0o700, stored{"mode": "4750", "uid": "0", "gid": "2"}, stored{"mode": "750", "uid": "0", "gid": "2"}},
		"a set-ID bit has its owner":    {user, fs.ModeSetuid | 0o700, stored{"mode": "750", "uid": "0", "gid": "2"}, stored{"mode": "4700", "uid": "5", "gid": "6"}},
		"root brings the owner":         {Scope{}, 0o600, shared, stored{"mode": "600", "uid": "5", "gid": "6"}},
	} {
		attributes, err := dfs.NewAttributes(test.before)
		if err != nil {
			t.Fatal(err)
		}
		got, err := Metadata{Mode: test.local, UID: 5, GID: 6}.Replacing(FromStored(0, attributes), test.scope).Stored()
		if err != nil || !maps.Equal(got, test.want) {
			t.Errorf("%s: %v, %v; want %v", name, got, err, test.want)
		}
	}
}
