package leader

import (
	"maps"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	undoTick        = time.Second
	undoMemoryShare = 0.5 // of the namespace's memory limit; above it, memory counts as short
	// undoTimeout is how long a shortage lasts before a snapshot goes. Heartbeats and the count of garbage
	// take that long to show what the last one has freed.
	undoTimeout = 5 * time.Second
)

// undoFreeing is how long after the sweep the space of a snapshot may take to come back.
var undoFreeing = defaultGrace + 30*time.Second

// Undo takes periodic snapshots of the root directory, so that users can undo mistakes. They "give way", that is,
// are deleted early, whenever their disk space or memory is needed. Each is taken an interval after the last, and a
// fixed number is kept, so a wrong clock deletes none early.
type Undo struct {
	*group
	held  *HeldBack
	sizes *SnapshotSizes

	// Only the task's goroutine uses these.
	last, retry, shortSince time.Time // the newest snapshot; the next try after a failure; the start of a shortage

	mu         sync.Mutex // guards what follows
	shortage   string     // see health.Status.NoUndo
	freeingAt  time.Time  // when snapshots that have given way were last being deleted or swept
	owesBackup bool       // the newest namespace backup needs their chunks
	releases   bool       // nothing is to be held back of them
}

// round takes a snapshot when one is due, and deletes those that are too many or must give way. A sweep is the
// state's removal of what deleted snapshots have held.
func (u *Undo) round() {
	var names []string
	var newest time.Time
	var sweeping, supported bool
	var weight int64
	began := time.Now()
	u.Read(func(s *fsm.State) {
		names, newest = s.UndoSnapshots()
		sweeping, supported, weight = s.SweepDue(), s.Level() >= dfs.Level012, s.Weight()
	})
	settings, keep, shortage := u.settings(), 0, ""
	interval := settings.Duration(clusterconfig.UndoInterval)
	if supported && interval > 0 {
		keep, shortage = int(settings.Number(clusterconfig.UndoKeep)), u.shortageAt(weight)
	}
	if shortage == "" || sweeping {
		u.shortSince = began
	}
	u.settle(began, shortage, sweeping, shortage == "" || len(names) == 0)
	if !newest.IsZero() {
		u.last = newest
	}
	switch age := u.clock().Sub(u.last); { // it is negative after the time was set back
	case len(names) > keep: // too many
		_ = u.delete(names[:len(names)-keep]) // the next round tries again, as for all that follows
	// Memory is very short: all go at once.
	case shortage == health.LacksMemory && u.held.memoryShare(weight) > newestMemoryShare:
		_ = u.giveWay(names, shortage)
	case shortage != "" && began.Sub(u.shortSince) >= undoTimeout: // a lasting shortage: the oldest goes
		u.shortSince = began
		_ = u.giveWay(names[:min(1, len(names))], shortage)
	// A snapshot is due. It replaces the oldest.
	case shortage == "" && keep > 0 && (age < 0 || age >= interval) && !began.Before(u.retry):
		if !u.takeUndoSnapshot() {
			u.retry = began.Add(min(interval, scheduleRetry))
		} else if len(names) == keep {
			_ = u.delete(names[:1])
		}
	}
}

func (g *group) takeUndoSnapshot() bool {
	_, ok := g.Try("undo", &fsm.TakeSnapshot{Path: dfs.Root, Name: g.clock().UTC().Format(dfs.UndoSnapshotLayout)})
	return ok
}

func (u *Undo) delete(names []string) error {
	for _, name := range names {
		_, err := u.Propose(u.ctx, &fsm.DeleteSnapshot{Path: dfs.Root, Name: name}, fsm.RequestInfo{})
		if err != nil && dfs.CodeOf(err) != dfs.NotFound { // several uploads may ask for space at once
			return err
		}
	}
	return nil
}

// shortageAt says what is short, if the namespace takes so much memory; "" for nothing.
func (u *Undo) shortageAt(weight int64) string {
	switch {
	case u.held.memoryShare(weight) > undoMemoryShare:
		return health.LacksMemory
	case u.lacksSpace(func(fsm.NodeNum) int64 { return 0 }) && u.lacksSpace(u.held.counted().census.Garbage): // it is counted only if need be
		return health.LacksSpace
	}
	return ""
}

