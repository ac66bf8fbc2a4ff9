package disk

import (
	"math/rand/v2"
	"slices"
)

// spareWriters limits the writes to one disk: a disk with more than twice as many open writes as all other
// disks together, plus spareWriters, is tried last. Such a disk is slow or hangs, and must not take all the
// writes that a node can have at once.
const spareWriters = 4

// SmallChunk is the size from which on a chunk prefers a hard disk to an SSD.
const SmallChunk = 512 << 10

// Choose returns the writable disks in the order in which to try them for a file of size bytes: first the disks
// of the kind that suits that size, then the other disks, and last the disks that seem to be full.
func Choose(disks []*Disk, size int64) []*Disk {
	if size < SmallChunk {
		return ChooseForSmall(disks, size)
	}
	return choose(disks, size, HDD)
}

// ChooseForSmall is Choose for small chunks of size bytes in total. It prefers SSDs, whatever the total.
func ChooseForSmall(disks []*Disk, size int64) []*Disk { return choose(disks, size, SSD) }

func choose(disks []*Disk, size int64, preferred Kind) []*Disk {
	if len(disks) == 1 {
		if !disks[0].Load().Writable {
			return nil
		}
		return disks
	}
	var suited, others, full []*Disk
	for _, d := range disks {
		switch load := d.Load(); {
		case !load.Writable: // left out
		case load.freeSpace < size:
			full = append(full, d)
		case load.crowded: // a last resort too, but it has space, so it goes before the full disks
			full = slices.Insert(full, 0, d)
		case d.Kind() == preferred:
			suited = append(suited, d)
		default:
			others = append(others, d)
		}
	}
	return slices.Concat(drawLots(suited), drawLots(others), full)
}

// drawLots returns the disks in a random order, weighted by free space: a disk with twice the free space comes
// first twice as often. Disks that seem to hang (see spareWriters) come last.
func drawLots(disks []*Disk) []*Disk {
	type candidate struct {
		disk   *Disk
		weight float64 // 0 if the disk seems to hang
	}
	loads := make([]Load, len(disks))
	totalWriters := 0
	for i, d := range disks {
		loads[i] = d.Load()
		totalWriters += loads[i].Writers
	}
	var candidates []candidate
	totalWeight := 0.0
	for i, d := range disks {
		weight := 0.0
		otherWriters := totalWriters - loads[i].Writers
		if loads[i].Writers <= 2*otherWriters+spareWriters {
			weight = float64(max(1, loads[i].freeSpace-loads[i].Writing))
		}
		candidates = append(candidates, candidate{d, weight})
		totalWeight += weight
	}
	order := make([]*Disk, 0, len(candidates))
	for len(candidates) > 0 {
		// Lay the weights end to end, and draw the candidate on which a random point falls.
		point := rand.Float64() * totalWeight
		drawn := 0
		for drawn < len(candidates)-1 && point >= candidates[drawn].weight {
			point -= candidates[drawn].weight
			drawn++
		}
		order = append(order, candidates[drawn].disk)
		totalWeight -= candidates[drawn].weight
		candidates = append(candidates[:drawn], candidates[drawn+1:]...)
	}
	return order
}

// Load is what choose needs to know of a disk. Sizes are in bytes.
type Load struct {
	Writable  bool
	freeSpace int64
	crowded   bool  // an SSD with a NameNode's log that is getting full; see metaPreferredPercent
	Writers   int   // writes under way
	Writing   int64 // their sizes together
}

// Load returns whether the disk takes new files, its free space, and the writes that are under way.
func (d *Disk) Load() Load {
	d.mu.Lock()
	defer d.mu.Unlock()
	return Load{
		Writable: d.blocked() == nil && !d.Draining(), freeSpace: d.free(), crowded: d.figures.crowded,
		Writers: d.writers, Writing: d.writing,
	}
}

// Expect counts a write of size bytes that begins. When the write ends, the caller passes the negative size.
func (d *Disk) Expect(size int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.writing += size
	if size > 0 {
		d.writers++
	} else {
		d.writers--
	}
}
