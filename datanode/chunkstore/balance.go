package chunkstore

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// The disk balancer moves chunks from a fuller disk of this node to an emptier disk of the same
// kind. It uses the moves of a drain (move.go), and runs while no drain makes progress.
//
// The gap between two disks is the smaller of two differences, each a share of the capacity:
//
//   - how much more the source holds in chunks. Alone, this would fill a disk that is full of other data.
//   - how much more the target has free. Alone, this would move chunks back and forth whenever another program
//     fills and empties a shared file system.
//
// A step moves at most the bytes that close the gap. So it never overshoots, and balancing comes to an end.
//
// Packed chunks of one block are not moved: each would need a file of its own, which costs more than the move gains.

const (
	// Balancing begins at a gap above balanceStart, and continues until none is above balanceStop.
	balanceStart = 0.2
	balanceStop  = 0.1

	// balanceInterval is how often an idle balancer compares the disks.
	balanceInterval = 5 * time.Second
	// A route pauses for balanceRetry after a failure, and for balanceRest after a pass that has moved nothing.
	balanceRetry = time.Minute
	balanceRest  = time.Hour
)

// balancer is the state of the disk balancer. Store.managing guards all but enabled.
type balancer struct {
	enabled   atomic.Bool // see SetBalancing
	active    bool        // a gap was above balanceStart, and one is still above balanceStop
	passes    map[route]balancePass
	estimated time.Time // when volume.toBalance was computed
}

// route is a direction in which chunks may move.
type route struct{ from, to *volume }

// balancePass is the progress of a route through the chunks of its source.
type balancePass struct {
	after  dfs.ChunkID // the last chunk that was tried
	moved  bool        // some chunk has moved in this pass
	resume time.Time   // the route pauses until then
}

// usage is the space of one file system in bytes, which its volumes share.
type usage struct{ capacity, chunks, free, trash float64 }

// usages has the volumes that take part in balancing.
type usages map[*volume]*usage

// gap returns by which share of the capacity the source of a route is fuller than its target. The trash
// of the target does not count as free: balancing is no reason to empty it early.
func (u usages) gap(r route) float64 {
	from, to := u[r.from], u[r.to]
	inChunks := from.chunks/from.capacity - to.chunks/to.capacity
	inFreeSpace := (to.free-to.trash)/to.capacity - from.free/from.capacity
	return min(inChunks, inFreeSpace)
}

// bytesFor returns how many bytes must move along a route to narrow its gap by share. Each byte narrows the gap at
// both ends: by 1/capacity of the source, and by 1/capacity of the target.
func (u usages) bytesFor(r route, share float64) float64 {
	return share / (1/u[r.from].capacity + 1/u[r.to].capacity)
}

// widest returns the route with the widest gap, if that is above a threshold.
func (u usages) widest(routes []route, threshold float64) (widest route, ok bool) {
	widestGap := threshold
	for _, r := range routes {
		if gap := u.gap(r); gap > widestGap {
			widest, widestGap = r, gap
			ok = true
		}
	}
	return widest, ok
}

// estimate simulates balancing, narrowing a gap by 0.01 at a time, and returns how many bytes would leave each
// volume. It changes the figures in u.
func (u usages) estimate(routes []route) map[*volume]float64 {
	const resolution = 0.01
	leaving := make(map[*volume]float64)
	for range 100 * len(u) { // a bound: 1/resolution steps for each volume
		r, ok := u.widest(routes, balanceStop)
		if !ok {
			break
		}
		bytes := u.bytesFor(r, resolution)
		leaving[r.from] += bytes
		u[r.from].chunks -= bytes
		u[r.from].free += bytes
		u[r.to].chunks += bytes
		u[r.to].free -= bytes
	}
	return leaving
}

// SetBalancing says whether DrainDirs also balances the disks. At first it does not.
func (s *Store) SetBalancing(enabled bool) { s.balancer.enabled.Store(enabled) }

// balanceStep moves some chunks if the disks are uneven. It tells whether the next step should follow at once.
func (s *Store) balanceStep(ctx context.Context) bool {
	if s.managing.Acquire(ctx, 1) != nil {
		return false
	}
	defer s.managing.Release(1)
	b := &s.balancer
	space := s.usages()
	routes := s.openRoutes(space)
	threshold := balanceStart
	if b.active {
		threshold = balanceStop
	}
	r, uneven := space.widest(routes, threshold)
	if uneven != b.active {
		b.active = uneven
		b.estimated = time.Time{} // a new estimate is due at once
		if uneven {
			s.log.Info("the disk balancer starts", "from", r.from.Dir, "to", r.to.Dir)
		} else {
			s.log.Info("the disk balancer stops")
		}
	}
	if !uneven {
		s.showToBalance(nil)
		return false
	}
	limit := int64(space.bytesFor(r, space.gap(r))) // before estimate changes space
	if time.Since(b.estimated) >= balanceInterval {
		b.estimated = time.Now()
		s.showToBalance(space.estimate(routes))
	}
	b.passes[r] = s.advancePass(ctx, r, b.passes[r], limit)
	return true
}

