package stripe

import (
	"bytes"
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
)

// Encode computes the parity chunks, and stores each on its holder.
func (s *Session) Encode(ctx context.Context) error {
	data := s.stripe.Data
	parity := make([][]byte, len(s.sources)-data)
	for i := range parity {
		if len(s.sources[data+i].Holders) != 1 {
			return dfs.Errorf(dfs.Invalid, "parity chunk %s needs one DataNode to store it", s.sources[data+i].ID)
		}
		parity[i] = make([]byte, s.span, s.sources[data+i].Size)
	}
	for at := int64(0); at < s.span; at += window {
		size, shards := min(window, s.span-at), make([][]byte, data)
		if err := s.readAll(ctx, upTo(data), at, size, shards); err != nil {
			return err
		}
		for _, whole := range parity {
			shards = append(shards, whole[at:at+size])
		}
		if err := s.coder.Encode(shards); err != nil {
			return dfs.Errorf(dfs.Internal, "stripe %s cannot be encoded: %w", s.stripe.ID(), err)
		}
	}
	var storing errgroup.Group
	for i, whole := range parity {
		target := s.sources[data+i]
		if s.Reserve && !target.local() {
			continue // only a command may use a node's reserved space, so that holder gets its own command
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

// put stores data as the shard with an index on target, which may be this node.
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
	x.Header.Set(protocol.HeaderForwarded, "1") // no reader wants it in the page cache
	if shard.Partner != 0 {                     // the holder has another shard of the stripe, and must choose another disk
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
	return protocol.DecodeJSON(response.Body, protocol.PutChunk.ResponseLimit.Bytes, false, new(protocol.ChunkReply))
}

// Audit reads all shards from their holders, proves every parity chunk, and returns their checksums.
// It does not repeat what the encoder did: it decodes a data chunk from the other data chunks and that
// parity alone. Every byte of the parity enters into the result, so only the right parity gives the
// chunk back. Errors: dfs.Corrupt for parity that is wrong.
func (s *Session) Audit(ctx context.Context) (checksums []dfs.Checksum, err error) {
	data, all := s.stripe.Data, len(s.sources)
	for index := data; index < all; index++ {
		s.sources[index].unproved = true // the namespace has no checksum of the parity yet
		if _, err := s.description(ctx, index); err != nil {
			return nil, err
		}
		checksums = append(checksums, s.sources[index].CRC32C)
	}
	for at := int64(0); at < s.span; at += window {
		size, shards := min(window, s.span-at), make([][]byte, all)
		if err := s.readAll(ctx, upTo(all), at, size, shards); err != nil {
			return nil, err
		}
		for index := data; index < all; index++ {
			// Each parity chunk must give back one data chunk, and the parity chunks take the data chunks in turn.
			// Known has the data chunks and only this parity chunk; solve discards the erased one.
			erased, known := index%data, slices.Concat(shards[:data], make([][]byte, all-data))
			known[index] = shards[index]
			decoded, err := s.solve(known, erased, s.buffer(all, size)) // buffer number all is the spare one
			if err != nil {
				return nil, err
			}
			if !bytes.Equal(decoded, shards[erased]) {
				return nil, dfs.Errorf(dfs.Corrupt, "parity chunk %s is wrong: it does not give chunk %s back", s.sources[index].ID, s.sources[erased].ID)
			}
		}
	}
	return checksums, nil
}
