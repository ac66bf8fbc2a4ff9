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

// Choose says on which disks to try to put a file of so many bytes, one after the other: those
// of the kind that suits its size, then the others, and last those that seem to be full.
func Choose(disks []*Disk, size int64) []*Disk {
	if size < SmallChunk {
		return ChooseForSmall(disks, size)
	}
	return choose(disks, size, HDD)
}

// ChooseForSmall is Choose for small chunks that have so many bytes together.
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
		case load.crowded: // the first of the last resorts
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
		weight float64 // 0 for the last
	}
	var candidates []candidate
	sum, all := 0.0, 0 // of the weights, and of the writers
	loads := make([]Load, len(disks))
	for i, d := range disks {
		loads[i] = d.Load()
		all += loads[i].Writers
	}
	for i, d := range disks {
		weight := 0.0
		others := all - loads[i].Writers
		if loads[i].Writers <= 2*others+spareWriters {
			weight = float64(max(1, loads[i].freeSpace-loads[i].Writing))
		}
		candidates = append(candidates, candidate{d, weight})
		sum += weight
	}
	order := make([]*Disk, 0, len(candidates))
	for len(candidates) > 0 {
		at := 0
		for lot := rand.Float64() * sum; at < len(candidates)-1 && lot >= candidates[at].weight; at++ {
			lot -= candidates[at].weight
		}
		order = append(order, candidates[at].disk)
		sum -= candidates[at].weight
		candidates = append(candidates[:at], candidates[at+1:]...)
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

// Load tells how much is being written.
func (d *Disk) Load() Load {
	d.mu.Lock()
	defer d.mu.Unlock()
	return Load{Writable: d.blocked() == nil && !d.Draining(), freeSpace: d.free(), crowded: d.figures.crowded, Writers: d.writers, Writing: d.writing}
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
