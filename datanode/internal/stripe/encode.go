package stripe

import (
	"bytes"
	"context"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
)

// Encode computes the parity chunks, and stores each on its holder. With Reserve, it stores only the parity chunks
// that this node is to hold.
func (s *Session) Encode(ctx context.Context) error {
	data := s.stripe.Data
	parity := make([][]byte, len(s.sources)-data)
	for i := range parity {
		if len(s.sources[data+i].Holders) != 1 {
			return dfs.Errorf(dfs.Invalid, "parity chunk %s needs one DataNode to store it", s.sources[data+i].ID)
		}
		parity[i] = make([]byte, s.span, s.sources[data+i].Size) // with capacity for the description
	}
	for at := int64(0); at < s.span; at += window {
		size := min(window, s.span-at)
		shards := make([][]byte, data)
		if err := s.readAll(ctx, upTo(data), at, size, shards); err != nil {
			return err
		}
		for _, whole := range parity {
			shards = append(shards, whole[at:at+size]) // the coder writes the parity here
		}
		if err := s.coder.Encode(shards); err != nil {
			return dfs.Errorf(dfs.Internal, "stripe %s cannot be encoded: %w", s.stripe.ID(), err)
		}
	}
	var storing errgroup.Group
	for i, whole := range parity {
		target := s.sources[data+i]
		if s.Reserve && !target.local() {
			continue // an upload cannot use the holder's reserved space, so that holder gets a command of its own
		}
		whole = append(whole, describe(s.stripe, data+i, s.blocksRead())...)
		storing.Go(func() error {
			if err := s.put(ctx, target.Holders[0], data+i, whole); err != nil {
				return dfs.Errorf(dfs.Unavailable, "parity chunk %s cannot be stored on %s: %w", target.ID, target.Holders[0].ID, err)
			}
			return nil
		})
	}
	return storing.Wait()
}

// put stores data, the content of the shard with the given index, on target, which may be this node.
func (s *Session) put(ctx context.Context, target protocol.Target, index int, data []byte) error {
	n := s.node
	shard := s.stripe.Shards[index]
	sum := dfs.ChecksumOf(data)
	if target.ID == n.Self {
		writer, err := s.create(index)
		if err != nil {
			return err
		}
		defer writer.Abort()
		if _, err := writer.Write(data); err != nil {
			return err
		}
		_, err = writer.Commit(sum)
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, n.Allowed(int64(len(data))))
	defer cancel()
	x, err := n.Peers.Begin(ctx, peer.Request{Route: protocol.PutChunk, To: target, Target: protocol.PutChunk.Path(shard.ID.String())})
	if err != nil {
		return err
	}
	defer x.End()
	x.SetBytes("application/octet-stream", data)
	x.Header.Set(protocol.HeaderChecksum, sum.String())
	x.Header.Set(protocol.HeaderBackground, "1")
	x.Header.Set(protocol.HeaderForwarded, "1") // so that the holder does not keep the chunk in its page cache
	if shard.Partner != 0 {
		// The holder has another shard of the stripe, and must choose another disk.
		x.Header.Set(protocol.HeaderPartner, shard.Partner.String())
	}
	response, err := x.Send()
	if err != nil {
		return x.Failure(err)
	}
	defer response.Body.Close()
	if response.StatusCode/100 != 2 {
		return protocol.ReadError(response)
	}
	const strict = false // the reply may have unknown fields
	return protocol.DecodeJSON(response.Body, protocol.PutChunk.ResponseLimit.Bytes, strict, new(protocol.ChunkReply))
}

// Audit reads all shards from their holders, proves every parity chunk, and returns the checksums of the parity
// chunks. Errors: dfs.Corrupt for parity that is wrong.
func (s *Session) Audit(ctx context.Context) (checksums []dfs.Checksum, err error) {
	data, all := s.stripe.Data, len(s.sources)
	for index := data; index < all; index++ {
		// The namespace has no checksum of the parity yet. Reading the description verifies it, and as the first
		// read also sets CRC32C to the checksum of the holder's replica.
		s.sources[index].unproved = true
		if _, err := s.description(ctx, index); err != nil {
			return nil, err
		}
		checksums = append(checksums, s.sources[index].CRC32C)
	}
	for at := int64(0); at < s.span; at += window {
		size := min(window, s.span-at)
		shards := make([][]byte, all)
		if err := s.readAll(ctx, upTo(all), at, size, shards); err != nil {
			return nil, err
		}
		for index := data; index < all; index++ {
			if err := s.prove(shards, index, size); err != nil {
				return nil, err
			}
		}
	}
	return checksums, nil
}

// prove checks one window of the parity chunk with the given index. Shards has that window, size bytes, of every
// shard. Prove does not repeat what the encoder did: it erases one data chunk, and decodes it from the other data
// chunks and this parity chunk alone. Every byte of the parity enters into the result, so only the right parity gives
// the data chunk back.
func (s *Session) prove(shards [][]byte, index int, size int64) error {
	data := s.stripe.Data
	erased := index % data // any data chunk would do; the parity chunks take them in turn
	known := make([][]byte, len(shards))
	copy(known, shards[:data]) // solve ignores known[erased]
	known[index] = shards[index]
	spare := s.buffer(len(shards), size)
	decoded, err := s.solve(known, erased, spare)
	if err != nil {
		return err
	}
	if !bytes.Equal(decoded, shards[erased]) {
		return dfs.Errorf(dfs.Corrupt, "parity chunk %s is wrong: it does not give chunk %s back", s.sources[index].ID, s.sources[erased].ID)
	}
	return nil
}
