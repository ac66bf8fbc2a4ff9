//go:build linux

package openfile

import (
	"context"
	"errors"
	"math"
	"path"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/clientcore/writebuffer"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/mount/internal/inodes"
)

const (
	spaceAge     = time.Second      // for which free space is cached
	spaceWait    = time.Second      // for the NameNode; without its response the write is accepted
	spaceBackoff = 10 * time.Second // until it is asked again after that
	maxSpaces    = 4096             // directories that are remembered
	maxGrowth    = 1 << 50          // bytes that one call counts as at most, so that sums do not overflow
	maxHeld      = 1024             // files in the state Held; each takes a pin, memory and local disk
)

// This file rejects a write at once if its commit would fail for lack of quota or of space (rule 2 in doc.go).

// spaceCache caches the free space of directories. Every write of the mount counts against all of them, since they
// may share a quota. That overestimates usage, so the cache can only admit a write; a rejection needs a fresh
// response. The zero value is empty.
type spaceCache struct {
	mu      sync.Mutex
	written int64 // bytes by which files have grown
	byDir   map[string]allowance
}

// allowance is the cached free space of one directory.
type allowance struct {
	free    int64 // under its quotas
	full    bool  // the DataNodes are full
	written int64 // spaceCache.written when free was measured
	until   time.Time
}

// spend counts the growth of a write, and tells whether the cache admits the write without a request. A write that
// does not grow its file needs a request only after the DataNodes were reported full, so that a database does not
// wait for one every second.
func (r *spaceCache) spend(dir string, growth int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	known := r.byDir[dir]
	if growth <= 0 {
		return !known.full
	}
	r.written += growth
	return time.Now().Before(known.until) && !known.full && r.written-known.written <= known.free
}

// knows tells whether the cached free space of a directory is still believed.
func (r *spaceCache) knows(dir string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Now().Before(r.byDir[dir].until)
}

func (r *spaceCache) learn(dir string, free int64, full bool, age time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byDir == nil || len(r.byDir) >= maxSpaces {
		r.byDir = make(map[string]allowance)
	}
	r.byDir[dir] = allowance{free, full, r.written, time.Now().Add(age)}
}

// RecordSpace caches the free space, which may be nil, that came with the opening of a file. It replaces a valid
// cache entry only if the DataNodes are now full.
func (m *Mount[F]) RecordSpace(file string, freeSpace *client.Room) {
	dir := path.Dir(file)
	if freeSpace == nil || m.space.knows(dir) && !freeSpace.Full {
		return
	}
	free := freeSpace.QuotaBytes
	for _, bytes := range m.pendingByDir(free, nil) {
		free -= bytes
	}
	m.space.learn(dir, free, freeSpace.Full, spaceAge)
}

// pendingByDir sums, by directory, the quota bytes that the next commits of all files other than except will take. It
// returns nil if quota is math.MaxInt64, which means that no quota applies.
func (m *Mount[F]) pendingByDir(quota int64, except *File[F]) map[string]int64 {
	if quota == math.MaxInt64 {
		return nil
	}
	pending := make(map[string]int64)
	for _, f := range m.files() {
		bytes := f.pending.Load()
		if f == except || bytes == 0 {
			continue
		}
		if info := m.Nodes.Info(f.Node); !info.Deleted {
			pending[path.Dir(info.Path)] += min(bytes, maxGrowth)
		}
	}
	return pending
}

// refusedGrowth is a write that has not fitted, and the size that its file had.
type refusedGrowth struct{ bytes, size int64 }

// checkSpaceOf is checkSpace, but after a write of the handle was rejected, a smaller write at the same file size is
// checked as if it were as large. A local disk would be full after the first failure, so programs such as zip check
// only their last write, and would take a file with a gap for whole.
func (f *File[F]) checkSpaceOf(h *Handle, growth int64) error {
	size := f.writeBuffer.Size()
	if growth > 0 && size == h.refused.size {
		growth = max(growth, h.refused.bytes)
	}
	err := f.checkSpace(growth)
	if growth > 0 && dfs.CodeOf(err) == dfs.OverQuota {
		h.refused = refusedGrowth{growth, size}
	}
	if f.reusesTruncated(h, growth, err) && f.m.held.Load() < maxHeld {
		return nil
	}
	return err
}

