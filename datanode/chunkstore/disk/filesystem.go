package disk

import (
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
)

// mounted says which file system a directory is on.
type mounted struct {
	statDevice uint64 // as stat(2) gives it; btrfs gives each subvolume its own
	device     uint64 // of the file system as a whole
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
