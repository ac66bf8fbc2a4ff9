package leader

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/storage"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/plan"
)

const (
	maxSources = 3                     // DataNodes that are named for one range
	stockPoll  = 20 * time.Millisecond // between looks whether chunks were reserved
	stockWait  = 5 * time.Second
)

// assembler makes new chunks of ranges of old ones. No byte passes through the leader.
type assembler struct {
	*group
	stock   *Stock
	flights *Flights
	repair  *Repair
}

// assemble stores the concatenated bytes of ranges as a new chunk, with an ID from a pool (see doc.go). A range
// without a chunk stands for zeros. One DataNode builds the chunk, and the other targets fetch it from there. Unless
// the caller commits the chunk to a file, it becomes garbage when its pool expires.
func (a *assembler) assemble(ranges []dfs.Extent, replication int, compress bool) (pool dfs.UploadID, stored fsm.StoredChunk, err error) {
	for _, r := range ranges {
		stored.Size += int64(r.Length)
	}
	request := plan.PlaceRequest{Chunks: 1, ChunkSize: stored.Size, Replication: replication}
	a.Read(func(s *fsm.State) {
		if s.Solitary() { // a cluster of one server
			request.Replication = 1
		}
	})
	plan, err := a.flights.Place(request, true) // true: reserve space as for an upload that is storing
	if err != nil {
		return 0, stored, err
	}
	targets := plan[0]
	if pool, stored.ID, err = a.reserve(targets, stored.Size); err != nil {
		return 0, stored, err
	}
	at := addresses(a.nodes())
	info, err := a.dataNodes.Assemble(a.ctx, at[targets[0]], protocol.AssembleRequest{ID: stored.ID, Size: stored.Size, Ranges: a.locate(ranges, targets[0], at), Compress: compress})
	if err != nil {
		return 0, stored, dfs.Errorf(dfs.Unavailable, "DataNode %s could not assemble a chunk: %w", at[targets[0]].ID, err)
	}
	if info.Size < stored.Size && compress { // it was compressed
		if err := a.recordContent(pool, at[targets[0]], info, stored.Size); err != nil {
			return 0, stored, err
		}
		stored.Size = info.Size
	}
	whole := protocol.LocatedChunk{ID: stored.ID, Size: stored.Size, CRC32C: info.CRC32C, Locations: at.of(targets[:1]), Extent: &protocol.Extent{Length: stored.Size}}
	failures := make([]error, len(targets))
	var copies sync.WaitGroup
	for i := 1; i < len(targets); i++ {
		copies.Go(func() {
			_, failures[i] = a.dataNodes.Assemble(a.ctx, at[targets[i]], protocol.AssembleRequest{ID: stored.ID, Size: stored.Size, Ranges: []protocol.LocatedChunk{whole}})
		})
	}
	copies.Wait()
	stored.Checksum = info.CRC32C
	for i, num := range targets {
		if failures[i] == nil {
			stored.Nodes = append(stored.Nodes, num)
		}
	}
	if len(stored.Nodes) < len(targets) { // no client waits, so fail rather than lose redundancy
		return 0, stored, dfs.Errorf(dfs.Unavailable, "a new chunk reached only %d of %d DataNodes: %w", len(stored.Nodes), len(targets), cmp.Or(failures...))
	}
	if len(targets) < replication {
		a.repair.Unsettle()
	}
	return pool, stored, nil
}

// recordContent has a DataNode decompress a new chunk, and tells the state what readers get of it.
func (a *assembler) recordContent(pool dfs.UploadID, holder protocol.Target, info protocol.ChunkInfo, length int64) error {
	reply, err := a.dataNodes.Examine(a.ctx, holder, protocol.ContentRequest{IDs: []dfs.ChunkID{info.ID.Decompressed()}})
	if err != nil {
		return err
	}
	found := reply.Chunks[0]
	if found.Error != nil || found.Stored != info || int64(found.Content.Length) != length {
		return dfs.Errorf(dfs.Corrupt, "chunk %s on DataNode %s does not decompress to its %d bytes", info.ID, holder.ID, length)
	}
	examined := storage.Examined{Upload: pool, ID: info.ID, Size: info.Size, Checksum: info.CRC32C, Content: found.Content}
	_, err = a.Propose(a.ctx, &fsm.RecordContents{Chunks: []storage.Examined{examined}}, fsm.RequestInfo{})
	return err
}

// reserve takes a chunk ID from the stock, and waits up to stockWait if the stock is empty.
func (a *assembler) reserve(targets []fsm.NodeNum, size int64) (pool dfs.UploadID, id dfs.ChunkID, err error) {
	for began := time.Now(); time.Since(began) < stockWait && a.ctx.Err() == nil; a.rest(stockPoll) {
		var ok bool
		if a.Read(func(s *fsm.State) { pool, id, ok = a.stock.Take(s, targets, size) }); ok {
			return pool, id, nil
		}
	}
	return 0, 0, dfs.Errorf(dfs.Unavailable, "no chunk ID could be reserved")
}

// locate says where the ranges are to be read: on the assembling DataNode itself, if it can be.
func (a *assembler) locate(ranges []dfs.Extent, self fsm.NodeNum, at addressBook) (located []protocol.LocatedChunk) {
	a.Read(func(s *fsm.State) {
		rank := func(num fsm.NodeNum) int {
			if num == self {
				return -1 // before any liveness
			}
			node, _ := s.NodeByNum(num)
			return int(node.Liveness)
		}
		offset := int64(0)
		for _, r := range ranges {
			if r.Chunk != 0 { // 0 stands for zeros, which need no source
				c, _ := s.Chunk(r.Chunk) // the DataNode refuses one that is gone
				slices.SortStableFunc(c.Replicas, func(a, b fsm.NodeNum) int { return rank(a) - rank(b) })
				if decoders := s.ParityHolders(r.Chunk); len(decoders) > 0 { // they reconstruct it when its one replica fails
					c.Replicas = slices.DeleteFunc(append(c.Replicas, decoders...), func(num fsm.NodeNum) bool { return rank(num) == int(fsm.Down) })
				}
				id, size, sum := c.ToRead()
				located = append(located, protocol.LocatedChunk{
					ID: cmp.Or(id, r.Chunk), Size: size, CRC32C: sum, Locations: at.of(c.Replicas[:min(len(c.Replicas), maxSources)]),
					Extent: &protocol.Extent{Offset: offset, Length: int64(r.Length), Skip: int64(r.Skip)},
				})
			}
			offset += int64(r.Length)
		}
	})
	return located
}
