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
	unready   error                         // why chunks cannot be asked for yet, or at all
	admitted  map[dfs.ChunkID]struct{}      // new chunks since Open; nil once the inventory is complete
	sealed    [disk.MaxDisks]bool           // volumes that are drained, and take no chunk

	files       atomic.Uint32 // numbers chunk files, so that none is taken for an earlier one of its name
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

// install ends loading with the chunks that were found on the disks, and those that
// were found damaged. What was written meanwhile becomes the first report. After close it does nothing.
func (c *catalog) install(found *inventory.Inventory, lost []dfs.ChunkID, disks []*disk.Disk) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.unready != errLoading {
		return
	}
	for _, d := range disks {
		if !d.Serves() && found.On(d.Index).Count > 0 {
			found.RemoveAll(d.Index)
		}
	}
	found.Begin() // what was found counts as reported already
	c.inventory.Ascend(0, func(id dfs.ChunkID, e inventory.Entry) bool {
		found.Add(id, e)
		return true
	})
	c.quarantined.Add(int64(len(lost)))
	lost = append(lost, c.inventory.Report(math.MaxInt).Corrupt...)
	for _, id := range lost {
		if _, held := found.Get(id); !held { // it is nowhere else
			found.Lost(id)
		}
	}
	c.inventory, c.unready, c.admitted = found, nil, nil
	c.Hurry()
}

// admit notes, while loading, that a chunk is in no directory and may be written. From
// then on the catalog alone knows of it, and loading passes over its file.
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

// fileEntry describes a chunk that has a file of its own on a disk.
func (c *catalog) fileEntry(info Info, on *disk.Disk) inventory.Entry {
	return inventory.Entry{Size: uint32(info.Size), CRC32C: info.CRC32C, At: c.files.Add(1), Volume: on.Index}
}

// add records a durable chunk. It fails when its disk is out of service.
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
	if _, held := c.inventory.Get(id); held || c.claims[id] != nil || c.rejection(on) != nil {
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

// sealIfEmpty makes sure that a volume without chunks gets none, and tells whether it has none.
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

// addPacked records new and moved records that are durable, or sets their Err.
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

// holdsAny tells whether one of the records of a segment is that of a held chunk.
func (c *catalog) holdsAny(volume uint8, number uint32, records []segment.Record) bool {
	held := func(r segment.Record) bool {
		e, held := c.inventory.Get(r.ID)
		return held && e.Volume == volume && e.Location == (segment.Location{Segment: number, At: r.At})
	}
	for some := range slices.Chunk(records, lookedUpTogether) { // others want the lock, too
		c.mu.Lock()
		found := slices.ContainsFunc(some, held)
		c.mu.Unlock()
		if found {
			return true
		}
	}
	return false
}

// pageOn looks at the next lookedUpTogether chunks above an ID, and appends those of a
// volume to page. It returns where to go on, and whether more may follow.
func (c *catalog) pageOn(volume uint8, after dfs.ChunkID, page []found) (_ []found, last dfs.ChunkID, more bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	seen := 0
	c.inventory.Ascend(after, func(id dfs.ChunkID, e inventory.Entry) bool {
		if id > after && e.Volume == volume {
			page = append(page, found{id, e})
		}
		last = id
		seen++
		return seen < lookedUpTogether
	})
	return page, last, seen == lookedUpTogether
}

// chunksOn lists the chunks of a volume with an ID above after, in order. It holds no lock while
// it yields, so a chunk may be gone by then.
func (c *catalog) chunksOn(volume uint8, after dfs.ChunkID) iter.Seq[found] {
	return func(yield func(found) bool) {
		var page []found
		for at, more := after, true; more; {
			page, at, more = c.pageOn(volume, at, page[:0])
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

// Loaded returns a channel that is closed when the directories have been read,
// or cannot be: Ready tells.
func (c *catalog) Loaded() <-chan struct{} { return c.loaded }

// Ready tells why the inventory is not complete: nil when it is, Unavailable
// while the directories are being read and after Close, and else why reading
// them has failed, as Open would say it. Until then nothing is reported or
// removed, but single chunks can be read and written.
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

// get is called under the lock.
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
		return new(Report) // a count and a digest of a part would mean nothing
	}
	return c.inventory.Report(limit)
}

// ReportPage is Report together with the part of the full inventory, at most
// limit chunks, that follows after. Both are of one moment. It is not to be
// called before Ready.
func (c *catalog) ReportPage(after uint64, limit int) *Report {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.inventory.ReportPage(after, limit)
}

// Acknowledge says that a report has arrived. Only the latest one can.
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
