package download

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/dfs-go/dfs-go/internal/clientcore/datanodes"
	"github.com/dfs-go/dfs-go/internal/clientcore/waiting"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/byterange"
)

const (
	firstFetchPause   = 100 * time.Millisecond
	longestFetchPause = 3 * time.Second
	noticeAfter       = 2 * time.Second
	// damageTimeout replaces a longer timeout for a chunk that is damaged (see isDamaged), since no returning
	// DataNode would help. It is long enough for the leader to notice a DataNode that has just stopped.
	damageTimeout = 30 * time.Second
)

// fetch fills buffer with a piece from whichever replica is good. When none is,
// the NameNode is asked again where the chunk lies, until the timeout is over:
// a DataNode may be about to come back, or a repair about to finish. If compaction
// has moved the bytes, it returns the version to read them from instead.
func (v *Version) fetch(ctx context.Context, p byterange.Range, buffer []byte) (successor *Version, _ error) {
	if v.d.cache.get(p, buffer) {
		return nil, nil
	}
	started := time.Now()
	deadline := started.Add(v.d.Timeout)
	for pause := firstFetchPause; ; pause = min(2*pause, longestFetchPause) {
		if next := v.successorFor(p.ID); next != nil {
			return next, nil
		}
		refreshes := v.refreshCount()
		failures, err := v.tryReplicas(ctx, p, buffer)
		if err == nil || ctx.Err() != nil {
			return nil, err
		}
		if time.Now().After(deadline) {
			return nil, v.unreadable(p.ID, failures)
		}
		if time.Since(started) >= min(noticeAfter, v.d.Timeout/4) {
			v.noticed.Do(func() {
				v.d.Notice(waiting.Notice(v.unreadable(p.ID, failures).Error(), v.d.Timeout, ""))
			})
		}
		// A reader that keeps its layout for long meets chunks that compaction has replaced. No wait brings those
		// back, so its first refresh comes without a pause.
		firstTry := pause == firstFetchPause
		probablyCompacted := v.tracksChanges && failures.Only(dfs.NotFound)
		if refreshAtOnce := firstTry && probablyCompacted; !refreshAtOnce {
			if err := dfs.Sleep(ctx, pause/2+rand.N(pause/2)); err != nil {
				return nil, err
			}
		}
		err = v.refresh(ctx, refreshes, deadline)
		if dfs.CodeOf(err) == dfs.Unauthenticated {
			return nil, err
		}
		if err != nil {
			v.d.Log.Debug("cannot ask where a chunk lies", "chunk", p.ID, "error", err)
		}
		damaged := err == nil && v.isDamaged(p.ID, failures) // without a refresh, a good replica may be unknown
		if damagedFor := v.recordDamage(p.ID, damaged); damagedFor > damageTimeout {
			return nil, v.unreadable(p.ID, failures)
		}
		if v.isLost(p.ID, failures) {
			return nil, dfs.Errorf(dfs.NotFound, "%s was replaced or removed during the download, and its old content is gone; start again", v.Path)
		}
	}
}

// isLost tells whether to give up on a chunk because it has left the file, and no successor has its bytes. A reader
// that tracks changes gives up at once, and reads the changed file instead. Any other reader first uses the old
// locations, until the DataNodes have deleted the chunk or reject the access token.
func (v *Version) isLost(id dfs.ChunkID, failures datanodes.Failures) bool {
	v.mu.Lock()
	gone, superseded := v.gone[id], v.superseded
	v.mu.Unlock()
	if !gone || v.successorFor(id) != nil {
		return false
	}
	return superseded || failures.Only(dfs.NotFound, dfs.Unauthenticated)
}

// targetsOf returns the locations of a chunk in the order in which they are asked: a local replica first, slow
// DataNodes late, and last the DataNodes that have failed this download.
func (v *Version) targetsOf(id dfs.ChunkID) []protocol.Target {
	targets := v.d.Data.Local.FirstToRead(v.locationsOf(id))
	targets = v.d.Data.Slow.Last(targets)
	good, bad := v.nodes.Split(targets)
	return slices.Concat(good, bad)
}

// tryReplicas fills buffer with a piece from the first location that delivers it, and puts the piece into the cache.
// If all locations fail, it also returns what went wrong at each.
func (v *Version) tryReplicas(ctx context.Context, p byterange.Range, buffer []byte) (datanodes.Failures, error) {
	failures := make(datanodes.Failures)
	targets := v.targetsOf(p.ID)
	for i, target := range targets {
		err := v.fetchHedged(ctx, targets[i:], p, buffer)
		if err == nil {
			v.d.cache.put(p, buffer)
			return nil, nil
		}
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		log := v.d.Log.Warn
		if v.tracksChanges && dfs.CodeOf(err) == dfs.NotFound { // usual after a compaction
			log = v.d.Log.Debug
		}
		log("a replica could not be read", "chunk", p.ID, "node", target.ID, "url", target.URL, "error", err)
		v.nodes.Fail(target.ID, time.Now())
		if waiting.Passes(err) && v.d.Data.Local.Has(target) { // or every new download would ask it first
			v.d.Data.Slow.MarkRead(target.ID)
		}
		if _, ok := errors.AsType[*datanodes.MismatchError](err); ok {
			v.reports.tell(p.ID, target)
		}
		failures[target.ID] = err
	}
	return failures, v.unreadable(p.ID, failures)
}

