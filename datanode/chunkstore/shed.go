package chunkstore

import (
	"context"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// A drain sheds when the chunks of its directory do not fit on the other disks: it deletes replicas of which
// another DataNode has a verified copy. That happens only with --reduce-redundancy; see RemoveDirWith.

// Peers is the other DataNodes, for a drain whose chunks may not fit on the other disks.
type Peers interface {
	// Lacking returns the chunks for which no peer confirms a copy. It is given at most dfs.MaxChunksPerReport chunks
	// at a time.
	Lacking(context.Context, []Info) []Info
	// Discard has peers read and verify their copies of the chunks, and calls Store.Remove for each verified chunk.
	Discard(context.Context, []Info)
}

// shedState is what a drain that may give up replicas knows. Store.managing guards it.
type shedState struct {
	peers    Peers // nil if the drain may not shed
	shedding bool  // this pass has checked that shedding lets the drain end, and sheds now
	progress bool  // this pass has moved or discarded a chunk
	stuck    error // set when a pass has tried to shed but made no progress; nil again after any progress
}

// endPass takes note that a pass has left some chunks behind.
func (d *shedState) endPass(left int64) {
	if d.shedding && !d.progress {
		d.stuck = dfs.Errorf(dfs.Conflict, "%d chunks do not fit on the other disks, and no other server confirms a copy of them; %s", left, makeRoom)
	}
	d.shedding = false
	d.progress = false
}

// shed deletes the given chunks of a volume as far as peers have copies. Once per pass it first checks that
// shedding lets the drain end, and fails if not.
func (s *Store) shed(ctx context.Context, v *volume, chunks []chunkCopy) error {
	if !v.drain.shedding {
		if err := s.checkSpaceForLastCopies(ctx, v); err != nil {
			return err
		}
		if err := s.checkSpaceForPairs(ctx, v); err != nil {
			return err
		}
		v.drain.shedding = true
	}
	var unmoved []Info
	for _, chunk := range chunks {
		if !s.hasLeft(chunk.id, v.Index) {
			unmoved = append(unmoved, chunk.Info(chunk.id))
		}
	}
	v.drain.after = chunks[len(chunks)-1].id
	v.drain.peers.Discard(ctx, unmoved)
	return nil
}

// checkSpaceForLastCopies fails if the chunks that cannot be given up do not fit on the other disks.
func (s *Store) checkSpaceForLastCopies(ctx context.Context, leaving *volume) error {
	freeSpace, err := s.freeSpaceWithout(leaving)
	if err != nil {
		return err
	}
	var needed int64
	for _, v := range s.leavingTheirDisks(leaving) {
		needed += s.bytesToKeep(ctx, v, freeSpace-needed)
	}
	if needed > freeSpace {
		return dfs.Errorf(dfs.Conflict, "no other server confirms a copy of at least %s of chunks, and only %s fit on the other disks, so no replica is given up; %s", health.Size(needed), health.Size(freeSpace), makeRoom)
	}
	return nil
}

// bytesToKeep returns the size of the chunks of a volume that cannot be given up. It stops counting
// once that exceeds a limit.
func (s *Store) bytesToKeep(ctx context.Context, v *volume, limit int64) (bytes int64) {
	if v.drain.peers == nil {
		return s.tally(v.Index).Used
	}
	var batch []Info
	count := func() { // adds the batch's chunks that no peer has
		for _, chunk := range v.drain.peers.Lacking(ctx, batch) {
			bytes += chunk.Size
		}
		batch = nil
	}
	for chunk := range s.chunksOn(v.Index, 0) {
		batch = append(batch, chunk.Info(chunk.id))
		if len(batch) == dfs.MaxChunksPerReport {
			count()
		}
		if bytes > limit {
			return bytes
		}
	}
	count()
	return bytes
}
