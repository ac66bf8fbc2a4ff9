//go:build linux

package mount

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// While nothing is mounted, a mount point looks like an empty tree, and no mode keeps root from listing it. A
// placeholder prevents that. It is a FUSE mount without a process, so the kernel fails every call on it with ENOTCONN.
// The mount of the cluster lies on top of it, and whenever that mount ends, the placeholder shows at once.

const placeholderType = typeName + "-placeholder"

// AddPlaceholder makes a directory fail all calls whenever no cluster is mounted there, until umount(8) removes the
// placeholder. It needs root, and does nothing where a placeholder or a cluster is mounted already. Serve mounts
// on top of a placeholder only with Config.Standalone.
func AddPlaceholder(dir string) error {
	dir = resolve(dir)
	if _, occupied := mountedAt(dir); occupied || showsPlaceholder(dir) {
		return nil
	}
	if !isDirectory(dir) {
		return dfs.Errorf(dfs.NotFound, "there is no local directory %s to mount on; make it first", dir)
	}
	device, err := mountDevice(dir, &fuse.MountOptions{Name: placeholderType, FsName: placeholderType, AllowOther: true, MaxWrite: maxRequest})
	if err != nil {
		return dfs.Errorf(dfs.Forbidden, "no placeholder can be mounted at %s, which needs root and /dev/fuse: %w", dir, err)
	}
	return unix.Close(device) // the mount stays, without a process
}

func showsPlaceholder(dir string) bool {
	_, shows := mountOfType(dir, placeholderType)
	return shows
}

// newServer mounts at a directory. go-fuse begins with a stat of the directory, which fails on a placeholder. So on a
// placeholder, newServer mounts the device itself, and passes go-fuse the descriptor.
func newServer(calls fuse.RawFileSystem, dir string, options *fuse.MountOptions) (*fuse.Server, error) {
	if !showsPlaceholder(dir) {
		return mountPlainly(calls, dir, options)
	}
	device, err := mountDevice(dir, options)
	if err != nil {
		return nil, fmt.Errorf("only root can mount on its placeholder: %w", err)
	}
	options.DirectMountStrict = false
	return fuse.NewServer(calls, fmt.Sprint("/dev/fd/", device), options)
}

// mountDevice mounts a new connection of FUSE, and returns its descriptor. It does not look into the directory.
func mountDevice(dir string, options *fuse.MountOptions) (device int, _ error) {
	device, err := unix.Open("/dev/fuse", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}
	flags := uintptr(mountFlags)
	data := []string{fmt.Sprintf("fd=%d,rootmode=%o,user_id=%d,group_id=%d,max_read=%d", device, unix.S_IFDIR, os.Geteuid(), os.Getegid(), options.MaxWrite)}
	if options.AllowOther {
		data = append(data, "allow_other")
	}
	for _, option := range options.Options {
		switch option {
		case "noexec":
			flags |= unix.MS_NOEXEC
		case "dev":
			flags &^= unix.MS_NODEV
		case "suid":
			flags &^= unix.MS_NOSUID
		default:
			data = append(data, option)
		}
	}
	if err := unix.Mount(options.FsName, dir, "fuse."+options.Name, flags, strings.Join(data, ",")); err != nil {
		return 0, errors.Join(err, unix.Close(device))
	}
	return device, nil
}
