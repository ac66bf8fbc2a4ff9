package chunkstore

import (
	"context"
	"iter"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/internal/inventory"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/internal/segment"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// catalog owns the in-memory state of the chunks: which are held and where, which
// are being changed (claims.go), and what is still to be reported. It does no I/O.
type catalog struct {
	mu        sync.Mutex // guards the next five fields
	inventory *inventory.Inventory
	claims    map[dfs.ChunkID]chan struct{} // closed when the chunk is no longer being changed
	unready   error                         // errLoading at first, then nil or why loading failed; at last ErrClosed
	admitted  map[dfs.ChunkID]struct{}      // see admit; nil once the inventory is complete
	sealed    [disk.MaxDisks]bool           // volumes that are drained, and take no chunk

	files       atomic.Uint32 // serial numbers of chunk files: they tell a file from an earlier one with its name
	quarantined atomic.Int64  // chunks found damaged since Open
	urgent      chan struct{} // holds a token when there is news that should not wait
	loaded      chan struct{} // closed when the directories have been read
}

var errLoading = dfs.Errorf(dfs.Unavailable, "this DataNode is still reading its directories; try again in a moment")

func newCatalog() *catalog {
	return &catalog{
		inventory: new(inventory.Inventory),
		claims:    make(map[dfs.ChunkID]chan struct{}),
		unready:   errLoading,
		admitted:  make(map[dfs.ChunkID]struct{}),
		urgent:    make(chan struct{}, 1),
		loaded:    make(chan struct{}),
	}
}

// install ends loading. The inventory of the chunks that were found on the disks (loaded) replaces the provisional
// inventory, which has only the chunks written since Open. Those chunks, and the damaged ones (lost), make up the
// first report. After close, install does nothing.
func (c *catalog) install(loaded *inventory.Inventory, lost []dfs.ChunkID, disks []*disk.Disk) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.unready != errLoading {
		return
	}
	for _, d := range disks {
		if !d.Serves() && loaded.On(d.Index).Count > 0 { // it went out of service after it was read
			loaded.RemoveAll(d.Index)
		}
	}
	loaded.Begin() // what was found counts as reported already
	provisional := c.inventory
	provisional.Ascend(0, func(id dfs.ChunkID, e inventory.Entry) bool {
		loaded.Add(id, e)
		return true
	})
	c.quarantined.Add(int64(len(lost)))
	damagedSinceOpen := provisional.Report(math.MaxInt).Corrupt // counted in quarantined already
	for _, id := range append(lost, damagedSinceOpen...) {
		if _, held := loaded.Get(id); !held { // no intact copy is held
			loaded.Lost(id)
		}
	}
	c.inventory = loaded
	c.unready = nil
	c.admitted = nil
	c.Hurry()
}

// admit records, during loading, that no directory has a chunk, so that the chunk may be written. Loading then
// skips the chunk's file, and lookups ask only the catalog (early.go).
func (c *catalog) admit(id dfs.ChunkID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.admitted != nil {
		c.admitted[id] = struct{}{}
	}
}

func (c *catalog) wasAdmitted(id dfs.ChunkID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, admitted := c.admitted[id]
	return admitted
}

// failLoading ends loading with an error. After close it does nothing.
func (c *catalog) failLoading(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.unready == errLoading {
		c.unready = err
	}
}

// close refuses all further requests, and tells whether the inventory is complete.
func (c *catalog) close() (wasReady bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	wasReady = c.unready == nil
	c.unready = disk.ErrClosed()
	return wasReady
}

// fileEntry returns a new entry, with the next serial number in At, for a chunk that has a file of its own on a disk.
func (c *catalog) fileEntry(info Info, on *disk.Disk) inventory.Entry {
	return inventory.Entry{Size: uint32(info.Size), CRC32C: info.CRC32C, At: c.files.Add(1), Volume: on.Index}
}

// add records a durable chunk. It fails when its disk is out of service or sealed.
func (c *catalog) add(id dfs.ChunkID, e inventory.Entry, on *disk.Disk) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.rejection(on); err != nil {
		return err
	}
	c.put(id, e)
	return nil
}

// addIfUnknown is add for a chunk that is neither held nor being changed. It tells whether it has
// added the chunk.
func (c *catalog) addIfUnknown(id dfs.ChunkID, e inventory.Entry, on *disk.Disk) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, held := c.inventory.Get(id)
	claimed := c.claims[id] != nil
	if held || claimed || c.rejection(on) != nil {
		return false
	}
	c.inventory.Add(id, e)
	return true
}

