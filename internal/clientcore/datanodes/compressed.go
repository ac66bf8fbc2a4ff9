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

// getCompressed is Get for all of a compressed chunk, which travels as it is stored.
func (d *Caller) getCompressed(ctx context.Context, target protocol.Target, chunk protocol.LocatedChunk, buffer []byte, received *atomic.Int64) error {
	id := chunk.ID.Stored()
	stored, err := []byte(nil), frame.ErrAlone
	if chunk.Size <= dfs.BlockSize { // then it probably fits into a batch
		wanted := frame.Wanted{ID: id, Proof: accesstoken.Prove(target.Ticket, "")}
		stored, err = d.gets(target).Ask(ctx, ticketed[frame.Wanted]{wanted, id, target.Ticket})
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

// getStored fetches a chunk of less than limit bytes, without verifying it.
func (d *Caller) getStored(ctx context.Context, target protocol.Target, id dfs.ChunkID, limit int64, received *atomic.Int64) ([]byte, error) {
	x, err := d.peers.Begin(ctx, peer.Request{Route: protocol.GetChunk, To: target, Target: protocol.GetChunk.Path(id.String()), Timeout: d.stall})
	if err != nil {
		return nil, err
	}
	defer x.End()
	response, err := x.Send()
	if err != nil {
		d.sightings.missed(x.Context(), target.ID)
		return nil, x.Failure(err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, protocol.ReadError(response)
	}
	if response.ContentLength < 0 || response.ContentLength >= limit {
		return nil, &MismatchError{dfs.Errorf(dfs.Corrupt, "it sends %d bytes for a compressed chunk that holds %d", response.ContentLength, limit)}
	}
	stored := make([]byte, response.ContentLength)
	if _, err := io.ReadFull(x.Guard.Paced(counted{response.Body, received}, readPace), stored); err != nil {
		return nil, x.Failure(err)
	}
	return stored, nil
}
