package fsm

import (
	"github.com/dfs-go/dfs-go/fsm/roster"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Bounds of the tables that one caller or one DataNode could make grow without
// storing anything. They hold from level 2 on. What a bound refuses is OverLimit,
// which no request is remembered for: it may be asked again. Decision 0024 says why
// these numbers.
const (
	// maxUploads bounds the open uploads: half a kilobyte of memory each, and a tree
	// that is walked every few seconds.
	maxUploads = 1 << 16
	// maxPromised bounds the chunks that were allocated to open uploads and that no
	// DataNode holds yet: some hundred bytes each. Half of it is kept for uploads that
	// have asked for no more than fewPromised, and the last quarter for those that have
	// asked for no more than fewestPromised.
	maxPromised    = 1 << 18
	fewPromised    = 64
	fewestPromised = 4
	// maxPromisedEach bounds those of one upload.
	maxPromisedEach = 2 * dfs.MaxChunksPerAllocation
	// maxPooled bounds the chunks that are reserved for small files.
	maxPooled = 1 << 16
	// maxReplicas bounds the DataNodes that are said to hold one chunk: twice as many
	// as any file may have. The word of further ones is not taken.
	maxReplicas = 2 * dfs.MaxReplication
	// maxOrphans bounds the chunks on DataNodes that the namespace does not know, and
	// maxOrphansEach those of one of them. A DataNode that reports more is told of none
	// that it may delete, because its reports and the state do not agree.
	maxOrphans     = 1 << 22
	maxOrphansEach = 1 << 20
	// maxRegistered bounds the DataNodes, which most of what a leader does looks at
	// one by one; before, their numbers were the bound. maxUnaddressed bounds those of
	// them that say no address: nobody has made sure that there is one.
	maxRegistered  = 1 << 12
	maxUnaddressed = 1 << 8
)

// MayAllocate tells whether count more chunks may be allocated to an open upload, or
// for 0 to a new one, as Apply will judge.
func (s *State) MayAllocate(id dfs.UploadID, count int) error {
	own := 0
	if u, ok := s.uploads.Get(id); ok {
		own = u.promised
	}
	return s.mayAllocate(id == 0, own, count)
}

// mayAllocate judges chunks for an upload to which own were allocated that no
// DataNode holds yet.
func (s *State) mayAllocate(begins bool, own, count int) error {
	if !s.bounded() {
		return nil
	}
	if begins && s.uploads.Len() >= maxUploads {
		return dfs.Errorf(dfs.OverLimit, "%d uploads are open, which is as many as can be; those that send nothing end within seconds, so try again", s.uploads.Len())
	}
	limit := maxPromised
	switch own += count; {
	case own > fewPromised:
		limit /= 2
	case own > fewestPromised:
		limit -= limit / 4
	}
	switch {
	case count == 0:
		return nil
	case own > maxPromisedEach:
		return dfs.Errorf(dfs.OverLimit, "%d chunks were allocated to the upload that no DataNode has reported yet, and no more than %d can be; store some, then ask again", own-count, maxPromisedEach)
	case s.promised+count > limit:
		return dfs.Errorf(dfs.OverLimit, "%d chunks are allocated to uploads and not stored yet; ask for fewer at once (%d are refused last), or try again", s.promised, fewestPromised)
	}
	return nil
}

// MayReserve tells whether count more chunks may be reserved for small files.
func (s *State) MayReserve(count int) bool { return !s.bounded() || s.pooled+count <= maxPooled }

// mayRegister judges a DataNode that is not known yet.
func (s *State) mayRegister(url string) error {
	if !s.bounded() {
		return nil
	}
	if s.nodes.Len() >= maxRegistered {
		return dfs.Errorf(dfs.OverLimit, "%d DataNodes are registered; no more can be before some are forgotten: dfs admin forget NODE", s.nodes.Len())
	}
	if url != "" {
		return nil
	}
	without := 0
	s.nodes.Scan(func(_ NodeNum, n *node) bool {
		if n.url == "" {
			without++
		}
		return true
	})
	if without >= maxUnaddressed {
		return dfs.Errorf(dfs.OverLimit, "%d DataNodes without an address are registered; no more can be before some are forgotten: dfs admin forget NODE", without)
	}
	return nil
}

// mayAddMember refuses a NameNode that is not known yet when the roster is full.
func (s *State) mayAddMember(id dfs.NodeID) error {
	if _, known := s.members.Get(id); !known && s.bounded() && s.members.Len() >= roster.Max {
		return dfs.Errorf(dfs.OverLimit, "%d NameNodes are or were members, and all are remembered; use the ID of one that was removed", s.members.Len())
	}
	return nil
}

// recount adds to a state from a snapshot what follows from the rest of it.
func (s *State) recount() {
	s.promised, s.pooled, s.sealed = 0, 0, 0
	s.uploads.Scan(func(_ dfs.UploadID, u *upload) bool {
		u.promised = 0 // nobody else has the record yet
		for _, a := range u.allocated {
			if c, ok := s.chunks.Get(a.id); ok && c.ReplicaCount() == 0 {
				u.promised++
			}
		}
		s.promised += u.promised
		s.sealed += len(u.sealed)
		return true
	})
	s.pools.Scan(func(_ dfs.UploadID, p *pool) bool {
		s.pooled += p.left
		return true
	})
	s.nodes.Scan(func(_ NodeNum, n *node) bool {
		n.orphans = 0
		return true
	})
	s.orphans.Scan(func(o orphan) bool {
		if n, ok := s.nodes.Get(o.node); ok {
			n.orphans++
		}
		return true
	})
}

// What the records of the large tables take in memory, in bytes, the trees around
// them and what the garbage collector has not come to included. Rather too much.
const (
	inodeWeight   = 160
	chunkWeight   = 80
	requestWeight = 400
	uploadWeight  = 512
	orphanWeight  = 48
	replicaWeight = 40
	nodeWeight    = 1024
)

// Weight estimates the memory that the state takes, in bytes, in the same time
// whatever its size.
func (s *State) Weight() int64 {
	return s.tree.NameBytes() + s.tree.RareBytes() + int64(s.sealed)*8 +
		int64(s.tree.Len())*inodeWeight +
		int64(s.chunks.Len())*chunkWeight +
		int64(s.requests.Len())*requestWeight +
		int64(s.uploads.Len()+s.pools.Len())*uploadWeight +
		int64(s.orphans.Len()+s.unissued.Len())*orphanWeight +
		int64(s.unconfirmed.Len()+s.garbage.Len())*replicaWeight +
		int64(s.nodes.Len()+s.members.Len())*nodeWeight
}

// Grows tells whether a command makes the namespace larger, and so may be refused
// where there is no memory for that.
func Grows(command Command) bool {
	switch c := command.(type) {
	case *Commit:
		return c.Terms != nil
	case *Mkdir, *BeginUpload, *AddChunks, *PutFile, *AddKey, *Adopt, *SetAttributes, *Symlink, *Copy, *TakeSnapshot, *Restore:
		return true
	}
	return false
}
