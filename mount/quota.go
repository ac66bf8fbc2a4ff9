//go:build linux

package mount

import (
	"context"
	"math"
	"path"
	"sync"
	"syscall"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	quotaAge     = time.Second      // for which free room is believed
	quotaWait    = time.Second      // for the NameNode; without its response the write is accepted
	quotaBackoff = 10 * time.Second // until it is asked again after that
	maxQuotas    = 4096             // directories that are remembered
)

// quotas caches how much fits into directories. Every write of the mount counts against all of them, since they
// may share a quota. So the cache can only admit a write; a refusal needs a fresh response. The zero value is empty.
type quotas struct {
	mu      sync.Mutex
	written int64 // bytes by which files have grown
	byDir   map[string]allowance
}

type allowance struct {
	free    int64
	written int64 // that of quotas when free was true
	until   time.Time
}

// spend counts bytes, and tells whether they are known to fit.
func (q *quotas) spend(dir string, bytes int64) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.written += bytes
	known := q.byDir[dir]
	return time.Now().Before(known.until) && q.written-known.written <= known.free
}

func (q *quotas) learn(dir string, free int64, age time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.byDir == nil || len(q.byDir) >= maxQuotas {
		q.byDir = make(map[string]allowance)
	}
	q.byDir[dir] = allowance{free, q.written, time.Now().Add(age)}
}

// checkQuota refuses a write whose commit would certainly fail: shells do not check close, and a failed commit drops
// the earlier writes too. The caller has the turn.
func (fs *fileSystem) checkQuota(f *file, w *pendingWrite) error {
	growth := int64(w.size)
	if !w.appends {
		growth = min(growth, w.offset+growth-f.draft.Size())
	}
	if growth <= 0 || w.mapped {
		return nil
	}
	dir := path.Dir(fs.nodes.info(f.node).Path)
	if fs.quotas.spend(dir, growth) {
		return nil
	}
	ctx, cancel := context.WithTimeout(fs.ctx, quotaWait)
	defer cancel()
	room, err := fs.c.Room(ctx, dir)
	if err != nil {
		fs.quotas.learn(dir, math.MaxInt64, quotaBackoff)
		return nil
	}
	free := room.QuotaBytes - leastCharge(f, growth)
	fs.quotas.learn(dir, free, quotaAge)
	if free < 0 {
		return syscall.EDQUOT
	}
	return nil
}

// leastCharge returns how much of client.Room.QuotaBytes the next commit takes at least, with some more bytes.
// That may stand for a quota of raw bytes, to which holes cost nothing and fewer replicas cost less.
func leastCharge(f *file, more int64) int64 {
	stored := f.draft.Entry()
	bytes := more + min(f.draft.Size()-stored.Size, f.draft.Allocated()-(stored.Size-stored.Holes))
	return bytes * int64(min(stored.Replication, dfs.DefaultReplication)) / dfs.DefaultReplication
}
