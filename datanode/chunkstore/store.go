package chunkstore

import (
	"context"
	"errors"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/chunkfile"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/internal/inventory"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/internal/segment"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// MaxDirs is how many data directories a store can have.
const MaxDirs = disk.MaxDisks

// The types in which a store describes its chunks.
type (
	Info   = chunkfile.Info
	Totals = inventory.Totals
	Report = inventory.Report
	Page   = inventory.Page
)

// Config says where a store is and whose it is.
type Config struct {
	Dirs      []string      // 1 to MaxDirs data directories; made when missing
	NodeID    dfs.NodeID    // a directory serves the node that it was made for
	Reserve   int64         // bytes of each disk that stay free; 0: the larger of 128 MiB and 1 %
	TrashKeep time.Duration // how long removed chunks stay in the trash; 0 removes them at once
	Unpacked  bool          // new small chunks get files of their own, like large ones
	Hook      disk.Hook     // nil outside tests
	Logger    hclog.Logger
	// Synced returns the function that is called after each fsync in a directory. It may be nil.
	Synced func(dir string) func(took time.Duration)
	// Admit is called before a directory that is out of service is looked at again. It may unlock the
	// directory, or refuse it. It may be nil.
	Admit func(dir string) error
	// Encrypted tells whether a directory is encrypted at rest. Nil means that none is.
	Encrypted func(dir string) bool
	// Siblings asks the leader about the stripes of chunks: see SetPairs. It may be nil in a cluster without pairs.
	Siblings func(context.Context, []dfs.ChunkID) ([]protocol.Siblings, error)

	DirSettings
}

// Store keeps chunks in some data directories, its volumes. It reads, writes and
// removes chunks; everything else belongs to one of its three parts. Its methods may be
// called concurrently.
type Store struct {
	*catalog       // which chunks are held, claimed, and still to be reported
	*volumeSet     // the data directories, and their health and free space
	*identityState // whose the directories are

	keep     time.Duration // how long removed chunks stay in the trash: Config.TrashKeep
	unpacked bool          // Config.Unpacked
	level    atomic.Uint64 // the cluster's feature level; 0 until SetLevel
	buffers  *sync.Pool    // of *segment.Buffer
	balancer balancer

	stop    context.CancelFunc // ends loading
	loading sync.WaitGroup
}

// Open takes possession of the data directories, makes them ready if they are
// new, and begins to find out what they hold: see Loaded. A directory that has
// lost its content, a disk that is not mounted for instance, is left out of
// service as long as another one serves. Open fails with Conflict when a
// directory is another node's or in use, Corrupt when its identity is damaged,
// Internal when files or memory are short, and Invalid when it cannot be read
// or written.
func Open(config Config) (*Store, error) {
	if err := config.check(); err != nil {
		return nil, err
	}
	if config.Logger == nil {
		config.Logger = hclog.NewNullLogger()
	}
	config.Logger = config.Logger.Named("chunkstore")
	chunks := newCatalog()
	volumes := newVolumeSet(config, chunks)
	mine, records, err := volumes.attach(config.NodeID)
	if err != nil {
		return nil, errors.Join(err, volumes.close())
	}
	ctx, cancel := context.WithCancel(context.Background())
	s := &Store{
		catalog: chunks, volumeSet: volumes, identityState: newIdentityState(volumes, mine, records),
		keep: config.TrashKeep, unpacked: config.Unpacked, stop: cancel,
		buffers:  &sync.Pool{New: func() any { return new(segment.Buffer) }},
		balancer: balancer{passes: make(map[route]balancePass)},
	}
	s.partners.enabled.Store(mine.Pairs)
	s.loading.Go(func() {
		defer close(chunks.loaded)
		volumes.load(ctx)
	})
	return s, nil
}

func (c Config) check() error {
	if _, err := dfs.ParseNodeID(string(c.NodeID)); err != nil {
		return err
	}
	if c.Reserve < 0 || c.TrashKeep < 0 {
		return dfs.Errorf(dfs.Invalid, "neither the reserve nor the time in the trash can be negative")
	}
	if len(c.Dirs) == 0 || len(c.Dirs) > MaxDirs {
		return dfs.Errorf(dfs.Invalid, "%d data directories are given: 1 to %d are possible", len(c.Dirs), MaxDirs)
	}
	seen := make(map[string]bool)
	for _, dir := range c.Dirs {
		if dir == "" {
			return dfs.Errorf(dfs.Invalid, "a data directory has no name")
		}
		path, err := filepath.Abs(dir)
		if err != nil {
			return disk.Unreadable(dir, err)
		}
		if seen[path] {
			return dfs.Errorf(dfs.Invalid, "the data directory %s is given twice", dir)
		}
		seen[path] = true
	}
	return nil
}

// Close releases the directories for other processes. It waits a bounded time for background work, and fails
// with Internal when a disk does not respond. That directory is released when the disk responds or the process
// ends. All Writers must have ended before.
func (s *Store) Close() error {
	ready := s.catalog.close()
	s.stop()
	s.loading.Wait()
	if ready {
		s.saveInventories()
	}
	return s.volumeSet.close()
}

// Probe checks each directory: whether it is still there and this node's, how full it is, and whether a test file
// can be written. A directory that is not there is taken out of service, and its chunks count as removed. A
// directory that refuses the test file gets no new chunks. Probe is to be called every few seconds, and returns
// after ten seconds even when a disk hangs.
func (s *Store) Probe() { s.probeAll(s.catchUp, withTestFile) }

// ProbeLightly is Probe without the test file for directories that show no sign of trouble,
// so that an idle disk is left alone.
func (s *Store) ProbeLightly() { s.probeAll(s.catchUp, testFileIfSuspect) }
