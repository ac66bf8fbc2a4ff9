//go:build linux

package harddisk

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// dirVariable makes a test binary serve a disk. That is a process of its own because one that is
// killed while it waits for its own file system never ends.
const dirVariable = "HARD_DISK_MODEL_DIR"

// Disk is a mounted, empty hard disk. Outside Measure it is as fast as memory.
type Disk struct {
	Dir string // the mount point

	t        testing.TB
	loop     string
	commands io.Writer
	replies  *json.Decoder
}

// New mounts a disk for the length of a test, whose TestMain must call ServeIfAsked. Without root,
// FUSE or loop devices the test is skipped.
func New(t testing.TB) *Disk {
	t.Helper()
	for _, needed := range []string{"/dev/fuse", "/dev/loop-control"} {
		if _, err := os.Stat(needed); err != nil || os.Geteuid() != 0 {
			t.Skipf("the model of a hard disk needs root and %s", needed)
		}
	}
	dir := t.TempDir()
	d := &Disk{Dir: filepath.Join(dir, "ext4"), t: t}
	self, err := os.Executable()
	d.must(err)
	child := exec.Command(self)
	child.Env, child.Stderr = append(os.Environ(), dirVariable+"="+dir), os.Stderr
	child.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // it cleans up after Ctrl-C, too
	commands, err := child.StdinPipe()
	d.must(err)
	replies, err := child.StdoutPipe()
	d.must(err)
	d.must(child.Start())
	t.Cleanup(func() { d.must(errors.Join(commands.Close(), child.Wait())) })
	d.commands, d.replies = commands, json.NewDecoder(replies)
	d.must(d.replies.Decode(&d.loop))
	return d
}

func (d *Disk) must(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatalf("the model of a hard disk: %v", err)
	}
}

// Measure returns what the disk has done for some work, including what that has left to write back.
func (d *Disk) Measure(work func()) Counts {
	d.t.Helper()
	d.setTimed(true)
	work()
	return d.setTimed(false)
}

func (d *Disk) setTimed(timed bool) (counts Counts) {
	d.t.Helper()
	root, err := os.Open(d.Dir)
	d.must(err)
	d.must(errors.Join(unix.Syncfs(int(root.Fd())), root.Close()))
	_, err = fmt.Fprintln(d.commands, timed)
	d.must(err)
	d.must(d.replies.Decode(&counts))
	return counts
}

// Remount empties all caches of the file system, as a reboot does. Nobody may be using it.
func (d *Disk) Remount() {
	d.t.Helper()
	d.must(unmount(d.Dir, 0))
	d.must(os.Mkdir(d.Dir, 0o700))
	d.must(mount(d.loop, d.Dir))
}

// UncacheFiles drops the content of all files from the page cache. Inodes and directories stay.
func (d *Disk) UncacheFiles() {
	d.t.Helper()
	d.setTimed(false) // only clean pages can be dropped
	d.must(filepath.WalkDir(d.Dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			err = uncache(path)
		}
		if errors.Is(err, fs.ErrNotExist) { // a temporary file
			return nil
		}
		return err
	}))
}

func uncache(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close())
}

// mount keeps ext4 from initializing tables in the background, which would be counted.
func mount(loop, dir string) error {
	return unix.Mount(loop, dir, "ext4", unix.MS_NOATIME, "noinit_itable,no_prefetch_block_bitmaps")
}

// unmount also removes the mount point. That ends the copies of the mount in namespaces that other
// tests have made meanwhile, which would keep the file system and its caches alive.
func unmount(dir string, flags int) error {
	if err := unix.Unmount(dir, flags); err != nil {
		return err
	}
	return os.Remove(dir)
}

// ServeIfAsked does not return in the process that New has started.
func ServeIfAsked() {
	dir := os.Getenv(dirVariable)
	if dir == "" {
		return
	}
	if err := serve(dir); err != nil {
		fmt.Fprintln(os.Stderr, "the model of a hard disk:", err)
		os.Exit(1)
	}
	os.Exit(0)
}

// serve mounts the disk, and obeys Disk.setTimed until its input ends.
func serve(dir string) (err error) {
	fuseDir, point := filepath.Join(dir, "fuse"), filepath.Join(dir, "ext4")
	if err := errors.Join(os.Mkdir(fuseDir, 0o700), os.Mkdir(point, 0o700)); err != nil {
		return err
	}
	m := newModel()
	go m.run()
	if err := serveDevice(fuseDir, m); err != nil {
		return err
	}
	defer func() {
		m.setTimed(false)
		// The loop device lets go of the file a moment after its last user has.
		busy := unmount(fuseDir, 0)
		for end := time.Now().Add(time.Minute); busy != nil && time.Now().Before(end); busy = unmount(fuseDir, 0) {
			time.Sleep(100 * time.Millisecond)
		}
		err = errors.Join(err, busy)
		m.stop()
	}()
	loop, err := run("losetup", "--find", "--show", "--direct-io=on", filepath.Join(fuseDir, "disk"))
	if err != nil {
		return err
	}
	defer func() {
		_, detached := run("losetup", "--detach", loop)
		err = errors.Join(err, detached)
	}()
	restore, err := tune(loop)
	defer func() { err = errors.Join(err, restore()) }()
	if err != nil {
		return err
	}
	if _, err := run("mkfs.ext4", "-q", "-m0", "-E", "nodiscard,lazy_itable_init=1,lazy_journal_init=1", loop); err != nil {
		return err
	}
	if err := mount(loop, point); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, unmount(point, unix.MNT_DETACH)) }()
	replies := json.NewEncoder(os.Stdout)
	err = replies.Encode(loop)
	for commands := bufio.NewScanner(os.Stdin); err == nil && commands.Scan(); {
		err = replies.Encode(m.setTimed(commands.Text() == "true"))
	}
	return err
}

// tune gives a loop device the settings of a hard disk. They outlast its file, so they must be restored.
func tune(loop string) (restore func() error, err error) {
	before := make(map[string][]byte)
	restore = func() (err error) {
		for path, value := range before {
			err = errors.Join(err, os.WriteFile(path, value, 0))
		}
		return err
	}
	for name, value := range map[string]string{"rotational": "1", "read_ahead_kb": "128"} {
		path := filepath.Join("/sys/block", filepath.Base(loop), "queue", name)
		old, err := os.ReadFile(path)
		if err != nil {
			return restore, err
		}
		before[path] = old
		if err := os.WriteFile(path, []byte(value), 0); err != nil {
			return restore, err
		}
	}
	return restore, nil
}

func run(program string, args ...string) (string, error) {
	output, err := exec.Command(program, args...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", program, err, output)
	}
	return strings.TrimSpace(string(output)), nil
}