// rejection tells why no chunk may be recorded on a disk. It is called under the lock.
func (c *catalog) rejection(on *disk.Disk) error {
	switch {
	case !on.Serves():
		return on.Failure()
	case c.sealed[on.Index]:
		return dfs.Errorf(dfs.Unavailable, "the data directory that was chosen for the chunk has been removed; try again")
	}
	return nil
}

// put records a new chunk, or the new location of one that moves to another volume. The caller holds mu.
func (c *catalog) put(id dfs.ChunkID, e inventory.Entry) {
	if !c.inventory.Replace(id, e) {
		c.inventory.Add(id, e)
	}
}

// sealIfEmpty tells whether a volume has no chunks. If so, it seals the volume: no chunk can be added until unseal.
func (c *catalog) sealIfEmpty(volume uint8) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sealed[volume] = c.inventory.On(volume).Count == 0
	return c.sealed[volume]
}

func (c *catalog) unseal(volume uint8) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sealed[volume] = false
}

// addPacked records the durable records of new and of moved chunks. It sets Err in each write that it refuses.
func (c *catalog) addPacked(writes []*segment.Write, on *disk.Disk) {
	c.mu.Lock()
	defer c.mu.Unlock()
	rejection := c.rejection(on)
	for _, w := range writes {
		switch {
		case rejection != nil:
			w.Err = rejection
		case w.Moves(): // by compaction, within the volume
			if !c.inventory.Move(w.ID, w.From, w.At) {
				w.Err = notHeld(w.ID)
			}
		default:
			c.put(w.ID, inventory.Entry{Size: uint32(len(w.Data)), CRC32C: w.CRC32C, Location: w.At, Volume: on.Index})
		}
	}
}

// correct replaces the size and checksum of an entry with those in the footer of the chunk's file, unless the
// entry has changed since old was read.
func (c *catalog) correct(old inventory.Entry, footer Info) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e, held := c.inventory.Get(footer.ID); held && e == old {
		e.Size, e.CRC32C = uint32(footer.Size), footer.CRC32C
		c.inventory.Replace(footer.ID, e)
	}
}

// remove forgets a chunk, and tells whether it was held.
func (c *catalog) remove(id dfs.ChunkID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.inventory.Remove(id)
}

// removeDamaged forgets a chunk and reports it as corrupt, if it is still stored at
// the place where the damage was found.
func (c *catalog) removeDamaged(id dfs.ChunkID, volume uint8, where segment.Location) (inventory.Entry, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e, held := c.inventory.Get(id)
	if !held || e.Volume != volume || e.Location != where {
		return e, false
	}
	c.inventory.Condemn(id)
	c.quarantined.Add(1)
	c.Hurry()
	return e, true
}

// removeVolume forgets the chunks of a disk that is out of service, and counts them.
func (c *catalog) removeVolume(volume uint8) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.inventory.RemoveAll(volume)
}

// tally sums up the chunks of a volume.
func (c *catalog) tally(volume uint8) inventory.Tally {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.inventory.On(volume)
}

// lookedUpTogether is how many chunks are looked up under one lock.
const lookedUpTogether = 512

// holdsAny tells whether any of the records of a segment is the held copy of its chunk.
func (c *catalog) holdsAny(volume uint8, number uint32, records []segment.Record) bool {
	isHeldCopy := func(r segment.Record) bool {
		e, held := c.inventory.Get(r.ID)
		return held && e.Volume == volume && e.Location == (segment.Location{Segment: number, At: r.At})
	}
	for batch := range slices.Chunk(records, lookedUpTogether) { // in batches, so that others get the lock in between
		c.mu.Lock()
		anyHeld := slices.ContainsFunc(batch, isHeldCopy)
		c.mu.Unlock()
		if anyHeld {
			return true
		}
	}
	return false
}

// pageOn scans the next lookedUpTogether chunks with an ID above after, and appends to page the ones that are on
// the volume. It returns the extended page, the last ID that it has scanned, and whether more chunks may follow.
func (c *catalog) pageOn(volume uint8, after dfs.ChunkID, page []chunkCopy) ([]chunkCopy, dfs.ChunkID, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var last dfs.ChunkID
	seen := 0
	c.inventory.Ascend(after, func(id dfs.ChunkID, e inventory.Entry) bool {
		if id > after && e.Volume == volume { // Ascend begins with after itself
			page = append(page, chunkCopy{id, e})
		}
		last = id
		seen++
		return seen < lookedUpTogether
	})
	return page, last, seen == lookedUpTogether
}

