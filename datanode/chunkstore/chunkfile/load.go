package chunkfile

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// readers is how many directories are examined at once. It is high because a cold start mostly waits for the
// disk, which serves parallel requests faster than serial ones. A hard disk gets hddReaders, so that clients
// who read meanwhile do not queue behind them.
const (
	readers    = 32
	hddReaders = 8
)

// Content is what was found in one directory.
type Content struct {
	Held []Info
	Lost []dfs.ChunkID // damaged, and in quarantine now
}

// Load finds the chunks, directory by directory, from the files' names and footers. Their data is not read: that
// would take hours. Of the files that the inventory (a cached list; inventory.go) has, only one in each directory is
// opened. Load calls progress whenever the disk has responded, to show that the disk does not hang.
func (c *Files) Load(ctx context.Context, progress func()) ([]Content, error) {
	return c.LoadExcept(ctx, progress, func(dfs.ChunkID) bool { return false })
}

// LoadExcept is Load while chunks are being written. It leaves out the chunks for which skip returns true, and
// calls skip after it has listed their directory.
func (c *Files) LoadExcept(ctx context.Context, progress func(), skip func(dfs.ChunkID) bool) ([]Content, error) {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(readers)
	if c.disk.Kind() == disk.HDD {
		group.SetLimit(hddReaders)
	}
	known := c.loadInventory()
	shards := make([]Content, ShardCount)
	for shard := range ShardCount {
		group.Go(func() (err error) {
			shards[shard], err = c.examineShard(ctx, shard, known[shard], progress, skip)
			known[shard] = nil // frees the entries early: there may be millions in all
			c.loadedShards.Add(1)
			return err
		})
	}
	return shards, group.Wait()
}

// LoadedPercent tells how far Load has come.
func (c *Files) LoadedPercent() int { return int(c.loadedShards.Load() * 100 / ShardCount) }

// examineShard finds the chunks in one directory. For a file that is in known, the inventory's entries for this
// directory, it takes the entry instead of reading the footer. But it checks the first such file as a sample, and
// ignores known altogether if the sample does not match its entry.
func (c *Files) examineShard(ctx context.Context, shard int, known []Info, progress func(), skip func(dfs.ChunkID) bool) (Content, error) {
	var content Content
	progress()
	entries, err := disk.ReadDir(c.shardDir(shard))
	if err != nil {
		return content, disk.Unreadable(c.disk.Dir, err)
	}
	if len(entries) > 0 {
		// The last process may have died between a rename and its fsync. Without this fsync, a chunk that is
		// not durable would be reported, and a repeated PUT of it acknowledged.
		if err := disk.UnlessReadOnly(c.disk.SyncDir(c.shardDir(shard))); err != nil {
			return content, disk.Unreadable(c.disk.Dir, err)
		}
	}
	sampled := false
	content.Held = make([]Info, 0, len(entries))
	for _, e := range entries {
		if ctx.Err() != nil {
			return content, ctx.Err()
		}
		id, err := dfs.ParseChunkID(e.Name())
		if err != nil || shardOf(id) != shard {
			c.disk.Log.Warn("this is not a chunk and is left alone", "path", filepath.Join(c.shardDir(shard), e.Name()))
			continue
		}
		if skip(id) {
			continue
		}
		at, inInventory := slices.BinarySearchFunc(known, id, compareID)
		if inInventory && !sampled { // one sample reveals what affects all files, like a change of owner
			sampled = true
			if info, err := c.Stat(id); err != nil || info != known[at] {
				known = nil
				inInventory = false
			}
		}
		if inInventory && e.Type().IsRegular() {
			content.Held = append(content.Held, known[at])
			continue
		}
		progress()
		info, err := c.examine(id, e.Type().IsRegular())
		if err == nil {
			c.unlisted.Add(1)
			content.Held = append(content.Held, info)
			continue
		}
		damaged, err := c.handleBadFile(id, err)
		if err != nil {
			return content, err
		}
		if damaged {
			content.Lost = append(content.Lost, id)
		}
	}
	return content, nil
}

func compareID(info Info, id dfs.ChunkID) int { return cmp.Compare(info.ID, id) }

// handleBadFile handles a file that could not be examined. A file with damaged content goes into quarantine, and an
// unreadable file is skipped. An error means that the whole volume cannot be used now.
func (c *Files) handleBadFile(id dfs.ChunkID, why error) (damaged bool, err error) {
	var bad disk.Damage
	switch {
	case errors.As(why, &bad):
		c.disk.Log.Error("a damaged chunk goes into quarantine", "chunk", id, "why", why)
		return true, disk.UnlessReadOnly(c.Quarantine(id))
	case errors.Is(why, disk.ErrNewer):
		return false, dfs.Errorf(dfs.Conflict, "the chunk file %s %w; start that version", c.Path(id), why)
	case c.disk.MayPassOver(why):
		c.disk.Log.Error("a chunk cannot be read from the disk and is not offered; its file stays where it is", "chunk", id, "path", c.Path(id), "error", why)
		return false, nil
	}
	return false, disk.Unreadable(c.disk.Dir, why)
}

// Stat reads the footer of the file of a chunk. It fails like Open.
func (c *Files) Stat(id dfs.ChunkID) (Info, error) { return c.examine(id, false) }

// examine reads the footer of a chunk's file. If a listing has just shown that the file is a regular one,
// knownRegular allows a cheaper open.
func (c *Files) examine(id dfs.ChunkID, knownRegular bool) (Info, error) {
	open := c.disk.Open
	if knownRegular {
		open = c.disk.OpenListed
	}
	f, err := open(c.Path(id))
	if err != nil {
		return Info{}, err
	}
	defer f.Close() // only read from
	foot, err := c.readFooter(f)
	if err != nil {
		return Info{}, err
	}
	if foot.ID != id {
		return Info{}, disk.Damage("the footer is that of chunk " + foot.ID.String())
	}
	return foot.Info, nil
}