// showToBalance publishes the estimate for VolumeStatus.ToBalance; nil clears it.
func (s *Store) showToBalance(leaving map[*volume]float64) {
	for _, v := range s.listed() {
		v.toBalance.Store(int64(leaving[v]))
	}
}

// usages returns the space of the volumes that take part in balancing.
func (s *Store) usages() usages {
	space := make(usages)
	byFileSystem := make(map[string]*usage)
	for _, v := range s.listed() {
		status := v.Status()
		switch {
		case status.Failure != nil, v.Draining():
			continue
		case status.Capacity == 0, status.FileSystem == "": // its figures are not known
			continue
		case status.HasMetaDir: // the disk of the server's own directory is small, and has the Raft log
			continue
		case v.hasSpares.Load(): // its free space is about to change
			continue
		}
		shared := byFileSystem[status.FileSystem]
		if shared == nil {
			shared = &usage{capacity: float64(status.Capacity), free: float64(status.Free), trash: float64(status.TrashBytes)}
			byFileSystem[status.FileSystem] = shared
		}
		shared.chunks += float64(s.tally(v.Index).Used)
		space[v] = shared
	}
	return space
}

// openRoutes returns the routes that may be used now.
func (s *Store) openRoutes(space usages) (routes []route) {
	if !s.balancer.enabled.Load() {
		return nil
	}
	now := time.Now()
	volumes := s.listed()
	for _, from := range volumes {
		for _, to := range volumes {
			r := route{from, to}
			bothTakePart := space[from] != nil && space[to] != nil
			paused := now.Before(s.balancer.passes[r].resume)
			if bothTakePart && s.suitsBalancing(r) && !paused {
				routes = append(routes, r)
			}
		}
	}
	return routes
}

// suitsBalancing tells whether a route leads to another disk of the same kind, on which encrypted chunks stay
// encrypted.
func (s *Store) suitsBalancing(r route) bool {
	encrypted := s.config.Encrypted
	decrypts := encrypted != nil && encrypted(r.from.Dir) && !encrypted(r.to.Dir)
	return r.from.Kind() == r.to.Kind() && r.from.Device() != r.to.Device() && !decrypts
}

// advancePass moves the next chunks of a pass, at most limit bytes, and returns the new state of the pass.
func (s *Store) advancePass(ctx context.Context, r route, pass balancePass, limit int64) balancePass {
	chunks := s.nextFiles(r.from, pass.after, drainStepChunks)
	switch {
	case len(chunks) == 0 && pass.moved: // the pass was useful, so another begins
		return balancePass{}
	case len(chunks) == 0: // nothing could move
		return balancePass{resume: time.Now().Add(balanceRest)}
	}
	err := s.moveAlong(ctx, r, &pass, chunks, limit)
	if err == nil { // the next step must see the space that this one has freed
		err = r.from.Within(disk.HangTimeout, "measure the free space", r.from.Measure)
	}
	if err != nil && ctx.Err() == nil {
		r.from.Log.Warn("the disk balancer could not move a chunk, and pauses", "to", r.to.Dir, "error", err)
		pass.resume = time.Now().Add(balanceRetry)
	}
	return pass
}

// moveAlong moves chunks in their order, and records its progress in pass. It stops after drainStepBytes, or before
// it would exceed limit. It skips chunks that exceed limit by themselves, and shards whose stripe has another shard
// on the target.
func (s *Store) moveAlong(ctx context.Context, r route, pass *balancePass, chunks []Info, limit int64) error {
	stripes, err := s.askLeader(ctx, chunks) // which chunks must stay on different disks
	if err != nil {
		return err
	}
	var moved int64
	for _, chunk := range chunks {
		fits := moved+chunk.Size <= limit
		leftForNextStep := !fits && moved > 0
		if moved >= drainStepBytes || leftForNextStep {
			break
		}
		pass.after = chunk.ID
		if !fits { // too large by itself
			continue
		}
		err := s.moveFile(r.from, chunk.ID, []*disk.Disk{r.to.Disk}, stripes.forBalancing(chunk.ID))
		switch {
		case err == nil:
			moved += chunk.Size
			pass.moved = true
		case isMoveFailure(err) && !errors.Is(err, errPartnerInTheWay):
			return err
		}
	}
	return nil
}
