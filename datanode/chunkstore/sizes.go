package chunkstore

import (
	"context"
	"os"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/chunkfile"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// CheckSizes compares the size of each chunk file with the catalog, once for each directory that
// comes into service. Loading trusts the inventory, but the repair of a file system after a crash
// may have cut files short, and the scrubber takes weeks. CheckSizes does each step through pace.
// It is to be called every few seconds, and ends with ctx.
func (s *Store) CheckSizes(ctx context.Context, pace func(step func())) {
	for _, v := range s.listed() {
		if s.Ready() != nil || !v.Responds() || v.sizesChecked.Load() {
			continue
		}
		var page []chunkCopy
		var after dfs.ChunkID
		var err error
		for more := true; more && err == nil && ctx.Err() == nil; {
			page, after, more = s.pageOn(v.Index, after, nil)
			pace(func() { err = s.checkPageSizes(v, page) })
		}
		complete := err == nil && ctx.Err() == nil
		v.sizesChecked.Store(complete)
	}
}

// checkPageSizes opens each chunk whose file has an unexpected size, which quarantines the chunk if it is damaged.
// It fails only when the disk does not respond.
func (s *Store) checkPageSizes(v *volume, chunks []chunkCopy) error {
	var suspects []dfs.ChunkID
	err := v.NewReading("check the sizes of chunks").Run(disk.LoadTimeout, func(t *disk.Task) error {
		for _, chunk := range chunks {
			if chunk.Packed() { // loading has compared each segment with its index
				continue
			}
			info, err := os.Lstat(v.files.Path(chunk.id))
			if err != nil || info.Size() != chunkfile.SizeOf(int64(chunk.Size)) {
				suspects = append(suspects, chunk.id)
			}
			t.Moved()
		}
		return nil
	}, nil)
	if err != nil {
		return err
	}
	for _, id := range suspects {
		if chunk, err := s.openChunk(id); err == nil {
			chunk.discard()
		}
	}
	return nil
}
