package chunkstore

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/chunkfile"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/inventory"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/segment"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// volumeContent is what a volume was found to have.
type volumeContent struct {
	volume *volume
	held   []found // a chunk may be there twice
	lost   []dfs.ChunkID
}

// Expect makes room: to grow a list of millions step by step would take twice the
// memory.
func (c *volumeContent) Expect(chunks int64) { c.held = make([]found, 0, chunks) }

// Take takes in what a segment has.
func (c *volumeContent) Take(number uint32, records, damaged []segment.Record) {
	for _, r := range damaged {
		c.lost = append(c.lost, r.ID)
	}
	c.held = slices.Grow(c.held, len(records))
	for _, r := range records {
		if !r.Removed {
			c.held = append(c.held, found{r.ID, inventory.Entry{Size: r.Size, CRC32C: r.CRC32C, Place: segment.Place{Segment: number, At: r.At}, Volume: c.volume.Index}})
		}
	}
}

// found is a chunk that was found.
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

func fileEntry(info Info, file uint32, v *volume) inventory.Entry {
	return inventory.Entry{Size: uint32(info.Size), CRC32C: info.CRC32C, Place: segment.Place{At: file}, Volume: v.Index}
}

// load reads the directories. It is what Loaded waits for.
func (s *Store) load(ctx context.Context) {
	defer close(s.loaded)
	var all []found
	contents, err := s.examineAll(ctx)
	if err == nil {
		all, err = s.settleDuplicates(ctx, contents)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case ctx.Err() != nil: // Close has said what is to be said
	case err != nil:
		s.unready = err
	default:
		s.takeIn(all, contents)
		s.unready = nil
		s.Hurry()
	}
}

// examineAll examines all volumes at once. One that cannot be read, or hangs
// while another could be, is taken out of service; an error means that the
// process has no way on.
func (s *Store) examineAll(ctx context.Context) ([]volumeContent, error) {
	contents := make([]volumeContent, len(s.volumes))
	errs := make([]error, len(s.volumes))
	for i, v := range s.volumes {
		contents[i].volume = v
	}
	if err := s.awaitContents(ctx, contents, errs); err != nil {
		return nil, err
	}
	var failure error
	for i, v := range s.volumes {
		if disk.IsShortage(errs[i]) {
			return nil, errs[i] // of the process: the disk may be well
		}
		if errs[i] != nil {
			failure = errs[i]
		}
		if errs[i] != nil && len(s.volumes) > 1 {
			s.lose(v, errs[i])
			contents[i] = volumeContent{volume: v}
		}
	}
	for _, v := range s.volumes {
		if v.Serves() && (failure == nil || len(s.volumes) > 1) {
			return contents, nil
		}
	}
	if failure == nil {
		failure = s.volumes[0].Writable()
	}
	return nil, failure
}

// awaitContents fills in what each volume has, or why that cannot be told.
func (s *Store) awaitContents(ctx context.Context, contents []volumeContent, errs []error) error {
	type result struct {
		at      int
		content volumeContent
		err     error
	}
	results := make(chan result, len(s.volumes))
	waiting := make(map[int]*disk.Task)
	for i, v := range s.volumes {
		t := v.NewTask("read the directory")
		read := func(t *disk.Task) error {
			content, err := v.examineAll(ctx, t.Moved)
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
	for others := false; len(waiting) > 0; {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case r := <-results:
			if _, awaited := waiting[r.at]; awaited {
				delete(waiting, r.at)
				contents[r.at], errs[r.at] = r.content, r.err
				others = others || r.err == nil
			}
		case <-ticker.C:
			for i, t := range waiting {
				moves := t.Signs()
				if others && moves == before[i] {
					delete(waiting, i)
					errs[i] = t.GiveUp()
				}
				before[i] = moves
			}
		}
	}
	return ctx.Err()
}

// takeIn is called under the lock.
func (s *Store) takeIn(all []found, contents []volumeContent) {
	for _, f := range all {
		if !s.volumes[f.Volume].Serves() {
			continue
		}
		if !f.Packed() {
			s.files++
			f.At = s.files
		}
		s.inventory.Load(f.id, f.Entry)
	}
	s.inventory.Begin()
	for _, content := range contents {
		s.quarantined.Add(int64(len(content.lost)))
		for _, id := range content.lost {
			if _, held := s.inventory.Get(id); !held { // it is nowhere else
				s.inventory.Lost(id)
			}
		}
		if v := content.volume; v.Serves() {
			held := s.inventory.On(v.Index)
			v.Log.Info("the data directory is open", "chunks", held.Count, "bytes", held.Used, "quarantined", len(content.lost))
		}
	}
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
	shards, err := v.files.Load(ctx, moved)
	if err != nil {
		return content, err
	}
	held := 0
	for _, shard := range shards {
		held += len(shard.Held)
	}
	content.held = slices.Grow(content.held, held) // there may be millions
	for i, shard := range shards {
		for _, info := range shard.Held {
			content.held = append(content.held, found{info.ID, fileEntry(info, 0, v)})
		}
		content.lost = append(content.lost, shard.Lost...)
		shards[i] = chunkfile.Content{}
	}
	if v.HasForbidden() && len(content.held) == 0 { // it is not some files
		return content, disk.Unreadable(v.Dir, fs.ErrPermission)
	}
	return content, nil
}

// saveInventories spares the next start from opening every chunk file. A disk that has failed
// gets no inventory: its files had better be examined.
func (s *Store) saveInventories() {
	outcomes := s.onEach("write the inventory", func(v *volume) error {
		if v.Failure() != nil {
			return nil
		}
		return v.files.SaveInventory(func(yield func(Info) bool) {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.inventory.Ascend(0, func(id dfs.ChunkID, e inventory.Entry) bool {
				return e.Packed() || e.Volume != v.Index || yield(e.Info(id))
			})
		})
	})
	if err := errors.Join(outcomes...); err != nil {
		s.log.Warn("an inventory could not be written, so the next start takes longer", "error", err)
	}
}
