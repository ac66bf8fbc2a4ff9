package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/dfs-go/dfs-go/health"
)

const (
	diskPatience = 30 * time.Second
	syncs        = 9
	slowSync     = 100 * time.Millisecond // at which every change is noticeably slow
	// quickestTurn is less than a platter needs to come round: 4 ms at 15,000 turns a minute.
	quickestTurn = 2 * time.Millisecond
	leastFree    = 128 << 20
)

// mount is a line of /proc/self/mountinfo; see proc(5).
type mount struct {
	device, point, kind string
	options             []string
}

func (e *exam) disks(ctx context.Context) {
	for _, d := range append(slices.Clone(e.Daemons), Daemon{Dirs: e.Dirs}) {
		taken := make(map[string]string) // directories by device
		for _, dir := range d.Dirs {
			part := &exam{Exam: e.Exam}
			done := make(chan string, 1)
			go func() { done <- part.directory(dir, d.Reserve) }() // on a disk that hangs, it ends with the process
			select {
			case device := <-done:
				e.found = append(e.found, part.found...)
				if other := taken[device]; other != "" && device != "" {
					e.add("disks", Warning, fmt.Sprintf("%s and %s are on the same file system, so they fail together.", other, dir), "Give a DataNode one directory on each disk.")
				}
				taken[device] = dir
			case <-time.After(diskPatience):
				e.add("disks", Failed, fmt.Sprintf("The disk of %s has not responded for %s.", dir, diskPatience), "Check `dmesg`.")
			case <-ctx.Done():
				return
			}
		}
	}
}

// directory checks one, and returns its device, "" when that is not known.
func (e *exam) directory(dir string, reserve int64) (device string) {
	there, wanted, err := existing(dir)
	if err != nil {
		e.add("disks", Failed, fmt.Sprintf("%s cannot be a directory: %s", dir, err), "Correct its path, or the permissions of its parent directories.")
		return ""
	}
	m := e.mountOf(there)
	if point := e.unmounted(wanted, m.point); point != "" {
		e.add("disks", Failed, fmt.Sprintf("/etc/fstab has a disk for %s, which is not mounted; %s would be stored on %s.", point, dir, m.point), "Run `mount "+point+"`.")
		return ""
	}
	took, err := trySync(there)
	if err != nil {
		e.add("disks", Failed, fmt.Sprintf("%s cannot be written: %s", dir, err), "Give it to the user of the daemon with `chown`, and check with `findmnt -T "+there+"` that it is mounted read-write.")
		return m.device
	}
	e.room(dir, there, reserve)
	e.honesty(dir, &m, took)
	e.encryption(dir, m.device)
	return m.device
}

// existing returns the nearest directory on the way to dir that is there, and where dir is or
// will be, both without links.
func existing(dir string) (there, wanted string, err error) {
	if dir, err = filepath.Abs(dir); err != nil {
		return "", "", err
	}
	for rest := ""; ; dir, rest = filepath.Dir(dir), filepath.Join(filepath.Base(dir), rest) {
		if there, err = filepath.EvalSymlinks(dir); !errors.Is(err, fs.ErrNotExist) {
			return there, filepath.Join(there, rest), err
		}
	}
}

func within(path, dir string) bool {
	return strings.HasPrefix(path+"/", strings.TrimSuffix(dir, "/")+"/")
}

// fields returns those of each line of a table of the system; none where there is no such table.
func (e *exam) fields(file string) (lines [][]string) {
	content, _ := e.ReadFile(file) // other systems than Linux have none, and less is checked
	for line := range strings.Lines(string(content)) {
		if fields := strings.Fields(line); len(fields) > 0 && !strings.HasPrefix(fields[0], "#") {
			for i := range fields {
				fields[i] = strings.ReplaceAll(fields[i], `\040`, " ")
			}
			lines = append(lines, fields)
		}
	}
	return lines
}

