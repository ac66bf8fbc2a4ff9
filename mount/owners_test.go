//go:build linux

package mount_test

import (
	"os"
	"testing"
)

func TestUploadsInheritTheirOwner(t *testing.T) {
	b := newBed(t, 1)
	for _, name := range []string{"/ann/inbox/scan", "/ann/team/plan", "/ann/bobs", "/nobody/f"} {
		b.put(name, "")
	}
	inherits := func(s *setup) { s.InheritOwner = true }
	plain := b.mount("/")
	must(t, os.Chown(plain+"/ann", 1001, 2001), os.Chown(plain+"/ann/team", -1, 2002), os.Chown(plain+"/ann/bobs", 1002, 2002))
	dir, below := b.mount("/", inherits), b.mount("/ann/inbox", inherits)
	mounter := [2]uint32{uint32(os.Geteuid()), uint32(os.Getegid())}
	for name, want := range map[string][2]uint32{
		dir + "/ann/inbox": {1001, 2001}, dir + "/ann/inbox/scan": {1001, 2001}, dir + "/ann/team/plan": {1001, 2002}, dir + "/ann/bobs": {1002, 2002},
		below: {1001, 2001}, below + "/scan": {1001, 2001}, dir + "/nobody/f": mounter, plain + "/ann/inbox/scan": mounter,
	} {
		if st := b.stat(name); [2]uint32{st.Uid, st.Gid} != want {
			t.Errorf("%s belongs to %d:%d, want %v", name, st.Uid, st.Gid, want)
		}
	}
}
