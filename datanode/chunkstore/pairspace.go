package chunkstore

import (
	"context"
	"slices"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// This file computes how much space the disks have for pairs: two shards of one stripe, which must lie on
// different disks of this node (pairs.go). A slot is the ability to hold one shard of a stripe; a node has one
// for each suitable disk, up to dfs.MaxShardsPerNode.

// stayingVolumes returns the volumes that take chunks, or will when they have room or respond again.
// Leaving, which may be nil, is left out.
func (set *volumeSet) stayingVolumes(leaving *volume) []*volume {
	return slices.DeleteFunc(set.listed(), func(v *volume) bool {
		obstacle := v.Status().Obstacle
		return v == leaving || v.Draining() || obstacle == disk.Broken || obstacle == disk.ReadOnly
	})
}

// slotVolumes is stayingVolumes with only those that serve large chunks. The disk of the server's own
// directory is too small for that, and so is a single SSD beside hard disks. Two SSDs keep pairs by
// themselves, so they count beside hard disks too: adding a disk takes away no slot and no room.
func (set *volumeSet) slotVolumes(leaving *volume) []*volume {
	volumes := slices.DeleteFunc(set.stayingVolumes(leaving), func(v *volume) bool { return v.Status().HasMetaDir })
	var hardDisks []*volume
	ssds := make(map[uint64]bool) // by device
	for _, v := range volumes {
		if v.Kind() == disk.HDD {
			hardDisks = append(hardDisks, v)
		} else {
			ssds[v.Device()] = true
		}
	}
	if len(hardDisks) > 0 && len(ssds) < dfs.MaxShardsPerNode {
		return hardDisks
	}
	return volumes
}

// freeByDevice returns the free bytes of each disk that the volumes are on.
func freeByDevice(volumes []*volume) map[uint64]int64 {
	dirs := make(map[uint64][]*disk.Disk)
	for _, v := range volumes {
		dirs[v.Device()] = append(dirs[v.Device()], v.Disk)
	}
	free := make(map[uint64]int64)
	for device, some := range dirs {
		if space, err := disk.SpaceOf(some); err == nil { // else it has just gone out of service
			free[device] = space.Free
		}
	}
	return free
}

// checkSpaceForPairs refuses a drain that would leave only one disk for pairs, or whose shards do not fit on
// the disks that do not have their partners. The partners stay where they are, so a single empty disk can take
// all shards.
func (s *Store) checkSpaceForPairs(ctx context.Context, leaving *volume) error {
	if !s.partners.enabled.Load() || s.staysOnItsDisk(leaving) {
		return nil
	}
	oneSlot := len(freeByDevice(s.slotVolumes(leaving))) < dfs.MaxShardsPerNode // too few disks for a pair
	free := freeByDevice(s.stayingVolumes(leaving))
	var freeSpace, emptiest int64 // free bytes of all disks, and of the one with the most
	for _, bytes := range free {
		freeSpace += bytes
		emptiest = max(emptiest, bytes)
	}
	if !oneSlot && s.tally(leaving.Index).Used <= freeSpace-emptiest {
		return nil // the chunks fit even if all partners are on the emptiest disk
	}
	needed := make(map[uint64]int64) // by the device of the partners
	return s.eachPair(ctx, leaving, func(size int64, partner *volume) error {
		if oneSlot {
			return dfs.Errorf(dfs.Conflict, "this server keeps two shards of a stripe on different disks, and would have only one disk for them without %s; add a disk first, or run `dfs admin config set shards-per-server 1` and wait until the files are recoded", leaving.Dir)
		}
		device := partner.Device()
		needed[device] += size
		if elsewhere := freeSpace - free[device]; needed[device] > elsewhere {
			return dfs.Errorf(dfs.Conflict, "some shards must not move to the disk of %s, which has other shards of their stripes, and the %s that are free on the other disks are too little for them; %s",
				partner.Dir, health.Size(elsewhere), makeRoom)
		}
		return nil
	})
}

// eachPair calls visit for each chunk of a volume that has a partner, until visit fails.
func (s *Store) eachPair(ctx context.Context, v *volume, visit func(size int64, partner *volume) error) error {
	for after := dfs.ChunkID(0); ; {
		page := s.nextFiles(v, after, protocol.MaxSiblingChunks)
		if len(page) == 0 {
			return nil
		}
		after = page[len(page)-1].ID
		a, err := s.askLeader(ctx, page)
		if err != nil {
			return err
		}
		for _, chunk := range page {
			if partner := s.heldOn(a.siblings[chunk.ID].Partner); partner != nil {
				if err := visit(chunk.Size, partner); err != nil {
					return err
				}
			}
		}
	}
}

// nextFiles returns at most so many chunks of a volume that moveFile can move, above an ID.
func (s *Store) nextFiles(v *volume, after dfs.ChunkID, count int) (files []Info) {
	for chunk := range s.chunksOn(v.Index, after) {
		if isShortRecord(chunk.Entry) {
			continue
		}
		files = append(files, chunk.Info(chunk.id))
		if len(files) == count {
			break
		}
	}
	return files
}

// shardKeepingPeers is Peers that never give up a shard on which its stripe relies. Another server may
// have a copy of it, but then as one shard too many.
type shardKeepingPeers struct {
	peers Peers
	store *Store
}

// split sorts chunks into shards and replicas. Without a leader, each may be a shard.
func (p shardKeepingPeers) split(ctx context.Context, chunks []Info) (shards, replicas []Info) {
	for some := range slices.Chunk(chunks, protocol.MaxSiblingChunks) {
		a, err := p.store.askLeader(ctx, some)
		for _, chunk := range some {
			if err != nil || a.siblings[chunk.ID].Needed {
				shards = append(shards, chunk)
			} else {
				replicas = append(replicas, chunk)
			}
		}
	}
	return shards, replicas
}

func (p shardKeepingPeers) Lacking(ctx context.Context, chunks []Info) []Info {
	shards, replicas := p.split(ctx, chunks)
	return append(shards, p.peers.Lacking(ctx, replicas)...)
}

func (p shardKeepingPeers) Discard(ctx context.Context, chunks []Info) {
	_, replicas := p.split(ctx, chunks)
	p.peers.Discard(ctx, replicas)
}