// lacksSpace tells whether less than a quarter is free, or less than a tenth of a DataNode on which undo holds
// anything: new files would lack their replica there. Disks that do not work report no free space, but are not full.
func (u *Undo) lacksSpace(garbageOn func(fsm.NodeNum) int64) bool {
	var allFree, allUsed int64
	for _, n := range u.nodes() {
		if n.Liveness != fsm.Up || n.Service != fsm.InService || !n.Inventoried || u.held.disks.IsAway(n.Num) {
			continue
		}
		garbage := garbageOn(n.Num)
		free, used := n.Free+garbage, n.Used-garbage-u.held.disks.BytesOnFailing(n.Num)
		// used/9 is a tenth of free and used together. Yielding is the bytes that only undo snapshots hold.
		if free < used/9 && u.sizes.Counted().Yielding[n.Num] > 0 {
			return true
		}
		allFree, allUsed = allFree+free, allUsed+used
	}
	return allFree < allUsed/3 // a quarter of both together
}

// giveWay deletes snapshots before their time.
func (u *Undo) giveWay(names []string, why string) error {
	if len(names) == 0 {
		return nil
	}
	u.logger.Warn("undo snapshots give way", "count", len(names), "cause", why)
	frees := total(u.sizes.Counted().Yielding) > 0
	note := func() {
		u.mu.Lock()
		defer u.mu.Unlock()
		if frees {
			u.freeingAt, u.owesBackup = time.Now(), true
		}
	}
	note()
	defer note() // a round may have settled meanwhile
	return u.delete(names)
}

// settle finishes what giveWay has begun, once the deleted snapshots are swept from the state. It then releases
// their garbage if Release has asked for that, and requests a new namespace backup, because the newest one still
// needs their chunks. Each backup displaces an older one, so it waits until done says that no more snapshots will
// give way. looked is when the state was read, and sweeping whether a sweep was due then.
func (u *Undo) settle(looked time.Time, shortage string, sweeping, done bool) {
	u.mu.Lock()
	u.shortage = shortage
	if u.owesBackup && sweeping {
		u.freeingAt = looked
	}
	swept := u.owesBackup && looked.After(u.freeingAt)
	release := swept && u.releases
	if swept {
		u.owesBackup, u.releases = !done, false
	}
	u.mu.Unlock()
	if release {
		u.held.Release()
	}
	if swept && done {
		u.self.Backups.WriteSoon()
	}
}

func (u *Undo) giveWayAll(why string) error {
	var names []string
	u.Read(func(s *fsm.State) { names, _ = s.UndoSnapshots() })
	return u.giveWay(names, why)
}

// Release deletes all undo snapshots, and holds nothing of them back. It returns their bytes on all DataNodes.
func (u *Undo) Release() (int64, error) {
	bytes := total(u.sizes.count().Yielding)
	if err := u.giveWayAll("the garbage is released"); err != nil || bytes == 0 {
		return 0, err
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.freeingAt, u.owesBackup, u.releases = time.Now(), true, true
	return bytes, nil
}

// Bytes returns what only undo snapshots hold on all DataNodes together.
func (u *Undo) Bytes() int64 { return total(u.sizes.Counted().Yielding) }

// Shortage says why no snapshot is taken; see health.Status.NoUndo.
func (u *Undo) Shortage() string {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.shortage
}

// freeing tells whether the space of snapshots that have given way may be yet to come back.
func (u *Undo) freeing() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return !u.freeingAt.IsZero() && time.Since(u.freeingAt) < undoFreeing
}

// mayYield tells whether undo may have space to give.
func (u *Undo) mayYield() (holds bool) {
	u.Read(func(s *fsm.State) { holds = s.UndoHoldsAny() })
	return holds || u.freeing()
}

// freeable returns the bytes on each DataNode that an upload can have besides the free ones.
func (u *Undo) freeable() map[fsm.NodeNum]int64 {
	all, garbage := make(map[fsm.NodeNum]int64), u.held.counted()
	maps.Copy(all, garbage.freeable)
	if u.freeing() { // freeable leaves out DataNodes that are too full to hold anything back
		for _, n := range u.nodes() {
			all[n.Num] = garbage.census.Garbage(n.Num)
		}
	}
	for num, bytes := range u.sizes.Counted().Yielding {
		all[num] += bytes
	}
	return all
}

// makeRoom is for a request that does not fit even without the garbage. It deletes all undo snapshots if the request
// fits without them, and tells whether the client should try again.
func (u *Undo) makeRoom(fitsWithout func(map[fsm.NodeNum]int64) bool) bool {
	if !u.mayYield() {
		return false
	}
	if u.sizes.count(); fitsWithout(u.freeable()) { // no upload is refused by an old count
		_ = u.giveWayAll("an upload needs the space") // its next try comes here again
		return true
	}
	return u.freeing()
}
