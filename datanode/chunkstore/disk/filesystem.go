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
	rotates    bool   // as the kernel says
	hasMeta    bool   // Config.MetaDir is on it
}

// identify returns the device number of the file system, given that of the directory.
func (d *Disk) identify(statDevice uint64) uint64 {
	m := d.mounted.Load()
	if m == nil || m.statDevice != statDevice {
		m = &mounted{statDevice: statDevice, device: statDevice}
		if device, ok := mountDevice(d.Dir); ok {
			m.device = device
		}
		m.whole = wholeDevice("/sys", m.device)
		m.rotates = rotates("/sys", m.device)
		if d.config.MetaDir != "" {
			device, ok := mountDevice(d.config.MetaDir)
			m.hasMeta = ok && device == m.device
		}
		if kernel := kernelID(); kernel != "" { // device numbers mean something within one running kernel
			sum := sha256.Sum256(fmt.Appendf(nil, "%s %d", kernel, m.device))
			m.id = fmt.Sprintf("%x", sum[:8])
		}
		d.mounted.Store(m)
	}
	return m.device
}

// Device is the same for directories that fail together: those on one file system, and on partitions or
// volumes of one disk. What spans several disks, and a virtual disk, is a device of its own. It is 0 before the first Measure.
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

// blockDir is where Linux describes a block device. It is a link, so a path below it must not be cleaned.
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
