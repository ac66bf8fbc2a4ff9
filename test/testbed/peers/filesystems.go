//go:build linux

package peers

import (
	"fmt"
	"syscall"
	"testing"
)

// mooseMaster is added to the namespace, since chunk servers refuse a loopback address.
const mooseMaster = "192.0.2.1"

// FileSystem is a shared file system that keeps three copies, and has one mount to begin with.
type FileSystem struct {
	Dir string // of that mount

	peer    *peer
	mounter string         // the command that mounts in the foreground, without the directory
	pids    map[string]int // of its mounts, by directory
}

// PIDs returns all its processes, those of its mounts included.
func (f *FileSystem) PIDs() []int { return f.peer.pids }

// Mount mounts it once more.
func (f *FileSystem) Mount() (dir string) {
	p := f.peer
	dir = p.b.TempDir()
	f.mountAt(dir)
	p.b.Cleanup(func() { check(p.b, syscall.Unmount(dir, syscall.MNT_DETACH)) })
	return dir
}

func (f *FileSystem) mountAt(dir string) {
	p := f.peer
	p.daemon("%s %s", f.mounter, dir)
	f.pids[dir] = p.pids[len(p.pids)-1]
	p.run("mountpoint %s", dir)
}

// Remount replaces the mount at Dir by one that has nothing in its caches.
func (f *FileSystem) Remount() {
	f.peer.run("umount %s", f.Dir)
	f.peer.run("grep '^State:.Z' /proc/%d/status", f.pids[f.Dir]) // its process has ended
	f.mountAt(f.Dir)
}

// MooseFS has one master and three chunk servers, which are asked to fsync.
func MooseFS(b testing.TB) *FileSystem { return MooseFSOn(b, b.TempDir(), b.TempDir(), b.TempDir()) }

// MooseFSOn is MooseFS with a chunk server and a copy in each of some directories.
func MooseFSOn(b testing.TB, disks ...string) *FileSystem {
	p := newPeer(b, "mfsmaster", "mfschunkserver", "mfsmount", "mfssetgoal")
	const asRoot = "WORKING_USER = root\nWORKING_GROUP = root"
	p.run("ip address replace %s/32 dev lo", mooseMaster)
	p.write("master/metadata.mfs", "MFSM NEW")
	p.write("exports", "* / rw,admin,maproot=0\n")
	p.write("master.cfg", asRoot, "DATA_PATH = "+p.dir+"/master", "EXPORTS_FILENAME = "+p.dir+"/exports\n")
	p.daemon("mfsmaster -f -c master.cfg")
	p.run(": </dev/tcp/%s/9421", mooseMaster)
	for i, disk := range disks {
		p.write(fmt.Sprint(i, "/disks"), disk+"\n")
		p.write(fmt.Sprint(i, ".cfg"), asRoot, "MASTER_HOST = "+mooseMaster, "HDD_FSYNC_BEFORE_CLOSE = 1",
			fmt.Sprintf("DATA_PATH = %s/%d\nHDD_CONF_FILENAME = %[1]s/%[2]d/disks\nCSSERV_LISTEN_PORT = %d\n", p.dir, i, 9431+i))
		p.daemon("mfschunkserver -f -c %d.cfg", i)
	}
	f := &FileSystem{peer: p, pids: make(map[string]int), mounter: "mfsmount -f -o mfsfsyncmintime=0 -H " + mooseMaster}
	f.Dir = f.Mount()
	p.run("cd %s; mfssetgoal %d .; rm -f probe; timeout 20 dd if=/dev/zero of=probe count=1 conv=fsync; mfsfileinfo probe | grep 'copy %[2]d'", f.Dir, len(disks))
	return f
}

// CephFS has one monitor, one metadata server and three OSDs with BlueStore in files. It authenticates
// nobody, and is mounted with ceph-fuse.
func CephFS(b testing.TB) *FileSystem {
	const fsid, monitor = "0f5d3c1e-7a42-4b9e-8c61-2d94e7b0a358", "[v2:127.0.0.1:3300]"
	p := newPeer(b, "ceph", "ceph-mon", "ceph-osd", "ceph-mds", "ceph-fuse", "monmaptool")
	p.write("ceph.conf", "[global]", "fsid = "+fsid, "mon_host = "+monitor, "public_addr = 127.0.0.1",
		"auth_cluster_required = none", "auth_service_required = none", "auth_client_required = none",
		"run_dir = "+p.dir, "crash_dir = "+p.dir, "log_file = "+p.dir+"/$name.log", "mon_cluster_log_file = /dev/null",
		"mon_data = "+p.dir+"/$name", "osd_data = "+p.dir+"/$name", "mds_data = "+p.dir,
		"osd_crush_chooseleaf_type = 0", "bluestore_block_size = 8G\n")
	p.run("mkdir -p mon.a osd.{0,1,2}; monmaptool --create --clobber --fsid %s --addv a '%s' monmap; ceph-mon -c ceph.conf -i a --mkfs --monmap monmap", fsid, monitor)
	p.daemon("ceph-mon -c ceph.conf -f -i a")
	for range 3 {
		p.run("ceph -c ceph.conf osd create")
	}
	p.run("seq 0 2 | xargs -n 1 -P 3 ceph-osd -c ceph.conf --mkfs --no-mon-config -i")
	for i := range 3 {
		p.daemon("ceph-osd -c ceph.conf -f -i %d", i)
	}
	p.daemon("ceph-mds -c ceph.conf -f -i a")
	for _, command := range []string{"osd pool create meta 8", "osd pool create data 8", "fs new bench meta data", "osd stat | grep '3 up'", "mds stat | grep up:active"} {
		p.run("ceph -c ceph.conf %s", command)
	}
	f := &FileSystem{peer: p, pids: make(map[string]int), mounter: "ceph-fuse -c ceph.conf -f"}
	f.Dir = f.Mount()
	p.run("dd if=/dev/zero of=%s/probe count=1 conv=fsync", f.Dir)
	return f
}
