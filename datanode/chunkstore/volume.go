package chunkstore

import (
	"path/filepath"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/chunkfile"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/internal/segment"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iolock"
)

// volume is one data directory: its disk, its chunk files and segments, and its identity. The catalog, not the
// volume, knows which of the files are held.
type volume struct {
	*disk.Disk
	files    *chunkfile.Files
	segments *segment.Segments
	chunks   *catalog

	id       string // the random ID of the directory; known after Open
	instance string // Identity.Instance of the node; known after Open

	givenKind disk.Kind // the configured kind; "" if the kernel is asked; guarded by volumeSet.managing

	saving       iolock.Mutex   // held while identity.json is replaced; guards the next two
	saved        Identity       // the identity that was last written to the file
	savedRecords []VolumeRecord // the list of volumes that was written with it

	compacting iolock.Mutex // one compaction at a time; guards spare
	spare      spareState
	drain      drainState
	retired    atomic.Bool // the volume has been removed or replaced

	hasSpares atomic.Bool  // spare.spares is not empty; for readers that do not hold compacting
	toBalance atomic.Int64 // see VolumeStatus

	absence      absence     // used once the volume is out of service
	sizesChecked atomic.Bool // see CheckSizes

	listing    iolock.Mutex // one change of the inventory file at a time
	refreshing atomic.Bool  // the inventory is being replaced in the background

	// earlyPacked lists the packed chunks, sorted, for lookups during loading (early.go). It is nil before the
	// segments are loaded, and again once the catalog is complete.
	earlyPacked atomic.Pointer[[]chunkCopy]

	requests  atomic.Uint64       // counts reads and writes of chunks, to which the scrubber yields
	coldReads *semaphore.Weighted // limits readCold to maxColdReads
}

func newVolume(dir string, config Config, chunks *catalog) *volume {
	var synced func(time.Duration)
	if config.Synced != nil {
		synced = config.Synced(dir)
	}
	v := &volume{chunks: chunks}
	alarm := func() {
		chunks.Hurry()
		v.dropInventoryIfFailed()
	}
	v.Disk = disk.New(disk.Config{
		Dir: dir, MetaDir: config.MetaDir, Reserve: config.Reserve, Hook: config.Hook, Alarm: alarm, Synced: synced, Logger: config.Logger,
		Smallest: chunkfile.SizeOf(dfs.BlockSize), Usual: chunkfile.SizeOf(dfs.DefaultChunkSize),
	})
	v.drain.reset()
	v.coldReads = semaphore.NewWeighted(maxColdReads)
	v.files = chunkfile.New(v.Disk)
	v.segments = segment.New(v.Disk, v.files, packedOwner{v})
	return v
}

func (v *volume) setKind(kind disk.Kind) {
	v.givenKind = kind
	v.SetKind(kind)
}

func (v *volume) identityPath() string { return filepath.Join(v.Dir, IdentityFile) }
