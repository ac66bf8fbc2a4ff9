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
		if !exists(path) {
			return dir, kind
		}
	}
	return path, ""
}

// CheckSuffix returns an error if a path from SplitKind seems to end in a mistyped kind, as "/data:SSD" does.
// A path that exists is taken literally.
func CheckSuffix(path string) error {
	colon := strings.LastIndex(path, ":")
	hasSuffix := colon > 0 && !strings.Contains(path[colon:], "/")
	if exists(path) || !hasSuffix {
		return nil
	}
	dir, suffix := path[:colon], path[colon:]
	looksLikeKind := slices.Contains([]string{":ssd", ":hdd", ":nvme"}, strings.ToLower(suffix))
	if exists(dir) || looksLikeKind {
		return fmt.Errorf("%.40q is not a kind of disk; use :ssd or :hdd, or create the directory if that is part of its name", suffix)
	}
	return nil
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// An SSD beside hard disks would fill up long before them. If a NameNode keeps its log on that SSD, these limits
// on the used share of the SSD keep space free for the log.
const (
	metaPreferredPercent = 70 // from here on, the SSD is no longer preferred for small chunks
	metaFullPercent      = 85 // from here on, it counts as full
)

// Kind returns the kind that was given to SetKind, or else the kind that Measure has learnt from the kernel.
func (d *Disk) Kind() Kind {
	if kind := d.kind.Load(); kind != nil && *kind != "" {
		return *kind
	}
	if m := d.mounted.Load(); m != nil && m.rotates {
		return HDD
	}
	return SSD
}

// SetKind overrides the kind that the kernel reports. With "", the kernel's answer counts.
func (d *Disk) SetKind(kind Kind) { d.kind.Store(&kind) }

// SetBesideHDD notes whether the owner has a hard disk. It counts from the next Measure.
func (d *Disk) SetBesideHDD(beside bool) { d.besideHDD.Store(beside) }

// protectsMeta tells whether metaPreferredPercent and metaFullPercent apply to this disk.
func (d *Disk) protectsMeta() bool {
	m := d.mounted.Load()
	return m != nil && m.hasMeta && d.besideHDD.Load() && d.Kind() == SSD
}

// rotates tells whether sysfs lists a block device as rotational. For a partition it looks at the parent disk.
// It returns false for file systems that have no single device, like btrfs and ZFS.
func rotates(sysfs string, device uint64) bool {
	dir := blockDir(sysfs, device)
	for _, queue := range []string{"/queue", "/../queue"} {
		if text, err := os.ReadFile(dir + queue + "/rotational"); err == nil {
			return strings.TrimSpace(string(text)) == "1"
		}
	}
	return false
}
