package raftdir

import (
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"
)

// In a container's overlay file system, a directory gets another inode number whenever it has left
// the kernel's cache. That is not a replaced directory.
func TestDirOnOverlayOutlivesTheInodeCache(t *testing.T) {
	mount := func(kind, options string) string {
		point := t.TempDir()
		if err := unix.Mount(kind, point, kind, 0, options); err != nil {
			t.Skipf("this needs root and the file system %s: %v", kind, err)
		}
		t.Cleanup(func() {
			if err := unix.Unmount(point, unix.MNT_DETACH); err != nil {
				t.Error(err)
			}
		})
		return point
	}
	lower, upper := mount("tmpfs", ""), mount("tmpfs", "")
	if err := errors.Join(os.Mkdir(upper+"/upper", 0o700), os.Mkdir(upper+"/work", 0o700)); err != nil {
		t.Fatal(err)
	}
	path := mount("overlay", fmt.Sprintf("xino=off,lowerdir=%s,upperdir=%[2]s/upper,workdir=%[2]s/work", lower, upper))
	d, err := Open(Config{
		Path: path, Timeout: time.Minute, Logger: hclog.NewNullLogger(),
		Report: func(err error) { t.Error(err) }, Check: func() error { return nil }, Foresee: func(uint64, []byte) {},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	if err := unix.Mount("", path, "", unix.MS_REMOUNT, ""); err != nil { // it empties the cache of this mount
		t.Fatal(err)
	}
	if err := d.Check(); err != nil {
		t.Error(err)
	}
}
