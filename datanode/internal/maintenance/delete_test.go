package maintenance

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// A command to delete small chunks deletes many under one fence, with few operations on
// the disk and no fsync; what is left when it becomes void stays.
func TestSmallChunksAreDeletedTogether(t *testing.T) {
	var opens, syncs atomic.Int64
	hook := func(op disk.Op, _ string) error {
		switch op {
		case disk.OpOpen:
			opens.Add(1)
		case disk.OpSyncData, disk.OpSyncFile, disk.OpSyncDir:
			syncs.Add(1)
		}
		return nil
	}
	st := openStore(t, chunkstore.Config{Dirs: []string{t.TempDir()}, Hook: hook})
	const count = 3*deletedTogether + 1
	var all []dfs.ChunkID
	for id := range dfs.ChunkID(count) {
		store(t, st, id+1)
		all = append(all, id+1)
	}
	storeData(t, st, 5000, make([]byte, dfs.BlockSize+1))
	o := testCommands(st, nil)
	fence := voidAfter(2, &voidError{commandExpired, "over"})
	opens.Store(0)
	syncs.Store(0)
	var void *voidError
	if err := o.delete(t.Context(), all, fence); !errors.As(err, &void) || st.Totals().Count != deletedTogether+2 {
		t.Errorf("%v, %d chunks are left", err, st.Totals().Count)
	}
	checkMetric(t, o.metrics, "dfs_datanode_deleted_chunks_total 512")
	fence = func() error { return nil }
	if err := o.delete(t.Context(), slices.Insert(all, 3, 5000, 6000), fence); err != nil || st.Totals().Count != 0 {
		t.Errorf("%v, %d chunks are left", err, st.Totals().Count)
	}
	checkMetric(t, o.metrics, "dfs_datanode_deleted_chunks_total 770")
	if opens.Load() > count/8 || syncs.Load() > 0 {
		t.Errorf("%d files were opened, %d fsyncs", opens.Load(), syncs.Load())
	}
}
