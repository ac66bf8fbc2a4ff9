package disk

import (
	"fmt"
	"os"
	"slices"
	"strings"
)

// Kind says whether a disk has to seek.
type Kind string

// The kinds. A disk of which nothing is known counts as an SSD.
const (
	SSD Kind = "ssd"
	HDD Kind = "hdd"
)

// SplitKind takes the suffix :ssd or :hdd off the path of a directory. The kind is "" without one.
// A path that exists is taken literally.
func SplitKind(path string) (dir string, kind Kind) {
	for _, kind := range []Kind{SSD, HDD} {
		dir, has := strings.CutSuffix(path, ":"+string(kind))
		if !has || dir == "" {
			continue
		}
		if _, err := os.Lstat(path); err != nil {
			return dir, kind
		}
	}
	return path, ""
}

// CheckSuffix refuses a path from SplitKind that does not exist, and whose end seems to be meant as a kind.
func CheckSuffix(path string) error {
	colon := strings.LastIndex(path, ":")
	if _, err := os.Lstat(path); err == nil || colon <= 0 || strings.Contains(path[colon:], "/") {
		return nil
	}
	dir, suffix := path[:colon], path[colon:]
	if _, err := os.Lstat(dir); err != nil && !slices.Contains([]string{":ssd", ":hdd", ":nvme"}, strings.ToLower(suffix)) {
		return nil
	}
	return fmt.Errorf("%.40q is not a kind of disk; use :ssd or :hdd, or create the directory if that is part of its name", suffix)
}

// An SSD beside hard disks would fill up long before them. If a NameNode keeps its log there, it
// is preferred for small chunks only below the first of these percentages, and is full at the second.
const (
	metaPreferredPercent = 70
	metaFullPercent      = 85
)

// Kind is what was set, or else what the kernel has said by the first Measure.
func (d *Disk) Kind() Kind {
	if kind := d.kind.Load(); kind != nil && *kind != "" {
		return *kind
	}
	if m := d.mounted.Load(); m != nil && m.rotates {
		return HDD
	}
	return SSD
}

// SetKind overrides what the kernel says; "" does not.
func (d *Disk) SetKind(kind Kind) { d.kind.Store(&kind) }

// SetBesideHDD notes whether the owner has a hard disk. It counts from the next Measure.
func (d *Disk) SetBesideHDD(beside bool) { d.besideHDD.Store(beside) }

// protectsMeta tells whether the limits for an SSD with the meta-dir apply.
func (d *Disk) protectsMeta() bool {
	m := d.mounted.Load()
	return m != nil && m.hasMeta && d.besideHDD.Load() && d.Kind() == SSD
}

// rotates asks Linux about a block device. A partition has the queue of its disk. File systems
// without one device, like btrfs and ZFS, are not found.
func rotates(sysfs string, device uint64) bool {
	dir := blockDir(sysfs, device)
	for _, queue := range []string{"/queue", "/../queue"} {
		if text, err := os.ReadFile(dir + queue + "/rotational"); err == nil {
			return strings.TrimSpace(string(text)) == "1"
		}
	}
	return false
}
