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
		"root keeps all":        {Scope{}, stored{"mode": "6750", "uid": "1", "gid": "2", "trusted.a": "b"}, stored{"mode": "6750", "uid": "1", "gid": "2", "trusted.a": "b"}},
		"no owner is stored":    {Scope{}, stored{"mode": "6750"}, stored{"mode": "750", "uid": "5", "gid": "6"}},
		"a user":                {user, stored{"mode": "6764", "uid": "1", "gid": "2", "trusted.a": "b", "user.a": "b"}, stored{"mode": "744", "uid": "5", "gid": "6", "user.a": "b"}},
		"a user of its group":   {user, stored{"mode": "6760", "uid": "1", "gid": "6"}, stored{"mode": "2760", "uid": "5", "gid": "6"}},
		"a user, with an ACL":   {user, stored{"mode": "640", "gid": "2", "posix.acl": acl}, stored{"mode": "600", "uid": "5", "gid": "6", "posix.acl": "u::rw-,u:9:rw-,g::---,m::rw-,o::---"}},
		"IDs mean nothing":      {Scope{NoOwner: true}, stored{"mode": "4660", "uid": "1", "gid": "2"}, stored{"mode": "660", "uid": "5", "gid": "6"}},
		"a mount stores no 644": {Scope{}, stored{"uid": "1", "gid": "2"}, stored{"mode": "644", "uid": "1", "gid": "2"}},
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