func (e *exam) mountOf(path string) (m mount) {
	for _, f := range e.fields("/proc/self/mountinfo") {
		dash := slices.Index(f, "-")
		if dash >= 6 && len(f) > dash+3 && within(path, f[4]) && len(f[4]) >= len(m.point) {
			m = mount{device: f[2], point: f[4], kind: f[dash+1], options: strings.Split(f[5]+","+f[dash+3], ",")}
		}
	}
	return m
}

// unmounted returns a mount point of /etc/fstab between path and the one that it lies on.
func (e *exam) unmounted(path, mounted string) string {
	for _, f := range e.fields("/etc/fstab") {
		if len(f) > 1 && mounted != "" && filepath.IsAbs(f[1]) && within(path, f[1]) && len(filepath.Clean(f[1])) > len(mounted) {
			return f[1]
		}
	}
	return ""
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

func (e *exam) room(dir, there string, reserve int64) {
	var figures syscall.Statfs_t
	if err := syscall.Statfs(there, &figures); err != nil {
		e.add("disks", Failed, fmt.Sprintf("The disk of %s does not report its free space: %s", dir, err), "Check `dmesg`.")
		return
	}
	free, size := int64(figures.Bavail)*int64(figures.Bsize), int64(figures.Blocks)*int64(figures.Bsize)
	if reserve = cmp.Or(reserve, max(leastFree, size/100)); free <= reserve {
		e.add("disks", Failed, fmt.Sprintf("%s has %s free, no more than its reserve of %s.", dir, health.Size(free), health.Size(reserve)), "Free some space; `df -h "+there+"` shows the disk.")
		return
	}
	e.ok("disks", "%s can be written, and has %s free beyond a reserve of %s.", dir, health.Size(free-reserve), health.Size(reserve))
}

// honesty looks for signs that an fsync does not reach the disk. Only a power cut proves that it does.
func (e *exam) honesty(dir string, m *mount, took time.Duration) {
	lax := slices.IndexFunc(m.options, func(o string) bool {
		return slices.Contains([]string{"nobarrier", "barrier=0", "volatile", "fsync=volatile", "fsync_mode=nobarrier"}, o)
	})
	took = took.Round(10 * time.Microsecond)
	switch {
	case m.kind == "tmpfs" || m.kind == "ramfs":
		e.add("fsync", Failed, dir+" is stored in memory: a power cut loses all of it.", "Choose a directory on a disk.")
	case lax >= 0:
		e.add("fsync", Failed, fmt.Sprintf("%s is mounted with %s: an fsync does not reach the disk.", m.point, m.options[lax]), "Remove that option from /etc/fstab, and remount.")
	case strings.HasPrefix(m.kind, "nfs") || strings.HasPrefix(m.kind, "fuse") || m.kind == "cifs" || m.kind == "9p" || m.kind == "overlay":
		e.add("fsync", Warning, fmt.Sprintf("%s is stored on %s, where an fsync may not be durable.", dir, m.kind), "Choose a directory on a local disk; in a container, a volume.")
	case took < quickestTurn && e.spins(m.device):
		e.add("fsync", Warning, fmt.Sprintf("An fsync in %s takes %s, too fast for the spinning disk that the kernel reports.", dir, took),
			"A write cache may be acknowledging it: make sure that it has a battery, or that the hypervisor passes flushes on.")
	case took > slowSync:
		e.add("fsync", Warning, fmt.Sprintf("An fsync in %s takes %s, and every change waits for one.", dir, took), "`iostat -x 1` shows whether the disk is busy. Give a meta-dir a disk of its own.")
	default:
		e.ok("fsync", "An fsync in %s takes %s, and appears to reach the disk.", dir, took)
	}
}

// spins asks the kernel about a disk, or about that of a partition.
func (e *exam) spins(device string) bool {
	for _, queue := range []string{"/queue/rotational", "/../queue/rotational"} {
		if content, err := e.ReadFile("/sys/dev/block/" + device + queue); err == nil {
			return strings.TrimSpace(string(content)) == "1"
		}
	}
	return false
}
