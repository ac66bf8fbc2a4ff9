package disk

import (
	"crypto/sha256"
	"fmt"
	"os"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
)

// mounted says which file system a directory is on.
type mounted struct {
	statDevice uint64 // as stat(2) gives it; btrfs gives each subvolume its own
	device     uint64 // of the file system as a whole
	whole      uint64 // see wholeDevice
	id         string // for Status.FileSystem
	rotates    bool   // the kernel says that it is on a hard disk
	hasMeta    bool   // Config.MetaDir is on it
}

// identify returns the device number of the file system, given the directory's device number from stat(2). It
// caches what it finds out in d.mounted, until statDevice changes.
func (d *Disk) identify(statDevice uint64) uint64 {
	if cached := d.mounted.Load(); cached != nil && cached.statDevice == statDevice {
		return cached.device
	}
	m := &mounted{statDevice: statDevice, device: statDevice}
	if device, ok := mountDevice(d.Dir); ok {
		m.device = device
	}
	m.whole = wholeDevice("/sys", m.device)
	m.rotates = rotates("/sys", m.device)
	if d.config.MetaDir != "" {
		device, ok := mountDevice(d.config.MetaDir)
		m.hasMeta = ok && device == m.device
	}
	if kernel := kernelID(); kernel != "" { // device numbers are unique only within one running kernel
		sum := sha256.Sum256(fmt.Appendf(nil, "%s %d", kernel, m.device))
		m.id = fmt.Sprintf("%x", sum[:8])
	}
	d.mounted.Store(m)
	return m.device
}

// Device returns a number that is the same for directories that fail together: directories on one file system,
// or on partitions or volumes of one disk. A volume that spans several disks has a number of its own, and so has
// a virtual disk. The number is 0 before the first Measure.
func (d *Disk) Device() uint64 {
	if m := d.mounted.Load(); m != nil {
		return m.whole
	}
	return 0
}

// wholeDevice returns the disk below a partition, or below a LUKS or LVM volume that lies on a single
// device. It returns any other device as it is.
func wholeDevice(sysfs string, device uint64) uint64 {
	dir := blockDir(sysfs, device)
	var below string
	if _, err := os.Stat(dir + "/partition"); err == nil {
		below = dir + "/.."
	} else if slaves, _ := os.ReadDir(dir + "/slaves"); len(slaves) == 1 { // most devices have none
		below = dir + "/slaves/" + slaves[0].Name()
	} else {
		return device
	}
	text, err := os.ReadFile(below + "/dev")
	if err != nil {
		return device
	}
	var major, minor uint32
	if _, err := fmt.Sscanf(string(text), "%d:%d", &major, &minor); err != nil {
		return device
	}
	return wholeDevice(sysfs, unix.Mkdev(major, minor))
}

// blockDir returns the sysfs directory of a block device. It is a symbolic link, so callers append to it without
// filepath.Join, which would resolve ".." lexically.
func blockDir(sysfs string, device uint64) string {
	return fmt.Sprintf("%s/dev/block/%d:%d", sysfs, unix.Major(device), unix.Minor(device))
}

// deviceOfMount finds the mount that /proc/self/fdinfo names, and returns the device of its
// superblock: see proc(5). Bind mounts and btrfs subvolumes share it.
func deviceOfMount(fdinfo string, table []*mountinfo.Info) (uint64, bool) {
	_, rest, _ := strings.Cut(fdinfo, "mnt_id:")
	var wanted int
	if _, err := fmt.Sscan(rest, &wanted); err != nil {
		return 0, false
	}
	for _, row := range table {
		if row.ID == wanted {
			return unix.Mkdev(uint32(row.Major), uint32(row.Minor)), true
		}
	}
	return 0, false
}
