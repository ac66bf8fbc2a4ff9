//go:build linux

package mount

import (
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"
)

func TestFailedMountNamesItsCause(t *testing.T) {
	opening := func(errno syscall.Errno) error { return &os.PathError{Op: "open", Path: "/dev/fuse", Err: errno} }
	for want, device := range map[string]error{
		"(exit code 1); a user other than root needs the package fuse3":        nil,
		"(open /dev/fuse: permission denied); have root run `chmod 666":        opening(syscall.EACCES),
		"(open /dev/fuse: no such file or directory); have root run `modprobe": opening(syscall.ENOENT),
	} {
		if err := notMounted("/mnt", errors.New("exit code 1\n"), device); !strings.Contains(err.Error(), want) {
			t.Errorf("%v; want %q in it", err, want)
		}
	}
}