// chunksOn lists the chunks of a volume with an ID above after, in order. It holds no lock while
// it yields, so a chunk may be gone by then.
func (c *catalog) chunksOn(volume uint8, after dfs.ChunkID) iter.Seq[chunkCopy] {
	return func(yield func(chunkCopy) bool) {
		var page []chunkCopy
		for cursor, more := after, true; more; {
			page, cursor, more = c.pageOn(volume, cursor, page[:0])
			for _, chunk := range page {
				if !yield(chunk) {
					return
				}
			}
		}
	}
}

// filesOn is chunksOn for all chunks that have files of their own.
func (c *catalog) filesOn(volume uint8) iter.Seq[Info] {
	return func(yield func(Info) bool) {
		for chunk := range c.chunksOn(volume, 0) {
			if !chunk.Packed() && !yield(chunk.Info(chunk.id)) {
				return
			}
		}
	}
}

// Loaded returns a channel that is closed when loading has ended. Ready then tells whether it has succeeded.
func (c *catalog) Loaded() <-chan struct{} { return c.loaded }

// Ready returns nil once the inventory is complete. It returns Unavailable during loading and after Close, and the
// error of loading, with the codes of Open, if that has failed. During loading nothing is reported or removed, but
// single chunks can be read and written.
func (c *catalog) Ready() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.unready
}

// WaitLoaded waits until the directories have been read or ctx ends, and
// returns what Ready says then.
func (c *catalog) WaitLoaded(ctx context.Context) error {
	select {
	case <-c.loaded:
	case <-ctx.Done():
	}
	return c.Ready()
}

// Stat tells what is held under an ID: before Ready, only what was written since Open.
func (c *catalog) Stat(id dfs.ChunkID) (Info, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e, ok := c.inventory.Get(id)
	return e.Info(id), ok
}

// entry looks up a chunk. It fails like Ready, and with NotFound.
func (c *catalog) entry(id dfs.ChunkID) (inventory.Entry, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.unready != nil {
		return inventory.Entry{}, c.unready
	}
	return c.get(id)
}

// admittedEntry is entry for a chunk that was admitted while loading.
func (c *catalog) admittedEntry(id dfs.ChunkID) (inventory.Entry, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.get(id)
}

// get looks up a chunk, and fails with NotFound. The caller holds mu.
func (c *catalog) get(id dfs.ChunkID) (inventory.Entry, error) {
	e, ok := c.inventory.Get(id)
	if !ok {
		return inventory.Entry{}, notHeld(id)
	}
	return e, nil
}

// List returns up to limit chunks with an ID above after, in order.
func (c *catalog) List(after dfs.ChunkID, limit int) []Info {
	c.mu.Lock()
	defer c.mu.Unlock()
	var list []Info
	c.inventory.Ascend(after, func(id dfs.ChunkID, e inventory.Entry) bool {
		if id > after && len(list) < limit {
			list = append(list, e.Info(id))
		}
		return len(list) < limit
	})
	return list
}

// Totals sums up what is held.
func (c *catalog) Totals() Totals {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.inventory.Totals()
}

// Report returns the changes, at most limit, since the last report that was
// acknowledged. One report is open at a time: calling Report again takes the
// last one back and merges it with what has changed meanwhile. Before Ready it
// is empty.
func (c *catalog) Report(limit int) *Report {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.admitted != nil { // still loading
		return new(Report) // the count and digest of an incomplete inventory would mean nothing
	}
	return c.inventory.Report(limit)
}

// ReportPage is Report together with one page of the full inventory: at most limit chunks with an ID above after.
// The changes and the page describe the same moment. It must not be called before Ready.
func (c *catalog) ReportPage(after uint64, limit int) *Report {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.inventory.ReportPage(after, limit)
}

// Acknowledge records that a report has been delivered. Only the latest report can be acknowledged.
func (c *catalog) Acknowledge(r *Report) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.inventory.Acknowledge(r)
}

// Urgent returns a channel that yields when there is news that should be
// reported without waiting: a chunk was found damaged, a directory has failed,
// or Hurry was called. It is for one reader; several pieces of news may be
// announced as one.
func (c *catalog) Urgent() <-chan struct{} { return c.urgent }

// Hurry asks for an early heartbeat: it signals the channel of Urgent, without blocking.
func (c *catalog) Hurry() {
	select {
	case c.urgent <- struct{}{}:
	default: // announced already
	}
}

// Quarantined counts the chunks that were found damaged since Open.
func (c *catalog) Quarantined() int64 { return c.quarantined.Load() }
