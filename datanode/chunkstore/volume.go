package chunkstore

import (
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/chunkfile"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/identity"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/segment"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// volume is one data directory: a disk, the files of chunks on it, and whose it
// is. Which of the files count is the inventory's business.
type volume struct {
	*disk.Disk
	files    *chunkfile.Files
	segments *segment.Segments

	id string // of the directory; known after Open

	saving sync.Mutex // of identity.json; guards saved
	saved  Identity   // what it says

	coldReads *semaphore.Weighted // a place for each of maxColdReads
}

func (s *Store) newVolume(dir string, config Config) *volume {
	var synced func(time.Duration)
	if config.Synced != nil {
		synced = config.Synced(dir)
	}
	v := &volume{Disk: disk.New(disk.Config{
		Dir: dir, Reserve: config.Reserve, Hook: config.Hook, Alarm: s.Hurry, Synced: synced, Logger: config.Logger,
		Smallest: chunkfile.SizeOf(PackLimit), Usual: chunkfile.SizeOf(dfs.DefaultChunkSize),
	})}
	v.coldReads = semaphore.NewWeighted(maxColdReads)
	v.files = chunkfile.New(v.Disk)
	v.segments = segment.New(v.Disk, v.files, packedOwner{s, v})
	return v
}

func (v *volume) identityPath() string { return filepath.Join(v.Dir, identity.File) }

// onEach does a task on each volume that answers: see onEach of disks.
func (s *Store) onEach(what string, do func(*volume) error) []error {
	return disk.OnEach(s.disks, what, func(d *disk.Disk) error { return do(s.volumes[d.Index]) })
}

// VolumeStatus is how one data directory is doing. Sizes are in bytes, and what is
// in the trash counts packed chunks, too.
type VolumeStatus struct {
	disk.Status
	ID           string // random, of the directory; "" when it could not be told
	Used         int64  // by the data of chunks
	Chunks       int64
	SegmentBytes int64 // of packed chunks, removed ones too
	DeadBytes    int64 // of packed chunks that were removed, and are gone when their segment is compacted
}

// Volumes tells how the data directories are doing, in the configured order.
func (s *Store) Volumes() []VolumeStatus {
	s.mu.Lock()
	defer s.mu.Unlock()
	list := make([]VolumeStatus, 0, len(s.volumes))
	for _, v := range s.volumes {
		held := s.inventory.On(v.Index)
		packed := v.segments.Status()
		status := VolumeStatus{
			Status: v.Status(), ID: v.id, Used: held.Used, Chunks: held.Count,
			SegmentBytes: packed.Bytes, DeadBytes: packed.Dead,
		}
		if !status.Gone {
			status.TrashBytes += packed.Trashed
			status.TrashFiles += packed.Chunks
		}
		list = append(list, status)
	}
	return list
}
