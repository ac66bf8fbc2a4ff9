package dfs_test

import (
	"io/fs"
	"math/rand/v2"
	"os"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/posix"
)

// kernelAllows asks as a user, on a thread that ends afterwards.
func kernelAllows(t *testing.T, fd int, user dfs.UnixUser, wanted fs.FileMode) bool {
	verdict := make(chan error)
	go func() {
		runtime.LockOSThread()
		var groups []int
		for _, gid := range user.Groups {
			groups = append(groups, int(gid))
		}
		for _, err := range []error{unix.Setgroups(groups), unix.Setfsgid(groups[0]), unix.Setfsuid(int(user.UID))} {
			if err != nil {
				verdict <- err
				return
			}
		}
		verdict <- unix.Faccessat2(fd, "", uint32(wanted), unix.AT_EACCESS|unix.AT_EMPTY_PATH)
	}()
	err := <-verdict
	if err != nil && err != unix.EACCES {
		t.Skipf("this test needs to ask as another user: %v", err)
	}
	return err == nil
}

func TestAllowedAgreesWithTheKernel(t *testing.T) {
	dir, err := os.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	if err := dir.Chown(1, 11); err != nil {
		t.Skipf("this test needs root: %v", err)
	}
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	perm := func() fs.FileMode { return fs.FileMode(random.IntN(8)) }
	for range 1000 {
		acl := dfs.PosixACL{{Tag: dfs.ACLOwner, Perm: perm()}}
		extended := random.IntN(3) > 0
		named := func(tag dfs.ACLTag, ids ...uint32) {
			for _, id := range ids {
				if extended && random.IntN(2) == 0 {
					acl = append(acl, dfs.ACLEntry{Tag: tag, ID: id, Perm: perm()})
				}
			}
		}
		named(dfs.ACLUser, 2, 3)
		acl = append(acl, dfs.ACLEntry{Tag: dfs.ACLOwningGroup, Perm: perm()})
		named(dfs.ACLGroup, 11, 12, 13)
		if extended {
			acl = append(acl, dfs.ACLEntry{Tag: dfs.ACLMask, Perm: perm()})
		}
		acl = append(acl, dfs.ACLEntry{Tag: dfs.ACLOther, Perm: perm()})
		if err := unix.Fsetxattr(int(dir.Fd()), posix.AccessACL, posix.EncodeACL(acl), 0); err != nil {
			t.Skipf("this test needs a file system with ACLs: %v", err)
		}
		all := dfs.PosixPermissions(acl.Perm(), acl)
		all[dfs.AttrUID], all[dfs.AttrGID] = "1", "11"
		stored, err := dfs.NewAttributes(all)
		if err != nil {
			t.Fatal(err)
		}
		user := dfs.UnixUser{UID: 2 + random.Uint32N(3), Groups: []uint32{11 + random.Uint32N(5), 11 + random.Uint32N(5)}}
		for _, wanted := range []fs.FileMode{dfs.MayRead, dfs.MaySearch} {
			if got, want := user.Allowed(stored, wanted), kernelAllows(t, int(dir.Fd()), user, wanted); got != want {
				t.Fatalf("%s, %+v, permission %d: %t, and the kernel says %t", acl, user, wanted, got, want)
			}
		}
	}
}