// reusesTruncated tells whether a write is admitted in spite of a rejection. On full DataNodes, a handle may write as
// much as it has truncated, also while the file is held. A local disk would reuse the freed blocks, and "sort -o f f"
// counts on that: the old content is gone already.
func (f *File[F]) reusesTruncated(h *Handle, growth int64, rejection error) bool {
	fits := h.truncatedFrom > 0 && f.writeBuffer.Size()+growth <= h.truncatedFrom
	return fits && dfs.CodeOf(rejection) == dfs.NoSpace
}

// checkSpace refuses a write whose commit would certainly fail: shells do not check close, and a refused commit holds
// up the earlier writes too.
func (f *File[F]) checkSpace(growth int64) error {
	m, info := f.m, f.m.Nodes.Info(f.Node)
	if m.Session.Rejection() != nil {
		ctx, cancel := context.WithTimeout(m.Life, spaceWait)
		defer cancel()
		m.Session.Renew(ctx)
		if rejection := m.Session.Rejection(); rejection != nil {
			return rejection
		}
	}
	if m.held.Load() >= maxHeld {
		return dfs.Errorf(dfs.NoSpace, "the cluster refuses the changes of %d files of this mount; make room for them, or delete them", maxHeld)
	}
	if covered, quota := m.Cluster.Writable(info.Inode); covered && !quota { // a write delegation without a quota
		return nil
	}
	dir, growth := path.Dir(info.Path), min(growth, maxGrowth)
	if m.space.spend(dir, growth) {
		return nil
	}
	return f.askSpace(dir, growth)
}

// askSpace is checkSpace with a request. Without a response there is no limit.
func (f *File[F]) askSpace(dir string, growth int64) error {
	m := f.m
	ctx, cancel := context.WithTimeout(m.Life, spaceWait)
	defer cancel()
	var freeSpace client.Room
	err := m.Cluster.Flush(ctx)
	if err == nil {
		freeSpace, err = m.Client.Room(ctx, dir)
	}
	if errors.Is(err, client.ErrUnauthenticated) || errors.Is(err, client.ErrNoSpace) {
		return err
	}
	if err != nil {
		m.space.learn(dir, math.MaxInt64, false, spaceBackoff) // no limit for a while
		return nil
	}
	state := inodes.WriteBufferState{Size: f.writeBuffer.Size(), Allocated: f.writeBuffer.Allocated()}
	free := m.leftByOthers(ctx, f, dir, freeSpace.QuotaBytes, charge(f.writeBuffer.Entry(), state, max(0, growth)))
	m.space.learn(dir, free, freeSpace.Full, spaceAge)
	switch {
	case freeSpace.Full:
		return dfs.Errorf(dfs.NoSpace, "the DataNodes are full; delete files or add a DataNode")
	case free < 0 && growth > 0:
		return dfs.Errorf(dfs.OverQuota, "the quota at or above %s leaves %d bytes, which is too little for the pending writes", dir, freeSpace.QuotaBytes)
	}
	return nil
}

// leftByOthers returns what remains of quota, the free bytes of dir, after own bytes of f and the pending bytes of
// all other files. If the remainder is negative, it asks for the free bytes of the other directories. One that
// reports another figure is taken to lie under another quota, and its pending bytes do not count.
func (m *Mount[F]) leftByOthers(ctx context.Context, f *File[F], dir string, quota, own int64) int64 {
	pending, free := m.pendingByDir(quota, f), quota-own
	for _, bytes := range pending {
		free -= bytes
	}
	for other, bytes := range pending {
		if free >= 0 || own > quota || other == dir {
			continue
		}
		if freeSpace, err := m.Client.Room(ctx, other); err != nil || freeSpace.QuotaBytes != quota {
			free += bytes
		}
	}
	return free
}

// charge returns the least that the commit of a write buffer takes of client.Room.QuotaBytes, if the file grows by
// more bytes first. QuotaBytes may stand for a quota of raw bytes, so holes count as nothing, and a file with fewer
// replicas than the default counts proportionally less.
func charge(stored writebuffer.Committed, writeBuffer inodes.WriteBufferState, more int64) int64 {
	bytes := more + min(writeBuffer.Size-stored.Size, writeBuffer.Allocated-(stored.Size-stored.Holes))
	return max(0, bytes) * int64(min(stored.Replication, dfs.DefaultReplication)) / dfs.DefaultReplication
}
