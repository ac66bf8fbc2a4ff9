package datanodes

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"sync/atomic"

	"github.com/dfs-go/dfs-go/internal/auth/accesstoken"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/compressed"
	"github.com/dfs-go/dfs-go/internal/protocol/frame"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
)

// getCompressed is GetCounted for all of a compressed chunk. It fetches the compressed bytes, and decompresses
// them into buffer. The size and the checksum in chunk are those of the decompressed content.
func (d *Caller) getCompressed(ctx context.Context, target protocol.Target, chunk protocol.LocatedChunk, buffer []byte, received *atomic.Int64) error {
	id := chunk.ID.Stored()
	var stored []byte
	err := frame.ErrAlone            // stays so unless a batch is tried
	if chunk.Size <= dfs.BlockSize { // then it probably fits into a batch
		wanted := frame.Wanted{ID: id, Proof: accesstoken.Prove(target.Ticket, "")}
		stored, err = d.gets(target).Ask(ctx, batchItem[frame.Wanted]{wanted, id, target.Ticket})
	}
	if errors.Is(err, frame.ErrAlone) {
		stored, err = d.getStored(ctx, target, id, chunk.Size, received)
	}
	if err != nil {
		return err
	}
	frames, err := compressed.NewReader(bytes.NewReader(stored), int64(len(stored)))
	switch {
	case err == nil && frames.Checksum != chunk.CRC32C:
		err = dfs.Errorf(dfs.Corrupt, "its replica has the checksum %s, not %s", frames.Checksum, chunk.CRC32C)
	case err == nil:
		err = frames.Fill(buffer)
	}
	if err != nil {
		return &MismatchError{err}
	}
	return nil
}

// getStored fetches the compressed bytes of a chunk by a request of its own, without verifying them. They must be
// fewer than contentSize, the size of the decompressed content.
func (d *Caller) getStored(ctx context.Context, target protocol.Target, id dfs.ChunkID, contentSize int64, received *atomic.Int64) ([]byte, error) {
	exchange, err := d.peers.Begin(ctx, peer.Request{
		Route: protocol.GetChunk, To: target, Target: protocol.GetChunk.Path(id.String()), Timeout: d.stall,
	})
	if err != nil {
		return nil, err
	}
	defer exchange.End()
	response, err := exchange.Send()
	if err != nil {
		d.sightings.report(exchange.Context(), target.ID)
		return nil, exchange.Failure(err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, protocol.ReadError(response)
	}
	if response.ContentLength < 0 || response.ContentLength >= contentSize {
		return nil, &MismatchError{dfs.Errorf(dfs.Corrupt, "it sends %d bytes for a compressed chunk that holds %d", response.ContentLength, contentSize)}
	}
	stored := make([]byte, response.ContentLength)
	body := exchange.Guard.Paced(countingReader{response.Body, received}, readPace)
	if _, err := io.ReadFull(body, stored); err != nil {
		return nil, exchange.Failure(err)
	}
	return stored, nil
}
