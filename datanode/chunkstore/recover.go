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
	packed []chunkCopy   // sorted; a chunk may be there twice
	files  []chunkCopy   // sorted
	lost   []dfs.ChunkID // found damaged
}

// Expect is called by Segments.Load with an estimate of the number of packed chunks. It preallocates their list:
// growing a list of millions step by step would take twice the memory.
func (c *volumeContent) Expect(chunks int64) { c.packed = make([]chunkCopy, 0, chunks) }

// Take is called by Segments.Load for each segment. It collects the segment's live records and damaged chunks.
func (c *volumeContent) Take(number uint32, records, damaged []segment.Record) {
	for _, r := range damaged {
		c.lost = append(c.lost, r.ID)
	}
	c.packed = slices.Grow(c.packed, len(records))
	for _, r := range records {
		if !r.Removed {
			e := inventory.Entry{Size: r.Size, CRC32C: r.CRC32C, Segment: number, At: r.At, Volume: c.volume.Index}
			c.packed = append(c.packed, chunkCopy{r.ID, e})
		}
	}
}

// chunkCopy is one copy of a chunk on a volume: its ID and its location. It need not be the copy that is held.
type chunkCopy struct {
	id dfs.ChunkID
	inventory.Entry
}

// compare orders chunks by their IDs, and those of one ID by their volumes; on
// one volume the newest record comes first.
func (f chunkCopy) compare(other chunkCopy) int {
	if f.id != other.id { // the fast path: cmp.Or would evaluate all comparisons, for millions of chunks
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
			tally := held.On(v.Index)
			v.Log.Info("the data directory is open", "chunks", tally.Count, "bytes", tally.Used,
				"quarantined", len(content.lost))
		}
	}
	set.chunks.install(held, lost, set.disks())
	for _, v := range set.volumes() {
		v.refreshInventory(anyUnlistedFile)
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
		switch err := errs[i]; {
		case err == nil:
		case disk.IsShortage(err): // the process lacks resources; the disk may be well
			return nil, err
		case len(set.volumes()) == 1: // there is no other volume to work with
			return nil, err
		default:
			failure = err
			v.lose(err)
			contents[i] = volumeContent{volume: v}
		}
	}
	if slices.ContainsFunc(set.volumes(), (*volume).Serves) {
		return contents, nil
	}
	if failure == nil { // all have gone out of service for other reasons than a failed read
		failure = set.volumes()[0].Writable()
	}
	return nil, failure
}

// awaitContents reads all volumes in parallel, and fills in contents and errs. It gives up on a volume that
// makes no progress for disk.LoadTimeout, but only after another volume has been read successfully.
func (set *volumeSet) awaitContents(ctx context.Context, contents []volumeContent, errs []error) error {
	type result struct {
		index   int // of the volume
		content volumeContent
		err     error
	}
	results := make(chan result, len(set.volumes()))
	waiting := make(map[int]*disk.Task)
	for i, v := range set.volumes() {
		t := v.NewTask("read the directory")
		read := func(t *disk.Task) error {
			content, err := v.examine(ctx, t.Moved)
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
	lastProgress := make(map[int]int64) // the progress counter of each task at the previous tick
	anyLoaded := false
	for len(waiting) > 0 {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case r := <-results:
			if _, awaited := waiting[r.index]; !awaited {
				continue // the volume was given up earlier
			}
			delete(waiting, r.index)
			contents[r.index], errs[r.index] = r.content, r.err
			if r.err == nil {
				anyLoaded = true
			}
		case <-ticker.C:
			for i, t := range waiting {
				progress := t.Signs()
				if anyLoaded && progress == lastProgress[i] {
					delete(waiting, i)
					errs[i] = t.GiveUp()
				}
				lastProgress[i] = progress
			}
		}
	}
	return ctx.Err()
}

// examine lists the chunks of a volume: first the packed ones, then the files. It calls moved to show progress.
func (v *volume) examine(ctx context.Context, moved func()) (volumeContent, error) {
	content := volumeContent{volume: v}
	if err := v.FindTrash(); err != nil {
		return content, err
	}
	if err := v.segments.Load(ctx, &content, moved); err != nil {
		return content, err
	}
	slices.SortFunc(content.packed, chunkCopy.compare)
	v.earlyPacked.Store(new(content.packed)) // enables the lookups of early.go

	// Skip the files that were written since Open: the catalog has them already.
	subdirs, err := v.files.LoadExcept(ctx, moved, v.chunks.wasAdmitted)
	if err != nil {
		return content, err
	}
	count := 0
	for _, subdir := range subdirs {
		count += len(subdir.Held)
	}
	content.files = make([]chunkCopy, 0, count) // there may be millions
	for i, subdir := range subdirs {
		for _, info := range subdir.Held {
			content.files = append(content.files, chunkCopy{info.ID, v.chunks.fileEntry(info, v.Disk)})
		}
		content.lost = append(content.lost, subdir.Lost...)
		subdirs[i] = chunkfile.Content{} // frees its memory early
	}
	slices.SortFunc(content.files, chunkCopy.compare)
	// If files were denied to this user and no chunk at all was readable, the whole directory is at fault.
	if v.HasForbidden() && len(content.packed)+len(content.files) == 0 {
		return content, disk.Unreadable(v.Dir, fs.ErrPermission)
	}
	return content, nil
}
