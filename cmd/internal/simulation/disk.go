package simulation

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	chunkdisk "github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/testhook"
)

const (
	systemDiskFree = 8 << 30
	// roomy is the free space above which a write skips measuring all files to see whether the disk is full.
	roomy = 64 << 20
)

// disk is a simulated file system with one directory. Its files are real, but its capacity and its faults are
// simulated. It learns of new files through beforeDiskOp, which the DiskHook of its machine calls.
type disk struct {
	dir      string
	capacity int64

	mu       sync.Mutex          // guards what follows
	foreign  int64               // bytes that other programs use
	fault    error               // EIO fails all operations; any other error fails only writes
	files    map[string]struct{} // the paths that may take space; nil while the directory is away
	used     int64               // by files, when they were measured
	measured time.Time           // zero if the list of files is to be read again
	touched  time.Time           // by the last operation that writes
}

// disks has every *disk of the process by its testhook.FileSystem.
var disks sync.Map

func (b *Bed) mountDisk(name string, free int64) *disk {
	b.t.Helper()
	point := b.Path(name)
	// Other programs use three quarters of it.
	d := &disk{dir: filepath.Join(point, "dfs"), capacity: 4 * free, foreign: 3 * free}
	b.must(os.MkdirAll(d.dir, 0o700))
	unmount := testhook.Mount(point, d.space)
	fileSystem := testhook.FileSystemOf(point)
	disks.Store(fileSystem, d)
	b.unmounts = append(b.unmounts, func() {
		disks.Delete(fileSystem)
		unmount()
	})
	return d
}

// unmountDisks must follow the end of all servers: one may use a disk that was added after its start.
func (b *Bed) unmountDisks() {
	for _, unmount := range b.unmounts {
		unmount()
	}
}

// diskOf returns the disk that a path is on.
func diskOf(path string) *disk {
	d, _ := disks.Load(testhook.FileSystemOf(path))
	return d.(*disk)
}

// NewDisk gives a machine one more disk, and returns an empty directory on it.
func (b *Bed) NewDisk(id string, free int64) (dir string) {
	b.t.Helper()
	b.made++
	h := b.host(id)
	d := b.mountDisk(fmt.Sprint(id, "-", b.made), free)
	h.disks = append(h.disks, d)
	return d.dir
}

// ForgetDisk takes a disk out of its machine.
func (b *Bed) ForgetDisk(id, dir string) {
	b.t.Helper()
	b.must(os.RemoveAll(dir))
	h := b.host(id)
	h.disks = slices.DeleteFunc(h.disks, func(d *disk) bool { return d.dir == dir })
	if filepath.Dir(dir) == h.dir {
		h.hasData = false
	}
}

// Dirs returns the data directories of a server.
func (b *Bed) Dirs(id string) (dirs []string) {
	h := b.host(id)
	if h.hasData {
		dirs = append(dirs, filepath.Join(h.dir, "data"))
	}
	for _, d := range h.disks {
		dirs = append(dirs, d.dir)
	}
	return dirs
}

// BreakDisk makes every operation on the disk of a directory fail. It is not mounted after a reboot.
func (b *Bed) BreakDisk(dir string) { diskOf(dir).setFault(syscall.EIO) }

// SetReadOnly says whether the disk of a directory refuses all writes.
func (b *Bed) SetReadOnly(dir string, readOnly bool) {
	if readOnly {
		diskOf(dir).setFault(syscall.EROFS)
	} else {
		diskOf(dir).setFault(nil)
	}
}

// FillDisk simulates other programs that fill the disk of a directory until only leave bytes are free. The
// returned function frees that space again.
func (b *Bed) FillDisk(dir string, leave int64) (empty func()) {
	d := diskOf(dir)
	d.mu.Lock()
	defer d.mu.Unlock()
	taken := max(0, d.available()-leave)
	d.foreign += taken
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.foreign -= taken
	}
}

func (d *disk) setFault(fault error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.fault = fault
}

// isLocked tells whether a DataNode has a directory open.
func isLocked(dir string) bool {
	lock, err := os.Open(filepath.Join(dir, "lock"))
	if err != nil {
		return false // it was never used, or is away
	}
	defer lock.Close()
	return syscall.Flock(int(lock.Fd()), syscall.LOCK_SH|syscall.LOCK_NB) == syscall.EWOULDBLOCK
}

// boot prepares the disk for a start of its server. The files are listed again, since the test may have changed
// them. A broken disk loses its directory, as if it could not be mounted.
func (d *disk) boot() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.measured = time.Time{}
	if d.fault == syscall.EIO {
		return os.RemoveAll(d.dir)
	}
	return nil
}

// beforeDiskOp returns the simulated error of a disk operation: the disk's fault, or ENOSPC if it is full. It also
// records the path of a write, so that the file counts as used space.
func beforeDiskOp(op chunkdisk.Op, path string) error {
	d := diskOf(path)
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.fault == syscall.EIO {
		return d.fault
	}
	switch op {
	// Reads and syncs work on a full or read-only disk.
	case chunkdisk.OpOpen, chunkdisk.OpRead, chunkdisk.OpStat, chunkdisk.OpSyncDir, chunkdisk.OpSyncFile, chunkdisk.OpSyncData:
		return nil
	case chunkdisk.OpCreate, chunkdisk.OpAllocate, chunkdisk.OpMkdir: // these need free space
		if d.fault == nil && d.capacity-d.foreign-d.used < roomy && d.available() == 0 {
			return syscall.ENOSPC
		}
	}
	if d.files != nil {
		d.files[path] = struct{}{}
	}
	d.touched = time.Now()
	return d.fault
}

func (d *disk) space() (capacity, available int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.capacity, d.available()
}

// available returns the free bytes, and measures the files again if there has been a write since the last time.
// The caller must hold d.mu.
func (d *disk) available() int64 {
	if d.measured.IsZero() {
		d.list()
	}
	if d.files != nil && !d.touched.Before(d.measured) {
		d.measure()
	}
	return max(0, d.capacity-d.foreign-d.used)
}

// list finds the files, unless the directory is away.
func (d *disk) list() {
	d.files = make(map[string]struct{})
	err := filepath.WalkDir(d.dir, func(path string, entry fs.DirEntry, err error) error {
		d.files[path] = struct{}{}
		if path != d.dir && errors.Is(err, fs.ErrNotExist) {
			return nil // it was just removed
		}
		return err
	})
	if err != nil {
		d.files = nil
	}
}

func (d *disk) measure() {
	d.used = 0
	d.measured = time.Now()
	for path := range d.files {
		var info syscall.Stat_t
		if syscall.Lstat(path, &info) != nil {
			if d.touched.Before(d.measured) { // after a write at this instant, the file may be about to appear
				delete(d.files, path)
			}
		} else if info.Mode&syscall.S_IFMT == syscall.S_IFREG {
			d.used += info.Blocks * 512 // stat counts blocks of 512 bytes
		}
	}
}
