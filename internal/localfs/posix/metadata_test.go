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

// The local file belongs to user 5, whose primary group is 6.
func TestAUsersUploadLocksNobodyOutAndLetsNobodyIn(t *testing.T) {
	type stored = map[string]string
	file := func(mode, gid string) stored { return stored{"mode": mode, "uid": "1", "gid": gid} }
	shared := file("660", "2")
	user, member := Scope{Unprivileged: true, primary: 6}, Scope{Unprivileged: true, primary: 6, groups: []int{2, 3}}
	for name, test := range map[string]struct {
		scope        Scope
		local        fs.FileMode
		group        int
		mark         string
		before, want stored // nil for a refusal
	}{
		"as a download has narrowed it":  {user, 0o600, 6, "2", shared, shared},
		"another private file":           {user, 0o600, 6, "", shared, nil},
		"a copy from another group":      {user, 0o600, 6, "3", shared, nil},
		"a copy with another mode":       {user, 0o400, 6, "2", shared, nil},
		"a file of her primary group":    {member, 0o660, 6, "", shared, nil},
		"without owners":                 {Scope{Unprivileged: true, NoOwner: true}, 0o600, 6, "", shared, file("600", "2")},
		"opened to all":                  {user, 0o664, 6, "", shared, file("664", "2")},
		"a public file is closed":        {user, 0o600, 6, "2", file("644", "2"), file("600", "2")},
		"a private file is opened":       {user, 0o640, 6, "", file("600", "2"), file("640", "6")},
		"closed by one of the group":     {member, 0o600, 2, "", shared, file("600", "2")},
		"given to another of her groups": {member, 0o660, 3, "", shared, file("660", "3")},
		"closed, without a group":        {user, 0o600, 6, "", stored{"mode": "660"}, stored{"mode": "600"}},
		"a new file of a group":          {member, 0o640, 2, "", nil, stored{"mode": "640", "gid": "2"}},
		"a new file for all":             {member, 0o644, 2, "", nil, stored{"mode": "644"}},
		"a set-ID bit does not return":   {user, 0o700, 6, "2", file("4750", "2"), file("750", "2")},
		"a set-ID bit has its owner":     {user, fs.ModeSetuid | 0o700, 6, "", file("755", "2"), stored{"mode": "4700", "uid": "5", "gid": "6"}},
		"root brings the owner":          {Scope{}, 0o600, 6, "2", shared, stored{"mode": "600", "uid": "5", "gid": "6"}},
	} {
		attributes, err := dfs.NewAttributes(test.before)
		if err != nil {
			t.Fatal(err)
		}
		before := FromStored(0, attributes)
		local := Metadata{Mode: test.local, UID: 5, GID: test.group, Xattrs: map[string]string{groupMark: test.mark}}
		var got stored
		if !local.ShutsOut(before, test.scope) {
			got, err = local.Replacing(before, test.scope).Stored()
		}
		if err != nil || !maps.Equal(got, test.want) {
			t.Errorf("%s: %v, %v; want %v", name, got, err, test.want)
		}
	}
}
