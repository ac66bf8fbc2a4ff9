package chunkstore_test

import (
	"bytes"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func smallChunks(ids ...dfs.ChunkID) (chunks []chunkstore.Small) {
	for _, id := range ids {
		data := content(id, 100)
		chunks = append(chunks, chunkstore.Small{ID: id, Data: data, CRC32C: dfs.ChecksumOf(data)})
	}
	return chunks
}

func TestPutTogether(t *testing.T) {
	var syncs atomic.Int32
	c := config(filepath.Join(t.TempDir(), packed))
	c.Hook = func(op disk.Op, _ string) error {
		if op == disk.OpSyncData && syncs.Add(1) == 3 {
			return syscall.EIO
		}
		return nil
	}
	s := open(t, c)
	mustPut(t, s, 1, content(1, 50))
	chunks := smallChunks(1, 2, 2, 0, 3, 4, 5)
	chunks[4].CRC32C++
	alone := chunkstore.ErrAlone
	if errs := s.PutTogether(chunks); !slices.Equal(errs, []error{alone, nil, alone, alone, alone, nil, nil}) || syncs.Load() != 2 {
		t.Errorf("wrong outcomes: %v, after %d fsyncs", errs, syncs.Load())
	}
	if errs := s.PutTogether(smallChunks(6, 7)); slices.Contains(errs, nil) {
		t.Errorf("wrong outcomes of a failed fsync: %v", errs)
	}
	c.Hook = nil
	s = reopen(t, s, c)
	checkHolds(t, s, 1, content(1, 50))
	for _, id := range []dfs.ChunkID{2, 4, 5} {
		checkHolds(t, s, id, content(id, 100))
	}
	checkHeldNot(t, s, 3)
}

func TestReadTogetherLeavesAHangingReadBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hang atomic.Bool
		ends := make(chan struct{})
		defer close(ends)
		c := config(filepath.Join(t.TempDir(), packed))
		c.Hook = func(op disk.Op, _ string) error {
			if op == disk.OpRead && hang.Swap(false) {
				<-ends
			}
			return nil
		}
		s := open(t, c)
		mustPut(t, s, 1, content(1, 100))
		mustPut(t, s, 2, content(2, 101))
		hang.Store(true)
		_, errs := s.ReadTogether([]dfs.ChunkID{1, 2, 3}, 100)
		if errs[0] != chunkstore.ErrAlone || errs[1] != chunkstore.ErrAlone || dfs.CodeOf(errs[2]) != dfs.NotFound {
			t.Errorf("a read that hangs, a large chunk and a missing one: %v", errs)
		}
		data, errs := s.ReadTogether([]dfs.ChunkID{1}, 100)
		if !bytes.Equal(data[0], content(1, 100)) {
			t.Errorf("beside the read that hangs: %v", errs)
		}
	})
}
