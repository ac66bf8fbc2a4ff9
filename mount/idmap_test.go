//go:build linux

package mount_test

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/posix"
	"github.com/dfs-go/dfs-go/mount"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
)

func withKey(key string) func(*setup) { return func(s *setup) { s.client.Credential = key } }

// storedAs compares some attributes, given like "uid=1 mode=600".
func (b bed) storedAs(name, want string) {
	b.t.Helper()
	e, err := b.Operator.Lstat(b.t.Context(), name)
	must(b.t, err)
	for pair := range strings.FieldsSeq(want) {
		attribute, value, _ := strings.Cut(pair, "=")
		if got, _ := e.Attributes.Get(attribute); got != value {
			b.t.Errorf("%s has %s=%s; want %s", name, attribute, got, pair)
		}
	}
}

func TestAMountMapsTheUserOfItsKey(t *testing.T) {
	b := newSerialBed(t, inproc.Config{})
	key, server := b.Key("carol", "write:/"), b.mount("/", uncached)
	_, err := admin.New(b.Operator).SetUnixUser(t.Context(), "carol", &admin.UnixUser{UID: 2003, Groups: []uint32{2003, 3001}})
	must(t, err)
	uid, gid := uint32(os.Geteuid()), uint32(os.Getegid())
	for _, b.eager = range []bool{false, true} {
		root := fmt.Sprint("/", b.eager)
		must(t, os.MkdirAll(server+root+"/bio", 0o755), os.Chown(server+root+"/bio", 2001, 3001), unix.Chmod(server+root+"/bio", 0o2770))
		dir := b.mount(root, withKey(key))
		b.hasRights(dir+"/bio", rights{2001, gid, 0o2770})
		must(t, os.WriteFile(dir+"/own", nil, 0o600), os.WriteFile(dir+"/bio/f", nil, 0o640), os.Chown(dir+"/bio/f", int(uid), int(gid)))
		b.hasRights(dir+"/own", rights{uid, gid, 0o600})
		b.storedAs(root+"/own", "uid=2003 gid=2003 owner-key=")
		b.storedAs(root+"/bio/f", "uid=2003 gid=3001")

		must(t, unix.Setxattr(server+root+"/own", posix.AccessACL, posix.EncodeACL(dfs.ParsePosixACL("u::rw-,u:2003:r--,g::---,g:2003:-w-,g:3001:r--,m::rw-,o::---")), 0))
		again, buffer := b.mount(root, withKey(key)), make([]byte, 1024)
		size, err := unix.Getxattr(again+"/own", posix.AccessACL, buffer)
		must(t, err)
		if shown, _ := posix.DecodeACL(buffer[:size]); shown.String() != fmt.Sprintf("u::rw-,u:%d:r--,g::---,g:%d:rw-,m::rw-,o::---", uid, gid) {
			t.Errorf("the ACL shows as %s", shown)
		}
		must(t, unix.Setxattr(again+"/own", posix.AccessACL, buffer[:size], 0))
		b.storedAs(root+"/own", "posix.acl=u::rw-,u:2003:r--,g::---,g:2003:-w-,g:3001:r--,m::rw-,o::---")

		const script = `umask 077; git init -q r; echo a >r/a; git -C r add a; git -C r -c user.name=n -c user.email=n@example.com commit -qm a; cp -a r copy; git -C copy fsck`
		work := b.program("sh", "-ec", "cd "+dir+"; "+script)
		if output, err := work.CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, output)
		}
		b.storedAs(root+"/copy/a", "uid=2003 gid=2003 mode=600")
	}
	err = mount.Serve(t.Context(), inproc.ClientWith(t, b.Cluster, key), mount.Config{Dir: t.TempDir(), AllowOther: true}, func() { t.Error("it is mounted") })
	if client.CodeOf(err) != client.ErrInvalid || !strings.Contains(err.Error(), "all-users") {
		t.Errorf("a mount for several users: %v", err)
	}
}

// Root is let in by the kernel, as is the second user 1000 of another laptop.
func TestAnUndoSnapshotBelongsToTheLocalUserOfAMount(t *testing.T) {
	const name = "undo-20000101T000000Z"
	b := newSerialBed(t, inproc.Config{})
	key := b.Key("dora", "admin")
	_, err := admin.New(b.Operator).SetUnixUser(t.Context(), "dora", &admin.UnixUser{UID: 2003, Groups: []uint32{2003}})
	must(t, err, b.Operator.TakeSnapshot(t.Context(), "/", name))
	b.hasRights(b.mount("/", withKey(key))+"/.snapshot/"+name, rights{uint32(os.Geteuid()), uint32(os.Getegid()), 0o700})
}

func TestAMountRefusesWhatIsClosed(t *testing.T) {
	b := newBed(t, 1)
	p := b.Plant()
	for _, b.eager = range []bool{false, true} {
		dir := b.mount("/s3", withKey(p.Bob))
		for range 2 { // the second time under a delegation
			for _, name := range p.Paths {
				local := dir + strings.TrimPrefix(name, "/s3")
				content, err := os.ReadFile(local)
				entries, errList := os.ReadDir(local)
				note := make([]byte, len(gateways.Marker))
				_, errNote := unix.Getxattr(local, "user.note", note)
				p.Check(name, string(content), err, fmt.Sprint(entries), errList, string(note), errNote)
			}
			study := dir + "/plain/study"
			b.hasRights(study+"/ward", rights{2001, uint32(os.Getegid()), 0o700})
			_, err := os.ReadDir(study + "/ward")
			b.refused("a listing", err, syscall.EACCES)
			_, err = os.Open(study + "/diary")
			b.refused("an open", err, syscall.EACCES)
			b.refused("a new file", writeFile(study+"/ward/new", "x"), syscall.EACCES)
			b.refused("a chmod", os.Chmod(study+"/diary", 0o644), syscall.EACCES)
		}
	}
}
