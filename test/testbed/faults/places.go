//go:build linux

package faults

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// location is one more data directory of a DataNode.
type location struct {
	dir      string
	disk     *disk // nil when dir is a plain directory
	unlisted bool  // it is not on the command line of its server
}

func (b *Bed) addPlaces(n *node) {
	b.t.Helper()
	if !n.isDataNode() {
		return
	}
	for i := 2; i <= b.options.DataDirs; i++ {
		dir, disk := b.addDisk(n, fmt.Sprintf("%s-%d", n.id, i))
		n.more = append(n.more, location{dir: dir, disk: disk})
	}
}

func (n *node) dirs() []string {
	var dirs []string
	switch {
	case !n.isServer():
		dirs = []string{n.dir}
	case len(n.more) == 0:
		dirs = []string{filepath.Join(n.dir, "data")}
	}
	for _, p := range n.more {
		dirs = append(dirs, p.dir)
	}
	return dirs
}

// Dirs returns all data directories of a node.
func (b *Bed) Dirs(id string) []string { return b.node(id).dirs() }

// OfferDataDisk mounts a disk with an empty directory, for 'dfs admin disk add'. After a call of
// added, the bed treats it like the server's other data disks.
func (b *Bed) OfferDataDisk(id string, wanted Disk) (dir string, added func()) {
	b.t.Helper()
	n := b.node(id)
	b.AddDataDisk(id, wanted)
	offered := n.more[len(n.more)-1]
	b.ForgetDataDisk(id, offered.dir)
	if err := os.Mkdir(offered.dir, 0o700); err != nil {
		b.t.Fatal(err)
	}
	return offered.dir, func() { n.more = append(n.more, offered) }
}

// AttachDataDisk gives a server a disk with an empty directory, which is on none of its command lines.
func (b *Bed) AttachDataDisk(id string, wanted Disk) (dir string) {
	b.t.Helper()
	dir, added := b.OfferDataDisk(id, wanted)
	added()
	n := b.node(id)
	n.more[len(n.more)-1].unlisted = true
	b.system("sync", filepath.Dir(dir)) // or a power cut would take the directory away
	return dir
}

// EraseDataDisk deletes a data directory that a server has removed, and forgets its disk.
func (b *Bed) EraseDataDisk(id, dir string) {
	b.t.Helper()
	b.ForgetDataDisk(id, dir)
	if err := os.RemoveAll(dir); err != nil {
		b.t.Fatal(err)
	}
}

// ForgetDataDisk takes the disk of a directory out of a server.
func (b *Bed) ForgetDataDisk(id, dir string) {
	n := b.node(id)
	n.more = slices.DeleteFunc(n.more, func(p location) bool { return p.dir == dir })
}

// diskOf returns the disk (Ext4) of a server's data directory.
func (b *Bed) diskOf(dir string) *disk {
	b.t.Helper()
	for _, n := range b.nodes {
		for _, p := range n.more {
			if p.dir == dir && p.disk != nil && p.disk.Kind == Ext4 {
				return p.disk
			}
		}
	}
	b.t.Fatalf("%s is on no disk that can be harmed", dir)
	return nil
}

// BreakDiskOf is BreakDisk for the disk of a server's data directory.
func (b *Bed) BreakDiskOf(dir string) {
	b.t.Helper()
	if err := control(b.diskOf(dir).point, fsShutdown, shutdownNoLogFlush); err != nil {
		b.t.Fatalf("break the disk of %s: %v", dir, err)
	}
}

// SetReadOnly remounts the disk of a data directory, whose server must not be running.
func (b *Bed) SetReadOnly(dir string, readOnly bool) {
	b.t.Helper()
	mode := "remount,rw"
	if readOnly {
		mode = "remount,ro"
	}
	b.system("mount", "-o", mode, b.diskOf(dir).point)
}

// FillDisk is Fill for the disk of a server's data directory.
func (b *Bed) FillDisk(dir string) (empty func()) {
	b.t.Helper()
	return b.fill(b.diskOf(dir))
}

// LeaveFree takes the space on the disk of a server's data directory, but for some bytes. It
// returns what gives the space back.
func (b *Bed) LeaveFree(dir string, free int64) (empty func()) {
	b.t.Helper()
	path := filepath.Join(b.diskOf(dir).point, "ballast")
	var space unix.Statfs_t
	if err := unix.Statfs(dir, &space); err != nil {
		b.t.Fatal(err)
	}
	if surplus := int64(space.Bavail)*space.Bsize - free; surplus > 0 {
		b.system("fallocate", "--length", fmt.Sprint(surplus), path)
	}
	return b.remover(path)
}

// lastDisk is the disk of the last data directory, which is the one to be harmed
// when the node is to go on.
func (b *Bed) lastDisk(id string) *disk {
	b.t.Helper()
	d := b.node(id).dataDisk()
	if d == nil || d.Kind != Ext4 {
		b.t.Fatalf("the last data directory of %s is on no disk that can be harmed", id)
	}
	return d
}

// BreakDisk lets the disk (Ext4) of the last data directory of a node fail: from
// now on everything that is not in memory is an input/output error.
func (b *Bed) BreakDisk(id string) {
	b.t.Helper()
	if err := control(b.lastDisk(id).point, fsShutdown, shutdownNoLogFlush); err != nil {
		b.t.Fatalf("break a disk of %s: %v", id, err)
	}
}

// PullDisk unmounts the disk (Ext4) of the last data directory of a node, which
// may be in use. What the node finds there from now on is an empty directory.
func (b *Bed) PullDisk(id string) {
	b.t.Helper()
	d := b.lastDisk(id)
	if err := unix.Unmount(d.point, unix.MNT_DETACH); err != nil {
		b.t.Fatalf("pull a disk of %s: %v", id, err)
	}
	d.mounted = false
}

// PutBackDisk mounts the disk of the last data directory of a node again, which
// must not be running.
func (b *Bed) PutBackDisk(id string) {
	b.t.Helper()
	if b.Running(id) {
		b.t.Fatalf("%s still uses its disk", id)
	}
	d := b.lastDisk(id)
	if err := d.unmount(); err != nil {
		b.t.Fatal(err)
	}
	// Mounted twice, it would be damaged.
	b.WaitUntil("nobody uses "+d.image, func() bool { return !isAttached(d.image) })
	if err := d.mount(); err != nil {
		b.t.Fatalf("put back a disk of %s: %v", id, err)
	}
}

// isAttached tells whether a loop device has this file.
func isAttached(image string) bool {
	files, err := filepath.Glob("/sys/block/loop*/loop/backing_file")
	if err != nil {
		return false
	}
	for _, file := range files {
		if content, err := os.ReadFile(file); err == nil && strings.TrimSpace(string(content)) == image {
			return true
		}
	}
	return false
}
