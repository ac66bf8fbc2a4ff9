package disk

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
)

func TestDeviceOfMount(t *testing.T) {
	table := []*mountinfo.Info{
		{ID: 25, Major: 259, Minor: 2, Root: "/"}, {ID: 250, Major: 259, Minor: 2, Root: "/srv"},
		{ID: 31, Minor: 35, Root: "/a"}, {ID: 32, Minor: 35, Root: "/b"},
	}
	for mount, want := range map[string]uint64{
		"25": unix.Mkdev(259, 2), "250": unix.Mkdev(259, 2), "31": unix.Mkdev(0, 35), "32": unix.Mkdev(0, 35), "2": 0, "x": 0,
	} {
		if got, ok := deviceOfMount("pos:\t0\nmnt_id:\t"+mount+"\nino:\t2\n", table); got != want || ok != (want != 0) {
			t.Errorf("mount %s: got %d, %t, want %d", mount, got, ok, want)
		}
	}
}

// Like btrfs subvolumes, the directories are on one mount and have different device numbers.
func TestSubvolumesCountOnce(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux tells which mount a directory is on")
	}
	root := t.TempDir()
	var disks []*Disk
	for i, name := range []string{"a", "b"} {
		d := New(Config{Dir: filepath.Join(root, name), Reserve: 1, Logger: hclog.NewNullLogger()})
		d.Ask = func(string) (Figures, error) {
			return Figures{device: uint64(100 + i), Capacity: 1000, Available: 501}, nil
		}
		if err := errors.Join(os.Mkdir(d.Dir, 0o700), d.Measure()); err != nil {
			t.Fatal(err)
		}
		disks = append(disks, d)
	}
	if space, err := SpaceOf(disks); err != nil || space != (Space{Capacity: 1000, Free: 500}) {
		t.Errorf("%+v, %v", space, err)
	}
	if a, b := disks[0].Status().FileSystem, disks[1].Status().FileSystem; a == "" || a != b {
		t.Errorf("the file systems are %q and %q", a, b)
	}
}

func TestPartitionsAndVolumesOfADiskAreOneDevice(t *testing.T) {
	sysfs := t.TempDir()
	for _, d := range []struct{ dir, number string }{{"sda", "8:0"}, {"sda/sda1", "8:1"}, {"sda/sda2", "8:2"}, {"sdb", "8:16"}, {"sdb/sdb1", "8:17"}, {"luks", "8:50"}, {"lvm", "8:51"}, {"raid", "8:52"}} {
		dir := filepath.Join(sysfs, d.dir)
		err := errors.Join(os.MkdirAll(dir, 0o700), os.MkdirAll(sysfs+"/dev/block", 0o700),
			os.WriteFile(dir+"/dev", []byte(d.number+"\n"), 0o600), os.Symlink("../../"+d.dir, sysfs+"/dev/block/"+d.number))
		if filepath.Dir(d.dir) != "." {
			err = errors.Join(err, os.WriteFile(dir+"/partition", []byte("1\n"), 0o600))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, link := range [][2]string{{"luks", "sda/sda2"}, {"lvm", "luks"}, {"raid", "sda/sda1"}, {"raid", "sdb/sdb1"}} {
		slaves := filepath.Join(sysfs, link[0], "slaves")
		if err := errors.Join(os.MkdirAll(slaves, 0o700), os.Symlink("../../"+link[1], filepath.Join(slaves, filepath.Base(link[1])))); err != nil {
			t.Fatal(err)
		}
	}
	for minor, want := range map[uint32]uint32{0: 0, 1: 0, 2: 0, 16: 16, 17: 16, 50: 0, 51: 0, 52: 52, 99: 99} {
		if got := wholeDevice(sysfs, unix.Mkdev(8, minor)); got != unix.Mkdev(8, want) {
			t.Errorf("8:%d is on %d:%d, want 8:%d", minor, unix.Major(got), unix.Minor(got), want)
		}
	}
}
