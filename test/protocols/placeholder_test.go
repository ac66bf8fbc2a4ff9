//go:build linux

package protocols

import (
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

func TestAPlaceholderFailsCallsWheneverTheMountIsAway(t *testing.T) {
	need(t, "/dev/fuse")
	site := newSite(t, faults.Options{NameNodes: 1, DataNodes: 2})
	dir := t.TempDir()
	run := func(args ...string) {
		t.Helper()
		if said, err := site.Command(args...).CombinedOutput(); err != nil {
			t.Fatalf("dfs %s: %v: %s", args, err, said)
		}
	}
	fails := func(when string) {
		t.Helper()
		if _, err := os.ReadDir(dir); !errors.Is(err, syscall.ENOTCONN) {
			t.Errorf("%s, a listing gives %v", when, err)
		}
	}
	mount := func(flags ...string) *process {
		p := &process{site: site, name: "mount", args: append([]string{"mount", "--foreground", dir}, flags...), ready: func() bool {
			_, err := os.ReadDir(dir)
			return err == nil
		}}
		p.start()
		t.Cleanup(p.kill)
		return p
	}
	t.Cleanup(func() {
		for range mountsAt(t, dir) {
			check(t, syscall.Unmount(dir, syscall.MNT_DETACH))
		}
	})

	run("mount", "--placeholder", dir)
	run("mount", "--placeholder", dir)
	fails("before the first mount")

	first := mount()
	run("mount", "--placeholder", dir)
	f, err := os.Create(dir + "/open")
	check(t, errors.Join(err, first.cmd.Process.Signal(syscall.SIGTERM)))
	site.WaitUntil("the mount is detached", func() bool { return len(mountsAt(t, dir)) == 1 })
	fails("while the mount stops")
	check(t, errors.Join(f.Close(), first.cmd.Wait()))

	second := mount("--read-only", "--noexec", "--allow-other", "--allow-setid")
	top := mountsAt(t, dir)[1]
	for option, want := range map[string]bool{" ro,": true, "noexec": true, "nodev": true, "allow_other": true, "default_permissions": true, "nosuid": false} {
		if strings.Contains(top, option) != want {
			t.Errorf("%q should be there (%v): %s", option, want, top)
		}
	}
	second.kill()
	run("umount", dir)
	run("umount", "--if-exists", dir)
	fails("after a crash")

	check(t, syscall.Unmount(dir, 0))
	_, err = os.ReadDir(dir)
	check(t, err)
}
