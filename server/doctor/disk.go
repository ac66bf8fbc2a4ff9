package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/localfs/encryption"
	"github.com/dfs-go/dfs-go/internal/localfs/mounts"
)

const (
	diskTimeout = 30 * time.Second       // for the check of one directory
	syncs       = 9                      // how many fsyncs trySync measures
	slowSync    = 100 * time.Millisecond // at which every change is noticeably slow
	// fastestRotation is a lower bound for a real fsync on a spinning disk, whose platter needs 4 ms for one turn
	// even at 15,000 rpm.
	fastestRotation = 2 * time.Millisecond
	leastFree       = 128 << 20 // bytes; the default reserve is this or 1 % of the disk, whichever is more
)

// disks checks the directories of all daemons, and warns if two of one daemon share a file system.
func (e *exam) disks(ctx context.Context) {
	daemons := append(slices.Clone(e.Daemons), Daemon{Dirs: e.Dirs}) // the extra directories count as one more daemon
	for _, d := range daemons {
		taken := make(map[string]string) // directories by device
		for _, dir := range d.Dirs {
			part := &exam{Exam: e.Exam} // its own findings, since the goroutine may outlive the timeout
			done := make(chan string, 1)
			go func() { done <- part.directory(dir, d.Reserve) }() // on a disk that hangs, it ends with the process
			select {
			case device := <-done:
				e.found = append(e.found, part.found...)
				if other := taken[device]; other != "" && device != "" {
					e.add("disks", Warning, fmt.Sprintf("%s and %s are on the same file system, so they fail together.", other, dir), "Give a DataNode one directory on each disk.")
				}
				taken[device] = dir
			case <-time.After(diskTimeout):
				e.add("disks", Failed, fmt.Sprintf("The disk of %s has not responded for %s.", dir, diskTimeout), "Check `dmesg`.")
			case <-ctx.Done():
				return
			}
		}
	}
}

// directory checks one directory, and returns its device, or "" if that is not known.
func (e *exam) directory(dir string, reserve int64) (device string) {
	keyring := new(encryption.Keyring)
	if err := keyring.Unlock(dir); err != nil {
		e.add("encryption", Failed, err.Error()+".", "See docs/encryption.md.")
		return ""
	}
	// dir may not exist yet, so the checks use existing: dir itself, or else its nearest ancestor that exists.
	existing, resolved, err := mounts.Existing(dir)
	if err != nil {
		e.add("disks", Failed, fmt.Sprintf("%s cannot be a directory: %s", dir, err), "Correct its path, or the permissions of its parent directories.")
		return ""
	}
	tables := mounts.Tables(e.ReadFile)
	m := tables.Of(existing)
	if point := tables.Unmounted(resolved, m.Point); point != "" {
		e.add("disks", Failed, fmt.Sprintf("/etc/fstab has a disk for %s, which is not mounted; %s would be stored on %s.", point, dir, m.Point), "Run `mount "+point+"`.")
		return ""
	}
	took, err := trySync(existing)
	if err != nil {
		e.add("disks", Failed, fmt.Sprintf("%s cannot be written: %s", dir, err), "Give it to the user of the daemon with `chown`, and check with `findmnt -T "+existing+"` that it is mounted read-write.")
		return m.Device
	}
	e.freeSpace(dir, existing, reserve)
	e.checkFsync(dir, &m, took)
	e.encryption(dir, m.Device, keyring.Report(dir))
	return m.Device
}

// trySync returns the median time of writing a block and syncing it.
func trySync(dir string) (median time.Duration, err error) {
	f, err := os.CreateTemp(dir, ".dfs-doctor-*")
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if err := os.Remove(f.Name()); err != nil {
		return 0, err
	}
	times := make([]time.Duration, syncs)
	for i := range times {
		began := time.Now()
		if _, err := f.Write(make([]byte, 4096)); err != nil {
			return 0, err
		}
		if err := f.Sync(); err != nil {
			return 0, err
		}
		times[i] = time.Since(began)
	}
	slices.Sort(times)
	return times[syncs/2], nil
}

// freeSpace checks that the disk of dir has more free space than reserve, where 0 stands for the default. existing is
// dir or its nearest ancestor that exists.
func (e *exam) freeSpace(dir, existing string, reserve int64) {
	var figures syscall.Statfs_t
	if err := syscall.Statfs(existing, &figures); err != nil {
		e.add("disks", Failed, fmt.Sprintf("The disk of %s does not report its free space: %s", dir, err), "Check `dmesg`.")
		return
	}
	free, size := int64(figures.Bavail)*int64(figures.Bsize), int64(figures.Blocks)*int64(figures.Bsize)
	reserve = cmp.Or(reserve, max(leastFree, size/100))
	if free <= reserve {
		e.add("disks", Failed, fmt.Sprintf("%s has %s free, no more than its reserve of %s.", dir, health.Size(free), health.Size(reserve)), "Free some space; `df -h "+existing+"` shows the disk.")
		return
	}
	e.ok("disks", "%s can be written, and has %s free beyond a reserve of %s.", dir, health.Size(free-reserve), health.Size(reserve))
}

// checkFsync looks for signs that an fsync does not reach the disk. Only a power cut proves that it does.
func (e *exam) checkFsync(dir string, m *mounts.Mount, took time.Duration) {
	unsafeOption := slices.IndexFunc(m.Options, func(o string) bool {
		return slices.Contains([]string{"nobarrier", "barrier=0", "volatile", "fsync=volatile", "fsync_mode=nobarrier"}, o)
	})
	took = took.Round(10 * time.Microsecond)
	switch {
	case m.Kind == "tmpfs" || m.Kind == "ramfs":
		e.add("fsync", Failed, dir+" is stored in memory: a power cut loses all of it.", "Choose a directory on a disk.")
	case unsafeOption >= 0:
		e.add("fsync", Failed, fmt.Sprintf("%s is mounted with %s: an fsync does not reach the disk.", m.Point, m.Options[unsafeOption]), "Remove that option from /etc/fstab, and remount.")
	case isRemoteOrLayered(m.Kind):
		e.add("fsync", Warning, fmt.Sprintf("%s is stored on %s, where an fsync may not be durable.", dir, m.Kind), "Choose a directory on a local disk; in a container, a volume.")
	case took < fastestRotation && e.spins(m.Device):
		e.add("fsync", Warning, fmt.Sprintf("An fsync in %s takes %s, too fast for the spinning disk that the kernel reports.", dir, took),
			"A write cache may be acknowledging it: make sure that it has a battery, or that the hypervisor passes flushes on.")
	case took > slowSync:
		e.add("fsync", Warning, fmt.Sprintf("An fsync in %s takes %s, and every change waits for one.", dir, took), "`iostat -x 1` shows whether the disk is busy. Give a meta-dir a disk of its own.")
	default:
		e.ok("fsync", "An fsync in %s takes %s, and appears to reach the disk.", dir, took)
	}
}

// isRemoteOrLayered tells whether a type of file system passes its writes to a server or to another file system.
func isRemoteOrLayered(kind string) bool {
	return strings.HasPrefix(kind, "nfs") || strings.HasPrefix(kind, "fuse") ||
		kind == "cifs" || kind == "9p" || kind == "overlay"
}

// spins tells whether the kernel reports a device as rotational. For a partition, it looks at the parent disk.
func (e *exam) spins(device string) bool {
	for _, queue := range []string{"/queue/rotational", "/../queue/rotational"} {
		if content, err := e.ReadFile("/sys/dev/block/" + device + queue); err == nil {
			return strings.TrimSpace(string(content)) == "1"
		}
	}
	return false
}
