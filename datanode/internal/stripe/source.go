package stripe

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
)

// Node is a DataNode as far as stripes need it.
type Node struct {
	Self    dfs.NodeID
	Store   *chunkstore.Store
	Peers   *peer.Client
	Timeout time.Duration                   // how long to wait for the next block from a holder
	Allowed func(bytes int64) time.Duration // how long a transfer of so many bytes may take in total
	Count   func(bytes int)                 // is called with the size of each local or remote read, for metrics
}

func (n *Node) remote() peer.ChunkClient {
	return peer.ChunkClient{Peers: n.Peers, Timeout: n.Timeout, Allowed: n.Allowed}
}

// source reads one shard from Holders[0]. A holder that fails is removed from Holders.
type source struct {
	protocol.Shard
	node     *Node
	unproved bool           // set by Audit: CRC32C is unknown, so the next read takes it from the holder
	blocks   []dfs.Checksum // the checksums of its blocks; nil until it was read
	failure  error          // of the last holder that was given up
}

// newSource returns a source for a shard. If this node is among the holders, it is tried first.
func newSource(node *Node, shard protocol.Shard) *source {
	s := &source{Shard: shard, node: node, failure: dfs.Errorf(dfs.Unavailable, "chunk %s has no live replica", shard.ID)}
	s.Holders = slices.Clone(shard.Holders)
	if at := slices.IndexFunc(s.Holders, func(t protocol.Target) bool { return t.ID == node.Self }); at > 0 {
		s.Holders[0], s.Holders[at] = s.Holders[at], s.Holders[0]
	}
	return s
}

func (s *source) local() bool { return len(s.Holders) > 0 && s.Holders[0].ID == s.node.Self }

// read fills buffer with verified bytes of the shard from the offset at on, and with zeros beyond the shard's end.
// The offset and the buffer's length are whole blocks. Holders that fail are dropped.
func (s *source) read(ctx context.Context, at int64, buffer []byte) error {
	data := buffer[:max(0, min(int64(len(buffer)), s.Size-at))]
	clear(buffer[len(data):])
	if len(data) == 0 {
		return nil
	}
	for len(s.Holders) > 0 && ctx.Err() == nil {
		err := s.readFirstHolder(ctx, at, data)
		if err == nil {
			s.node.Count(len(data))
			return nil
		}
		s.failure = dfs.Errorf(dfs.Unavailable, "chunk %s cannot be read from %s: %w", s.ID, s.Holders[0].ID, err)
		s.Holders = s.Holders[1:]
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return s.failure
}

// readFirstHolder fills data from Holders[0], and verifies it. If the data is bad, it tells the holder.
func (s *source) readFirstHolder(ctx context.Context, at int64, data []byte) error {
	read := s.fetch
	if s.local() {
		read = s.load
	}
	blocks, err := read(ctx, at, data)
	if err != nil {
		return err
	}
	if err := s.accept(blocks, at, data); err != nil {
		s.suspect(ctx)
		return err
	}
	return nil
}

// accept verifies data by the block checksums that came with it. Block checksums that it has not seen before must
// combine into the checksum of the shard, and are then remembered.
func (s *source) accept(blocks []dfs.Checksum, at int64, data []byte) error {
	if !slices.Equal(blocks, s.blocks) {
		sum := combined(blocks, s.Size)
		if s.unproved {
			s.CRC32C = sum
			s.unproved = false
		}
		if sum != s.CRC32C {
			return dfs.Errorf(dfs.Corrupt, "its replica has the checksum %s, not %s", sum, s.CRC32C)
		}
		s.blocks = blocks
	}
	return checkBlocks(s.blocks, at, data)
}

// load fills data from this node's store, and returns all block checksums of the replica.
func (s *source) load(_ context.Context, at int64, data []byte) ([]dfs.Checksum, error) {
	store := s.node.Store
	chunk, err := store.OpenChunk(s.ID)
	if err != nil {
		return nil, err
	}
	defer chunk.Close() // only read from
	if chunk.Size != s.Size {
		return nil, dfs.Errorf(dfs.Corrupt, "its replica has %d bytes, not %d", chunk.Size, s.Size)
	}
	// Reading and ReadEnded let the store notice a disk that hangs or fails.
	timeout := s.node.Allowed(int64(len(data)))
	done := store.Reading(chunk, timeout)
	_, err = chunk.ReadAt(data, at)
	done()
	store.ReadEnded(chunk, err)
	return chunk.Blocks(), err
}

// fetch fills data from the first holder, over the network, and returns all block checksums of its replica.
func (s *source) fetch(ctx context.Context, at int64, data []byte) ([]dfs.Checksum, error) {
	download, err := s.node.remote().Get(ctx, s.Holders[0], s.ID, peer.RangeHeader(at, len(data)))
	if err != nil {
		return nil, err
	}
	defer download.Close()
	response := download.Response
	part := fmt.Sprintf("%d-%d", at, at+int64(len(data))-1)
	want := fmt.Sprintf("bytes %s/%d", part, s.Size)
	got := response.Header.Get("Content-Range")
	if response.StatusCode != http.StatusPartialContent || got != want {
		return nil, dfs.Errorf(dfs.Corrupt, "it responded %d with the range %.60q, which was not requested", response.StatusCode, got)
	}
	if err := download.Fill(data); err != nil {
		return nil, err
	}
	return protocol.ParseBlocks(response.Header.Get(protocol.HeaderBlocks), s.Size)
}

// suspect asks the first holder to verify its replica. The holder believes only what it finds itself. Errors are
// ignored: if the request is lost, the holder's scrubber will find the damage.
func (s *source) suspect(ctx context.Context) {
	if s.local() {
		_ = s.node.Store.Verify(s.ID) // damage is quarantined and logged
		return
	}
	request := peer.Request{Route: protocol.VerifyChunk, To: s.Holders[0], Target: protocol.VerifyChunk.Path(s.ID.String()), Timeout: s.node.Timeout}
	_ = s.node.Peers.Ask(ctx, request, nil, nil)
}
