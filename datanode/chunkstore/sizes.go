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
		var page []found
		var err error
		for after, more := dfs.ChunkID(0), true; more && err == nil && ctx.Err() == nil; {
			page, after, more = s.pageOn(v.Index, after, nil)
			pace(func() { err = s.checkSizes(v, page) })
		}
		v.sizesChecked.Store(err == nil && ctx.Err() == nil)
	}
}

// checkSizes fails only when the disk does not respond.
func (s *Store) checkSizes(v *volume, chunks []found) error {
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
		if chunk, err := s.openChunk(id); err == nil { // else it has quarantined what is damaged
			chunk.discard()
		}
	}
	return nil
}
