package peer

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// PieceSize is how many bytes must arrive within ChunkClient.Timeout.
const PieceSize = 128 << 10

// ChunkClient reads chunks as background traffic.
type ChunkClient struct {
	Peers   *Client
	Timeout time.Duration                   // for each PieceSize bytes
	Allowed func(bytes int64) time.Duration // the longest total wait for so many bytes
}

// ChunkDownload is a successful response whose body has yet to be read.
type ChunkDownload struct {
	Response *http.Response

	client   ChunkClient
	exchange *Exchange
	id       dfs.ChunkID
	from     dfs.NodeID
	received int64
	waited   time.Duration // spent waiting for the DataNode; the time between two calls of Fill does not count
}

// RangeHeader returns the header that asks for stored bytes of a chunk, and for its block checksums.
func RangeHeader(offset int64, length int) http.Header {
	header := make(http.Header)
	header.Set("Range", fmt.Sprintf("bytes=%d-%d", offset, offset+int64(length)-1))
	header.Set(protocol.HeaderWantBlocks, protocol.WantBlocks)
	header.Set(protocol.HeaderStored, "1")
	return header
}

// Get requests a chunk. The caller closes the download.
func (c ChunkClient) Get(ctx context.Context, from protocol.Target, id dfs.ChunkID, header http.Header) (*ChunkDownload, error) {
	path := protocol.GetChunk.Path(id.String())
	x, err := c.Peers.Begin(ctx, Request{Route: protocol.GetChunk, To: from, Target: path, Timeout: c.Timeout})
	if err != nil {
		return nil, err
	}
	maps.Copy(x.Header, header)
	x.Header.Set(protocol.HeaderBackground, "1")
	d := &ChunkDownload{client: c, exchange: x, id: id, from: from.ID}
	d.Response, err = x.Send()
	if err != nil {
		defer x.End()
		return nil, d.failure("cannot be reached", err)
	}
	if status := d.Response.StatusCode; status != http.StatusOK && status != http.StatusPartialContent {
		defer d.Close()
		return nil, protocol.ReadError(d.Response)
	}
	return d, nil
}

// Fill reads the next len(data) bytes. Errors: Timeout, Unavailable.
func (d *ChunkDownload) Fill(data []byte) error {
	for piece := range slices.Chunk(data, PieceSize) {
		d.exchange.Guard.Moved() // restart the stall timeout: the time since the last Fill was the caller's
		began := time.Now()
		n, err := io.ReadFull(d.Response.Body, piece)
		d.received += int64(n)
		if err != nil {
			return d.failure(fmt.Sprintf("stopped sending chunk %s after %d bytes", d.id, d.received), err)
		}
		d.exchange.Guard.Moved()
		d.waited += time.Since(began)
		if d.waited > d.client.Allowed(d.received) {
			return dfs.Errorf(dfs.Timeout, "chunk %s comes too slowly from DataNode %s: %d bytes within %s", d.id, d.from, d.received, d.waited)
		}
	}
	return nil
}

// failure returns a Timeout error if the download has stalled. Otherwise it returns an Unavailable error, in which
// the phrase what describes how the DataNode failed.
func (d *ChunkDownload) failure(what string, err error) error {
	if d.exchange.Stalled() {
		return dfs.Errorf(dfs.Timeout, "chunk %s comes too slowly from DataNode %s: the next %d bytes took longer than %s", d.id, d.from, PieceSize, d.client.Timeout)
	}
	return dfs.Errorf(dfs.Unavailable, "DataNode %s %s: %w", d.from, what, d.exchange.Failure(err))
}

// Close ends the download.
func (d *ChunkDownload) Close() {
	_ = d.Response.Body.Close() // a body that was not read to its end costs the connection, nothing else
	d.exchange.End()
}
