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

// stayingVolumes returns the volumes that take chunks now, or will once they have space or respond again. It
// excludes the volume leaving, which may be nil.
func (set *volumeSet) stayingVolumes(leaving *volume) []*volume {
	return slices.DeleteFunc(set.listed(), func(v *volume) bool {
		obstacle := v.Status().Obstacle
		unusable := obstacle == disk.Broken || obstacle == disk.ReadOnly
		return v == leaving || v.Draining() || unusable
	})
}

// slotVolumes returns those of stayingVolumes that count for slots. Two kinds of disk are too small for large
// chunks, and do not count: the disk of the server's own directory, and a single SSD beside hard disks. Two SSDs
// do count, because they can hold pairs by themselves: otherwise adding a hard disk would take their slots away.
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
	for device, onDevice := range dirs {
		if space, err := disk.SpaceOf(onDevice); err == nil { // else it has just gone out of service
			free[device] = space.Free
		}
	}
	return free
}

// checkSpaceForPairs refuses to drain a volume that has shards of pairs if only one disk for pairs would remain. It
// also refuses if those shards do not fit, given that none may move to the disk of its partner.
func (s *Store) checkSpaceForPairs(ctx context.Context, leaving *volume) error {
	if !s.partners.enabled.Load() || s.staysOnItsDisk(leaving) {
		return nil
	}
	oneSlot := len(freeByDevice(s.slotVolumes(leaving))) < dfs.MaxShardsPerNode // too few disks for a pair
	free := freeByDevice(s.stayingVolumes(leaving))
	var totalFree, largestFree int64
	for _, bytes := range free {
		totalFree += bytes
		largestFree = max(largestFree, bytes)
	}
	if !oneSlot && s.tally(leaving.Index).Used <= totalFree-largestFree {
		return nil // the chunks fit even if all partners are on the disk with the most free space
	}
	needed := make(map[uint64]int64) // for each device, the bytes of the shards that must not move to it
	return s.eachPair(ctx, leaving, func(size int64, partner *volume) error {
		if oneSlot { // checked here, because a volume without pairs may be drained all the same
			return dfs.Errorf(dfs.Conflict, "this server keeps two shards of a stripe on different disks, and would have only one disk for them without %s; add a disk first, or run `dfs admin config set shards-per-server 1` and wait until the files are recoded", leaving.Dir)
		}
		device := partner.Device()
		needed[device] += size
		elsewhere := totalFree - free[device]
		if needed[device] > elsewhere {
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
		stripes, err := s.askLeader(ctx, page)
		if err != nil {
			return err
		}
		for _, chunk := range page {
			if partner := s.heldOn(stripes.siblings[chunk.ID].Partner); partner != nil {
				if err := visit(chunk.Size, partner); err != nil {
					return err
				}
			}
		}
	}
}

// nextFiles returns up to count chunks of a volume with an ID above after. It skips short records, which moveFile
// cannot move.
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

// shardKeepingPeers wraps Peers so that a drain never deletes a shard that its stripe needs on this node. A copy on
// another server is no substitute, because that server would hold one shard too many of the stripe.
type shardKeepingPeers struct {
	peers Peers
	store *Store
}

// split separates the shards that must stay from the other chunks. If the leader does not respond, all the chunks
// that it was asked about count as such shards.
func (p shardKeepingPeers) split(ctx context.Context, chunks []Info) (shards, replicas []Info) {
	for batch := range slices.Chunk(chunks, protocol.MaxSiblingChunks) {
		stripes, err := p.store.askLeader(ctx, batch)
		for _, chunk := range batch {
			if err != nil || stripes.siblings[chunk.ID].Needed {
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
