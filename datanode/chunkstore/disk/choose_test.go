package disk

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"
)

func disksWith(spaces ...int64) (disks []*Disk) {
	for i, freeSpace := range spaces {
		d := New(Config{Dir: "x", Logger: hclog.NewNullLogger()})
		d.figures = Figures{device: uint64(i), Capacity: 1000, Available: freeSpace}
		disks = append(disks, d)
	}
	return disks
}

// firsts counts how often each disk is tried first.
func firsts(disks []*Disk, size int64, times int) []int {
	counts := make([]int, len(disks))
	for range times {
		counts[slices.Index(disks, Choose(disks, size)[0])]++
	}
	return counts
}

func TestChoose(t *testing.T) {
	disks := disksWith(3000, 1000, 10, 2000)
	const draws = 12_000
	for i, want := range []int{6000, 2000, 0, 4000} { // by room; one is too full
		if got := firsts(disks, 100, draws)[i]; got < want-600 || got > want+600 {
			t.Errorf("disk %d was chosen %d times of %d, not about %d", i, got, draws, want)
		}
	}
	disks[0].Expect(2000) // what is being written counts
	if got := firsts(disks, 100, draws)[0]; got < 2400 || got > 3600 {
		t.Errorf("chosen %d times of %d", got, draws)
	}
	disks[1].Fail("a test", errors.New("broken"))
	disks[3].Leave(errors.New("gone"))
	for range 100 {
		order := Choose(disks, 100)
		if len(order) != 2 || order[0] != disks[0] || order[1] != disks[2] {
			t.Fatalf("%v", order)
		}
	}
	disks[0].overdue = 1
	if order := Choose(disks, 100); len(order) != 1 || order[0] != disks[2] { // perhaps it is not that full
		t.Errorf("%v", order)
	}
	disks[2].overdue = 1
	if order := Choose(disks, 100); len(order) != 0 {
		t.Errorf("%v", order)
	}
}

// A disk that hangs must not collect all the writes that a node can have.
func TestChooseAvoidsWhatHangs(t *testing.T) {
	disks := disksWith(1<<40, 1<<30, 1<<30)
	stuck := 0
	for range 1000 { // all that is put on the first stays, what is put on the others does not
		if Choose(disks, 100)[0] == disks[0] {
			disks[0].Expect(100)
			stuck++
		}
	}
	if stuck != spareWriters+1 {
		t.Errorf("%d writes hang", stuck)
	}
	alone := disksWith(1 << 40)
	for range 100 {
		alone[0].Expect(100)
	}
	if len(Choose(alone, 100)) != 1 {
		t.Error("a single disk is avoided")
	}
}

func TestSpaceOfSeveral(t *testing.T) {
	disks := disksWith(300, 200, -50)
	check := func(capacity, free int64) {
		t.Helper()
		if got, err := SpaceOf(disks); err != nil || got != (Space{capacity, free}) {
			t.Errorf("%+v, %v; want %d, %d", got, err, capacity, free)
		}
	}
	check(3000, 500)
	disks[2].trash.bytes = 150
	check(3000, 600)
	disks[2].figures.device = 0 // on the disk of the first: the careful figure counts
	check(2000, 300)
	disks[2].figures.device = 2
	disks[1].Fail("a test", errors.New("broken"))
	check(3000, 400)
	disks[0].Leave(errors.New("gone"))
	check(2000, 100)
	disks[1].Leave(errors.New("gone"))
	disks[2].Leave(errors.New("gone"))
	if _, err := SpaceOf(disks); err == nil {
		t.Error("there is space although no disk serves")
	}
}

// An SSD that may have the meta-dir, beside a hard disk.
func TestChooseByKind(t *testing.T) {
	const ssd, hdd, small, large = 0, 1, SmallChunk - 1, SmallChunk
	const unit = 1 << 20 // the SSD has 100 of them
	for name, test := range map[string]struct {
		hasMeta          bool
		ssdFree, hddFree int64
		size             int64
		first            int
		offered          int64
	}{
		"small":                         {false, 10, 500, small, ssd, 510},
		"large":                         {false, 90, 5, large, hdd, 95},
		"small overflows":               {false, 0, 500, small, hdd, 500},
		"large overflows":               {false, 10, 0, large, ssd, 10},
		"small, with the meta-dir":      {true, 31, 500, small, ssd, 516},
		"the meta-dir's is 70 % full":   {true, 30, 500, small, hdd, 515},
		"it still takes what overflows": {true, 16, 0, large, ssd, 1},
		"but not beyond 85 %":           {true, 15, 1, large, hdd, 1},
	} {
		var disks []*Disk
		for i, figures := range []Figures{{Capacity: 100 * unit, Available: test.ssdFree * unit}, {Capacity: 1000 * unit, Available: test.hddFree * unit}} {
			d := New(Config{Dir: "x", Reserve: 1, Logger: hclog.NewNullLogger()})
			figures.device, figures.Available = uint64(i+1), figures.Available+1
			d.mounted.Store(&mounted{statDevice: figures.device, device: figures.device, rotates: i == hdd, hasMeta: i == ssd && test.hasMeta})
			d.Ask = func(string) (Figures, error) { return figures, nil }
			d.SetBesideHDD(true)
			if test.hasMeta && i == ssd {
				figures.Available-- // its reserve is a share of the capacity
			}
			if err := d.Measure(); err != nil {
				t.Fatal(err)
			}
			d.Expect(1) // a busy disk stays the first of its kind
			disks = append(disks, d)
		}
		for range 10 {
			disks[test.first].Expect(1)
		}
		if space, err := SpaceOf(disks); err != nil || space.Free != test.offered*unit || firsts(disks, test.size, 20)[test.first] != 20 {
			t.Errorf("%s: the first are %v, and %d are free: %v", name, firsts(disks, test.size, 20), space.Free/unit, err)
		}
	}
}

func TestRotates(t *testing.T) {
	sysfs := t.TempDir()
	for dir, says := range map[string]string{"sda": "1\n", "nvme0n1": "0\n"} {
		err := errors.Join(os.MkdirAll(sysfs+"/"+dir+"/queue", 0o700), os.Mkdir(sysfs+"/"+dir+"/part", 0o700), os.MkdirAll(sysfs+"/dev/block", 0o700),
			os.WriteFile(sysfs+"/"+dir+"/queue/rotational", []byte(says), 0o600))
		if err != nil {
			t.Fatal(err)
		}
	}
	for minor, test := range []struct {
		dir  string
		want bool
	}{{"sda", true}, {"sda/part", true}, {"nvme0n1", false}, {"nvme0n1/part", false}, {"unknown", false}} {
		if err := os.Symlink("../../"+test.dir, fmt.Sprintf("%s/dev/block/8:%d", sysfs, minor)); err != nil {
			t.Fatal(err)
		}
		if got := rotates(sysfs, unix.Mkdev(8, uint32(minor))); got != test.want {
			t.Errorf("%s rotates: %t", test.dir, got)
		}
	}
}