// fetchHedged fetches a piece from the first of the targets, or from another target if the first lags. It records
// whether the first target has succeeded or was overtaken.
func (v *Version) fetchHedged(ctx context.Context, targets []protocol.Target, p byterange.Range, buffer []byte) error {
	get := func(ctx context.Context, from protocol.Target, into []byte, received *atomic.Int64) error {
		return v.d.Data.GetCounted(ctx, from, p, into, received)
	}
	hedgeWon, err := v.d.hedging.fetch(ctx, targets, buffer, get)
	if hedgeWon {
		v.nodes.Fail(targets[0].ID, time.Now()) // the next pieces ask it last
		v.d.Data.Slow.MarkRead(targets[0].ID)   // and so do other downloads
	} else if err == nil {
		v.nodes.Succeed(targets[0].ID)
	}
	return err
}

// isDamaged tells whether a chunk that could not be read is damaged, and not just unreachable: the NameNode knows
// no replica of it, or every replica that was tried is corrupt.
func (v *Version) isDamaged(id dfs.ChunkID, failures datanodes.Failures) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	allCorrupt := len(failures) > 0 && failures.Only(dfs.Corrupt)
	return v.noReplica[id] || allCorrupt
}

// recordDamage notes whether a chunk looks damaged, and returns for how long it has looked so. The time is kept in
// the Version, and not per read: the kernel repeats a failed read of a mount, and each repeat would wait anew.
func (v *Version) recordDamage(id dfs.ChunkID, damaged bool) time.Duration {
	v.mu.Lock()
	defer v.mu.Unlock()
	if !damaged {
		delete(v.damaged, id)
		return 0
	}
	if v.damaged == nil {
		v.damaged = make(map[dfs.ChunkID]time.Time)
	}
	if v.damaged[id].IsZero() {
		v.damaged[id] = time.Now()
	}
	return time.Since(v.damaged[id])
}

// unreadable returns the error for a chunk that no location has delivered.
func (v *Version) unreadable(id dfs.ChunkID, failures datanodes.Failures) error {
	code := dfs.Unavailable
	if v.isDamaged(id, failures) {
		code = dfs.Corrupt
	}
	if len(failures) == 0 {
		return dfs.Errorf(code, "chunk %s of %s is not stored on any DataNode that is up; `dfs fsck` tells whether its replicas are on servers that are down, or damaged", id, v.Path)
	}
	return dfs.Errorf(code, "no replica of chunk %s of %s could be read (%s)", id, v.Path, failures)
}

func (v *Version) locationsOf(id dfs.ChunkID) []protocol.Target {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.locations[id]
}

func (v *Version) refreshCount() int {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.refreshes
}

// refresh asks the NameNode again where the chunks lie. It does nothing if another reader has refreshed since the
// caller read seenCount from refreshCount. For chunks that have left the file:
//
//   - If compaction has moved their bytes, the file as it is now becomes the successor.
//   - If a versioned bucket has kept them, they get the locations of that noncurrent version.
//   - Otherwise they are relocated, or keep their old locations, because deleted chunks are kept for a while.
func (v *Version) refresh(ctx context.Context, seenCount int, deadline time.Time) error {
	v.refreshing.Lock()
	defer v.refreshing.Unlock()
	if v.refreshCount() != seenCount {
		return nil
	}
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	file, exists, err := v.describeContent(ctx, v.describeAgain)
	if err != nil {
		return err
	}
	located := make(map[dfs.ChunkID][]protocol.Target, len(file.Chunks))
	noReplica := make(map[dfs.ChunkID]bool)
	for _, chunk := range file.Chunks {
		located[chunk.ID] = chunk.Locations
		if chunk.NoReplica {
			noReplica[chunk.ID] = true
		}
	}
	sameBytes := exists && holdsBytesOf(&file, &v.File)
	if !sameBytes && !v.tracksChanges {
		if err := v.relocate(ctx, located); err != nil {
			return err
		}
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.noReplica = noReplica
	v.refreshes++
	v.superseded = v.tracksChanges && exists
	for _, chunk := range v.File.Chunks { // also those not read yet: their access tokens are as old
		id := chunk.ID
		if locations, there := located[id]; there {
			v.locations[id] = locations
		} else {
			v.gone[id] = true
		}
	}
	if compacted := len(v.gone) > 0 && sameBytes; compacted && v.successor == nil {
		v.successor, err = v.sibling(file)
		return err
	}
	return nil
}

// relocate completes the map located: it asks the leader, by chunk ID, where the chunks of v lie that are missing
// from the map, and adds those that this reader may still read. It returns an error only if a later try may succeed.
func (v *Version) relocate(ctx context.Context, located map[dfs.ChunkID][]protocol.Target) error {
	var missing []dfs.ChunkID
	for _, chunk := range v.File.Chunks {
		if _, there := located[chunk.ID]; !there {
			missing = append(missing, chunk.ID)
		}
	}
	for ids := range slices.Chunk(missing, protocol.MaxRelocated) {
		chunks, err := v.d.Names.Relocate(ctx, v.File.Path, ids)
		if err != nil && isFinal(err) { // the reader has lost the right to them
			return nil
		}
		if err != nil {
			return err
		}
		for _, chunk := range chunks {
			located[chunk.ID] = chunk.Locations
		}
	}
	return nil
}

// describeAgain is the describer for the range that v describes: the whole file, or v's window.
func (v *Version) describeAgain(ctx context.Context, inode uint64) (protocol.File, error) {
	if !v.Partial() {
		return v.d.Names.File(ctx, v.currentPath(), inode)
	}
	extentsGuess := len(v.File.Chunks) + 1
	return v.d.Describe(ctx, v.currentPath(), inode, v.File.Window.From, v.File.Window.To, extentsGuess)
}

func (v *Version) currentPath() dfs.Path {
	if v.moved != nil {
		return *v.moved.Load()
	}
	return v.Path
}
