package leader

import (
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/storage"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/gc"
)

const (
	// These are the parts of its memory that the namespace may take while garbage is held back for
	// older backups and downloads, and for the newest backup. Both are below the share at which the
	// status gives notice.
	olderMemoryShare  = 0.6
	newestMemoryShare = 0.7

	heldCountShare = 50 // counting takes at most one part in so many of the time
)

// HeldBack decides what garbage is held back from deletion: what the newest namespace backup, or any
// of the last day, may refer to, and what a download may still need. A release lasts as long as the
// leadership, which is enough to carry it out.
type HeldBack struct {
	*group
	disks     *Disks
	downloads *Downloads

	mu       sync.Mutex
	released uint64 // the log index up to which nothing is held back

	counting sync.Mutex
	count    heldCount // guarded by counting
}

// heldCount is bytes by DataNode.
type heldCount struct {
	census   *gc.Census
	held     map[fsm.NodeNum]int64 // the garbage that is held back
	freeable map[fsm.NodeNum]int64 // also the garbage that is about to be deleted anyway
	released uint64                // HeldBack.released at the time of the count
	until    time.Time             // when the count becomes too old
}

func newHeldBack(g *group) *HeldBack {
	h := &HeldBack{group: g, disks: new(Disks)}
	g.Read(func(s *fsm.State) { h.downloads = newDownloads(s.NextChunk()) })
	return h
}

// hold returns the rule for which garbage is held back. Garbage up to the log index released is not. The less memory
// the namespace has left, the less is held back.
func (h *HeldBack) hold(s *fsm.State, released uint64) gc.Hold {
	memoryShare := h.memoryShare(s.Weight())
	if memoryShare > newestMemoryShare {
		return gc.Hold{} // nothing is held back
	}
	hold := gc.Hold{Since: released + 1, Disks: h.disks}
	if !h.self.SettingsComplete() { // a NameNode that has not reported may have promised a longer grace period
		return hold
	}
	hold.ForNewestBackup = true
	if memoryShare > olderMemoryShare {
		return hold
	}
	hold.ForBackupsAfter = time.UnixMilli(0) // no backup gets old while the time is in doubt
	if now, known := h.timeOfExpiry(); known {
		hold.ForBackupsAfter = now.Add(-storage.GarbageHold)
	}
	if h.settings().Duration(clusterconfig.ReclaimGrace) >= defaultGrace { // whoever shortens it wants no chunks kept for readers
		hold.ForDownloads = h.downloads
	}
	return hold
}

// memoryShare returns the part of its memory that a namespace takes; 0 if there is no limit.
func (h *HeldBack) memoryShare(weight int64) float64 {
	if limit := h.self.StateLimit(); limit > 0 {
		return float64(weight) / float64(limit)
	}
	return 0
}

func (h *HeldBack) lastReleased() uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.released
}

// counted returns a count that is as fresh as heldCountShare allows, because an upload may follow
// a deletion at once. Its maps must not be changed.
func (h *HeldBack) counted() heldCount {
	h.counting.Lock()
	defer h.counting.Unlock()
	began, released := time.Now(), h.lastReleased()
	if began.Before(h.count.until) && released == h.count.released {
		return h.count
	}
	state := h.Freeze()
	census := h.hold(state, released).Count(state)
	held, freeable := census.Bytes(state)
	if h.settings().Duration(clusterconfig.ReclaimGrace) > defaultGrace { // no upload waits for that long
		// Only what the hold keeps counts, released or not.
		freeable = h.hold(state, 0).Bytes(state)
	}
	h.count = heldCount{census, held, freeable, released, time.Now().Add(heldCountShare * time.Since(began))}
	return h.count
}

// Bytes returns how much is held back on all DataNodes together.
func (h *HeldBack) Bytes() int64 { return total(h.counted().held) }

// Release has all garbage so far deleted once its grace period is over. It returns how many bytes
// were held back.
func (h *HeldBack) Release() int64 {
	state := h.Freeze()
	bytes := total(h.hold(state, h.lastReleased()).Bytes(state))
	h.mu.Lock()
	defer h.mu.Unlock()
	h.released = max(h.released, state.AppliedIndex())
	return bytes
}

func total(byNode map[fsm.NodeNum]int64) (sum int64) {
	for _, bytes := range byNode {
		sum += bytes
	}
	return sum
}

// defaultGrace is the default of the setting reclaim-grace.
var defaultGrace = clusterconfig.Defaults().Duration(clusterconfig.ReclaimGrace)
