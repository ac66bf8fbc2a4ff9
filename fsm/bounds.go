package fsm

import (
	"github.com/dfs-go/dfs-go/fsm/fleet"
	"github.com/dfs-go/dfs-go/fsm/internal/openfiles"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// A table has a bound if one caller or one DataNode could make it grow without storing any data. Each bound is in the
// package of its table, and holds from level 2 on. A bound refuses with dfs.OverLimit. That rejection is not
// remembered under the request ID, so a retry can succeed.

// MayAllocate tells whether Apply would allocate count more chunks to an open upload or, if id is 0, to a new one.
func (s *State) MayAllocate(id dfs.UploadID, count int) error {
	if id == 0 {
		return s.mayBeginUpload(count)
	}
	promised := 0
	if u, ok := s.store.Open.Uploads.Get(id); ok {
		promised = u.Promised
	}
	return s.mayExtendUpload(promised, count)
}

// mayBeginUpload refuses a new upload with count chunks if that would exceed a bound.
func (s *tables) mayBeginUpload(count int) error {
	if !s.bounded() {
		return nil
	}
	return s.store.Open.MayAllocate(true, 0, count)
}

// mayExtendUpload refuses count more chunks for an open upload if that would exceed a bound. The upload has promised
// chunks already: chunks that are allocated, but that no DataNode holds yet.
func (s *tables) mayExtendUpload(promised, count int) error {
	if !s.bounded() {
		return nil
	}
	return s.store.Open.MayAllocate(false, promised, count)
}

// MayReserve tells whether count more chunks may be reserved for small files.
func (s *State) MayReserve(count int) bool { return s.mayReserve(count) }

func (s *tables) mayReserve(count int) bool { return !s.bounded() || s.store.Open.MayReserve(count) }

// mayAddMember refuses a NameNode that is not known yet when the roster is full.
func (tx *transaction) mayAddMember(id dfs.NodeID) error {
	if _, known := tx.members.Get(id); !known && tx.bounded() && tx.members.Len() >= fleet.MaxMembers {
		return dfs.TableFull("%d NameNodes are or were members, and all are remembered; use the ID of one that was removed", tx.members.Len())
	}
	return nil
}

// Bounds reports how full each bounded table is.
func (s *State) Bounds(report func(name string, used, limit int)) {
	s.tree.Bounds(report)
	s.store.Bounds(report)
	s.leases.Bounds(report)
	s.keys.Bounds(report)
	s.policy.Bounds(s.clock, report)
	s.backups.Bounds(report)
	s.buckets.Bounds(report)
	s.outbox.Bounds(report)
	report("open_files_and_file_locks", s.open.Len(), openfiles.Max)
	report("namenodes_ever_added", s.members.Len(), fleet.MaxMembers)
}

// The memory that one record of each large table takes, in bytes. This includes the tree around it and uncollected
// garbage, and errs on the high side.
const (
	inodeWeight   = 160
	requestWeight = 400
	uploadWeight  = 512
	orphanWeight  = 48
	replicaWeight = 40
	nodeWeight    = 1024
)

// Weight estimates the memory that the state takes, in bytes, in the same time
// whatever its size.
func (s *State) Weight() int64 {
	return s.open.Bytes() + s.tree.NameBytes() + s.tree.RareBytes() + s.departures.Bytes() + int64(s.store.Open.Sealed)*8 +
		int64(s.tree.Len())*inodeWeight +
		s.store.ChunkBytes() +
		int64(s.requests.Len())*requestWeight +
		int64(s.store.Open.Uploads.Len()+s.store.Open.Pools.Len())*uploadWeight +
		int64(s.store.Orphans.Len()+s.store.Unissued.Len())*orphanWeight +
		int64(s.store.Unconfirmed.Len()+s.store.Garbage.Len())*replicaWeight +
		int64(s.store.Nodes.Rows.Len()+s.members.Len())*nodeWeight
}

// Grows tells whether a command makes the namespace larger, and so may be refused
// where there is no memory for that.
func Grows(command Command) bool {
	c, ok := command.(interface{ grows() bool })
	return ok && c.grows()
}
