//go:build linux

package mount

import (
	"context"
	"math"
	"path"
	"sync"
	"syscall"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	quotaAge     = time.Second      // for which free room is believed
	quotaWait    = time.Second      // for the NameNode; without its response the write is accepted
	quotaBackoff = 10 * time.Second // until it is asked again after that
	maxQuotas    = 4096             // directories that are remembered
	maxGrowth    = 1 << 50          // bytes that one call counts as at most, so that sums do not overflow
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

// knows tells whether the room of a directory is still believed.
func (q *quotas) knows(dir string) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return time.Now().Before(q.byDir[dir].until)
}

func (q *quotas) learn(dir string, free int64, age time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.byDir == nil || len(q.byDir) >= maxQuotas {
		q.byDir = make(map[string]allowance)
	}
	q.byDir[dir] = allowance{free, q.written, time.Now().Add(age)}
}

// noteRoom takes the room, which may be nil, that has come with the opening of a file. Pending bytes of
// that file are not in it. What is known already stays, because it also counts those of other files.
func (fs *fileSystem) noteRoom(file string, room *client.Room, pending int64) {
	if dir := path.Dir(file); room != nil && !fs.quotas.knows(dir) {
		fs.quotas.learn(dir, room.QuotaBytes-pending, quotaAge)
	}
}

// askRoom returns the room in a directory and how long to believe it. Without a response there is no limit.
func (fs *fileSystem) askRoom(dir string) (client.Room, time.Duration) {
	ctx, cancel := context.WithTimeout(fs.ctx, quotaWait)
	defer cancel()
	var room client.Room
	err := fs.cluster.Flush(ctx)
	if err == nil {
		room, err = fs.c.Room(ctx, dir)
	}
	if err != nil {
		return client.Room{QuotaBytes: math.MaxInt64, QuotaFiles: math.MaxInt64}, quotaBackoff
	}
	return room, quotaAge
}

// growth returns how many bytes a write adds to a file of some size.
func (w *pendingWrite) growth(size int64) int64 {
	switch {
	case w.mapped:
		return 0
	case w.appends:
		return int64(len(w.data))
	}
	return int64(len(w.data)) - max(0, size-w.offset)
}

// checkQuota refuses growth whose commit would certainly fail: shells do not check close, and a refused commit holds
// up the earlier writes too. The caller has the turn.
func (fs *fileSystem) checkQuota(f *file, growth int64) error {
	if growth <= 0 {
		return nil
	}
	growth = min(growth, maxGrowth)
	info := fs.nodes.Info(f.node)
	if covered, quota := fs.cluster.Writable(info.Inode); covered && !quota {
		return nil
	}
	dir := path.Dir(info.Path)
	if fs.quotas.spend(dir, growth) {
		return nil
	}
	room, age := fs.askRoom(dir)
	free := room.QuotaBytes - leastCharge(f, growth)
	fs.quotas.learn(dir, free, age)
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
	return max(0, bytes) * int64(min(stored.Replication, dfs.DefaultReplication)) / dfs.DefaultReplication
}
