package disk

import (
	"math"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/testhook"
)

// minReserve keeps room for two of the largest chunks.
const minReserve = 2 * dfs.MaxChunkSize

// Space is what the disks of a store have, in bytes.
type Space struct {
	Capacity int64 // of the whole file systems
	Free     int64 // that chunks may still take: what is available beyond the reserves, never negative
}

// Figures are what a file system said last. A disk that hangs must not hang
// those who only ask how full it is, so they are remembered.
type Figures struct {
	device    uint64 // tells file systems apart
	lendable  int64  // of the reserve; see Lendable
	crowded   bool   // small chunks had better go elsewhere; see metaPreferredPercent
	Capacity  int64
	Available int64 // beyond the reserve; negative when the reserve is not there

	CountsFiles bool  // or else their number is not limited
	Files       int64 // that can be made, beyond the reserve
}

// Measure asks the file system, and remembers what it says.
func (d *Disk) Measure() error {
	f, err := d.Ask(d.Dir)
	if err != nil {
		return err
	}
	if f.device != 0 { // 0: not known
		f.device = d.identify(f.device)
	}
	reserve := d.config.Reserve
	if reserve == 0 {
		reserve = max(minReserve, f.Capacity/100)
	}
	f.lendable = reserve / 2 // the rest is for whatever else shares the file system
	f.Files -= ReservedFiles
	d.mu.Lock()
	if d.protectsMeta() { // an SSD beside hard disks keeps more space free for a NameNode's log
		f.crowded = f.Available+d.trash.bytes <= f.Capacity/100*(100-metaPreferredPercent)
		reserve = max(reserve, f.Capacity/100*(100-metaFullPercent))
	}
	f.Available -= reserve
	d.figures = f
	changed := d.lacks(d.config.Smallest) != d.told
	d.mu.Unlock()
	if changed {
		d.tell()
	}
	return nil
}

// askDisk asks the file system of a directory. What it says is available is
// without a reserve.
func askDisk(dir string) (Figures, error) {
	var stat unix.Statfs_t
	if err := unix.Statfs(dir, &stat); err != nil {
		return Figures{}, err
	}
	if fileSystem := testhook.FileSystemOf(dir); fileSystem != nil {
		capacity, available := fileSystem.Space()
		return Figures{device: fileSystem.Device, Capacity: capacity, Available: available}, nil
	}
	f := Figures{
		Capacity:  int64(stat.Blocks) * int64(stat.Bsize),
		Available: int64(stat.Bavail) * int64(stat.Bsize),
		// A file system that makes inodes as it needs them says that it has none.
		CountsFiles: stat.Files > 0,
		Files:       int64(min(stat.Ffree, math.MaxInt64)),
	}
	info, err := os.Stat(dir)
	if err != nil {
		return Figures{}, err
	}
	if unixStat, ok := info.Sys().(*syscall.Stat_t); ok {
		f.device = uint64(unixStat.Dev)
	}
	return f, nil
}

// free returns how large a new file may be. The trash counts as free. A recorded rejection caps the result:
// after 1 MiB was refused, less than 1 MiB is free, whatever the figures say. The caller holds mu.
func (d *Disk) free() int64 {
	free := d.figures.Available + d.trash.bytes
	switch short := d.short; {
	case !d.hasFiles(1), short.reason == ReadOnly:
		return 0
	case short.reason != "":
		free = min(free, short.size-1)
	}
	return max(0, free)
}

// freeSpace is free for those without the lock.
func (d *Disk) freeSpace() int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.free()
}

// Lendable returns how many bytes beyond the free space CreateInReserve can take now. Only half of
// the reserve is lent: the rest is for whatever else shares the file system.
func (d *Disk) Lendable() int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.gone || d.Draining() || d.blocked() != nil || d.short.reason != "" || !d.hasFiles(1) {
		return 0
	}
	lent := max(0, -d.figures.Available-d.trash.bytes) // of the reserve, already
	return max(0, d.figures.lendable-lent)
}

// SpaceOf sums up the disks that serve, as they were when they were asked last.
// Two directories on one file system count it once, and one that takes no files
// has no room. An error means that none serves.
func SpaceOf(disks []*Disk) (Space, error) {
	devices := make(map[uint64]*deviceSpace)
	for _, d := range disks {
		d.addTo(devices)
	}
	if len(devices) == 0 {
		return Space{}, dfs.Errorf(dfs.Internal, "no data directory of this DataNode is in service; look at its log")
	}
	var sum Space
	for _, d := range devices {
		sum.Capacity += d.capacity
		if d.writable {
			sum.Free += max(0, min(d.available+d.trash, d.most))
		}
	}
	return sum, nil
}

type deviceSpace struct {
	capacity, available, trash int64
	most                       int64 // a cap on the free bytes, after rejections; MaxInt64 for none
	writable                   bool
}

func (d *Disk) addTo(devices map[uint64]*deviceSpace) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.gone {
		return
	}
	sum := devices[d.figures.device]
	if sum == nil {
		sum = &deviceSpace{}
		devices[d.figures.device] = sum
	}
	sum.capacity = d.figures.Capacity
	if d.blocked() != nil || d.Draining() {
		return
	}
	if !sum.writable || d.figures.Available < sum.available {
		sum.available = d.figures.Available // the careful figure: the other may be older
	}
	sum.trash += d.trash.bytes
	sum.writable = true
	most := d.free()
	if d.short.reason == "" && d.hasFiles(1) {
		most = math.MaxInt64 // all that the disk has
	}
	sum.most = max(sum.most, most)
}

// linkAndUnlink renames without replacing, in two steps. A crash between them
// leaves a second name in tmp, which the next start removes.
func linkAndUnlink(from, to string) error {
	if err := os.Link(from, to); err != nil {
		return err
	}
	return os.Remove(from)
}
