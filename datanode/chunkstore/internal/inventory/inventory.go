package inventory

import (
	"github.com/tidwall/btree"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/chunkfile"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/internal/segment"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Entry describes a held chunk and its location. It is small and has no pointers, because there are millions.
type Entry struct {
	Size             uint32 // bytes of data
	CRC32C           dfs.Checksum
	segment.Location       // for a chunk file, Segment is 0 and At is a serial number of the file
	Volume           uint8 // index of its volume
}

// Info describes the chunk whose entry it is.
func (e Entry) Info(id dfs.ChunkID) chunkfile.Info {
	return chunkfile.Info{ID: id, Size: int64(e.Size), CRC32C: e.CRC32C}
}

// Record is how a segment knows the chunk, if it is packed.
func (e Entry) Record(id dfs.ChunkID) segment.Record {
	return segment.Record{ID: id, At: e.At, Size: e.Size, CRC32C: e.CRC32C}
}

// Inventory is the index of the chunks held, together with what of it is still to be
// reported. It has no lock: its owner guards it. An empty one is ready for use.
type Inventory struct {
	held    table
	used    int64                          // bytes of data
	digest  dfs.Digest                     // a fingerprint of the held IDs, which the NameNodes compare with theirs
	on      [disk.MaxDisks]Tally           // the held chunks, summed up by volume
	pending btree.Map[dfs.ChunkID, change] // chunks whose state is still to be reported

	// The count and digest of the held chunks, as the NameNodes know them from the last acknowledged report.
	reportedCount  int64
	reportedDigest dfs.Digest

	unacknowledged *Report // the last report, until it is acknowledged or put back
}

// Tally sums up what one volume has.
type Tally struct {
	Count int64
	Used  int64 // bytes of data
}

// Totals sums up what is held.
type Totals struct {
	Count  int64
	Used   int64 // bytes of data
	Digest dfs.Digest
}

// Totals sums up what is held.
func (inv *Inventory) Totals() Totals {
	return Totals{Count: int64(inv.held.Len()), Used: inv.used, Digest: inv.digest}
}

// On sums up what a volume has.
func (inv *Inventory) On(volume uint8) Tally { return inv.on[volume] }

// Get returns what is known of a chunk, if it is held.
func (inv *Inventory) Get(id dfs.ChunkID) (Entry, bool) { return inv.held.Get(id) }

// Ascend calls yield for the chunks from an ID on, in order, until yield returns false.
func (inv *Inventory) Ascend(from dfs.ChunkID, yield func(dfs.ChunkID, Entry) bool) {
	inv.held.Ascend(from, yield)
}

// Begin is called once the chunks have been loaded at the start. It drops all queued changes, and counts the held
// chunks as wasHeld: the NameNodes know what the node had when it stopped, and the digest reveals any difference.
func (inv *Inventory) Begin() {
	inv.pending.Clear()
	inv.unacknowledged = nil
	inv.reportedCount, inv.reportedDigest = int64(inv.held.Len()), inv.digest
}

// Add records a chunk as held, replacing any entry that it had, and queues the chunk for the next report.
func (inv *Inventory) Add(id dfs.ChunkID, e Entry) {
	old, had := inv.held.Set(id, e)
	inv.used += int64(e.Size) - int64(old.Size)
	if had {
		inv.tally(old, -1)
	} else {
		inv.digest = inv.digest.Add(id)
	}
	inv.tally(e, 1)
	inv.queueChange(id, change{wasHeld: had})
}

// Load adds a chunk that was found at the start. Unlike Add, it queues nothing for the next report.
func (inv *Inventory) Load(id dfs.ChunkID, e Entry) {
	inv.held.Set(id, e)
	inv.used += int64(e.Size)
	inv.digest = inv.digest.Add(id)
	inv.tally(e, 1)
}

// Move changes the location of a chunk within its volume, and returns false if the chunk is no longer at from.
// The change is not reported.
func (inv *Inventory) Move(id dfs.ChunkID, from, to segment.Location) bool {
	e, held := inv.held.Get(id)
	if !held || e.Location != from {
		return false
	}
	e.Location = to
	inv.held.Set(id, e)
	return true
}

// Replace changes the entry of a chunk, and returns false if the chunk is not held. The change is not reported.
func (inv *Inventory) Replace(id dfs.ChunkID, e Entry) bool {
	old, held := inv.held.Get(id)
	if !held {
		return false
	}
	inv.held.Set(id, e)
	inv.used += int64(e.Size) - int64(old.Size)
	inv.tally(old, -1)
	inv.tally(e, 1)
	return true
}

// tally adds an entry to the sums of its volume if sign is 1, and subtracts it if sign is -1.
func (inv *Inventory) tally(e Entry, sign int64) {
	t := &inv.on[e.Volume]
	t.Count += sign
	t.Used += sign * int64(e.Size)
}

// RemoveAll calls Remove for all chunks on a volume, and returns their number.
func (inv *Inventory) RemoveAll(volume uint8) int {
	var list []dfs.ChunkID
	inv.held.Scan(func(id dfs.ChunkID, e Entry) bool {
		if e.Volume == volume {
			list = append(list, id)
		}
		return true
	})
	for _, id := range list {
		inv.Remove(id)
	}
	return len(list)
}

// Remove drops a chunk, and queues it to be reported as removed. It returns false if the chunk was not held.
func (inv *Inventory) Remove(id dfs.ChunkID) bool { return inv.drop(id, change{wasHeld: true}) }

// Condemn is Remove for a damaged chunk, which is reported as corrupt.
func (inv *Inventory) Condemn(id dfs.ChunkID) bool {
	return inv.drop(id, change{wasHeld: true, corrupt: true})
}

func (inv *Inventory) drop(id dfs.ChunkID, c change) bool {
	e, had := inv.held.Delete(id)
	if had {
		inv.used -= int64(e.Size)
		inv.tally(e, -1)
		inv.digest = inv.digest.Remove(id)
		inv.queueChange(id, c)
	}
	return had
}

// Lost queues a chunk to be reported as corrupt that was found damaged at the start, and so was never held.
func (inv *Inventory) Lost(id dfs.ChunkID) { inv.queueChange(id, change{corrupt: true}) }

// queueChange queues a change for the next report. If the chunk has a queued change already, the wasHeld of that
// earlier change is kept, because it is what the NameNodes still believe.
func (inv *Inventory) queueChange(id dfs.ChunkID, c change) {
	if earlier, ok := inv.pending.Get(id); ok {
		c.wasHeld = earlier.wasHeld
	}
	inv.pending.Set(id, c)
}
