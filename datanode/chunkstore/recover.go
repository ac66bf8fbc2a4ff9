package chunkstore

import (
	"cmp"
	"context"
	"io/fs"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/chunkfile"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/internal/inventory"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/internal/segment"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file loads the content of the directories into the catalog, in the background after Open. Start at load.

// volumeContent is what a volume was found to have.
type volumeContent struct {
	volume *volume
	packed []found       // sorted; a chunk may be there twice
	files  []found       // sorted
	lost   []dfs.ChunkID // found damaged
}

// Expect preallocates the list of packed chunks: growing a list of millions step by step would take twice the
// memory.
func (c *volumeContent) Expect(chunks int64) { c.packed = make([]found, 0, chunks) }

// Take takes in what a segment has.
func (c *volumeContent) Take(number uint32, records, damaged []segment.Record) {
	for _, r := range damaged {
		c.lost = append(c.lost, r.ID)
	}
	c.packed = slices.Grow(c.packed, len(records))
	for _, r := range records {
		if !r.Removed {
			c.packed = append(c.packed, found{r.ID, inventory.Entry{Size: r.Size, CRC32C: r.CRC32C, Segment: number, At: r.At, Volume: c.volume.Index}})
		}
	}
}

// found is one copy of a chunk on a volume: its ID and its location. It need not be the copy that is held.
type found struct {
	id dfs.ChunkID
	inventory.Entry
}

// compare orders chunks by their IDs, and those of one ID by their volumes; on
// one volume the newest record comes first.
func (f found) compare(other found) int {
	if f.id != other.id { // nearly always, and millions of times
		return cmp.Compare(f.id, other.id)
	}
	return cmp.Or(cmp.Compare(f.Volume, other.Volume),
		cmp.Compare(other.Segment, f.Segment), cmp.Compare(other.At, f.At))
}

// load reads the directories into the catalog. It is what Loaded waits for.
func (set *volumeSet) load(ctx context.Context) {
	defer func() {
		for _, v := range set.volumes() {
			v.earlyPacked.Store(nil)
		}
	}()
	var held *inventory.Inventory
	contents, err := set.examineAll(ctx)
	if err == nil {
		held, err = set.inventoryOf(ctx, contents)
	}
	if err != nil {
		set.chunks.failLoading(err)
		return
	}
	var lost []dfs.ChunkID
	for _, content := range contents {
		lost = append(lost, content.lost...)
		if v := content.volume; v.Serves() {
			on := held.On(v.Index)
			v.Log.Info("the data directory is open", "chunks", on.Count, "bytes", on.Used, "quarantined", len(content.lost))
		}
	}
	set.chunks.install(held, lost, set.disks())
	for _, v := range set.volumes() {
		v.refreshInventory(1) // rewrites the inventory file if it lacks even one chunk file
	}
}

// examineAll examines all volumes in parallel. A volume that cannot be read, or that hangs while another has
// been read, is taken out of service. An error means that the store cannot work: no volume is usable, or the
// process lacks file descriptors or memory.
func (set *volumeSet) examineAll(ctx context.Context) ([]volumeContent, error) {
	contents := make([]volumeContent, len(set.volumes()))
	errs := make([]error, len(set.volumes()))
	for i, v := range set.volumes() {
		contents[i].volume = v
	}
	if err := set.awaitContents(ctx, contents, errs); err != nil {
		return nil, err
	}
	var failure error
	for i, v := range set.volumes() {
		if disk.IsShortage(errs[i]) {
			return nil, errs[i] // of the process: the disk may be well
		}
		if errs[i] != nil {
			failure = errs[i]
		}
		if errs[i] != nil && len(set.volumes()) > 1 {
			v.lose(errs[i])
			contents[i] = volumeContent{volume: v}
		}
	}
	// One volume in service is enough. A node's only volume was not taken out of service above, so it must have no
	// error.
	for _, v := range set.volumes() {
		if v.Serves() && (failure == nil || len(set.volumes()) > 1) {
			return contents, nil
		}
	}
	if failure == nil {
		failure = set.volumes()[0].Writable()
	}
	return nil, failure
}

// awaitContents reads all volumes in parallel, and fills in contents and errs. It gives up on a volume that
// makes no progress for disk.LoadTimeout, but only after another volume has been read successfully.
func (set *volumeSet) awaitContents(ctx context.Context, contents []volumeContent, errs []error) error {
	type result struct {
		at      int
		content volumeContent
		err     error
	}
	results := make(chan result, len(set.volumes()))
	waiting := make(map[int]*disk.Task)
	for i, v := range set.volumes() {
		t := v.NewTask("read the directory")
		read := func(t *disk.Task) error {
			content, err := v.examineAll(ctx, t.Moved)
			if err != nil {
				v.earlyPacked.Store(nil)
			}
			results <- result{i, content, err}
			return nil
		}
		if v.Serves() && t.Begin(read, nil) {
			waiting[i] = t
		}
	}
	ticker := time.NewTicker(disk.LoadTimeout)
	defer ticker.Stop()
	before := make(map[int]int64) // signs of life
	for anyLoaded := false; len(waiting) > 0; {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case r := <-results:
			if _, awaited := waiting[r.at]; awaited {
				delete(waiting, r.at)
				contents[r.at], errs[r.at] = r.content, r.err
				anyLoaded = anyLoaded || r.err == nil
			}
		case <-ticker.C:
			for i, t := range waiting {
				moves := t.Signs()
				if anyLoaded && moves == before[i] {
					delete(waiting, i)
					errs[i] = t.GiveUp()
				}
				before[i] = moves
			}
		}
	}
	return ctx.Err()
}

// examineAll finds out what a volume has.
func (v *volume) examineAll(ctx context.Context, moved func()) (volumeContent, error) {
	content := volumeContent{volume: v}
	if err := v.FindTrash(); err != nil {
		return content, err
	}
	if err := v.segments.Load(ctx, &content, moved); err != nil {
		return content, err
	}
	slices.SortFunc(content.packed, found.compare)
	v.earlyPacked.Store(new(content.packed))                            // enables the lookups of early.go
	shards, err := v.files.LoadExcept(ctx, moved, v.chunks.wasAdmitted) // one for each subdirectory
	if err != nil {
		return content, err
	}
	held := 0
	for _, shard := range shards {
		held += len(shard.Held)
	}
	content.files = make([]found, 0, held) // there may be millions
	for i, shard := range shards {
		for _, info := range shard.Held {
			content.files = append(content.files, found{info.ID, v.chunks.fileEntry(info, v.Disk)})
		}
		content.lost = append(content.lost, shard.Lost...)
		shards[i] = chunkfile.Content{}
	}
	slices.SortFunc(content.files, found.compare)
	if v.HasForbidden() && len(content.packed)+len(content.files) == 0 { // no file is readable, so the whole directory is at fault
		return content, disk.Unreadable(v.Dir, fs.ErrPermission)
	}
	return content, nil
}
