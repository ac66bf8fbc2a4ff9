package upkeep

import (
	"context"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
)

// pieceSize is how much of a copy is received at a time.
const pieceSize = 128 << 10

// fetcher copies chunks from other DataNodes to this one.
type fetcher struct {
	self    dfs.NodeID
	store   *chunkstore.Store
	peers   *peer.Client
	limit   time.Duration                   // for the next pieceSize bytes
	allowed func(bytes int64) time.Duration // see Config.Allowed
	metrics *metrics
	log     hclog.Logger
	buffers sync.Pool // of *[pieceSize]byte
	cache   bool      // see Config.CacheCopies
	avoided avoidedSources
}

func newFetcher(config Config, store *chunkstore.Store, peers *peer.Client, metrics *metrics, log hclog.Logger) *fetcher {
	return &fetcher{
		self: config.Self, store: store, peers: peers, limit: config.Patience, allowed: config.Allowed, metrics: metrics, log: log.Named("fetch"),
		cache: config.CacheCopies, buffers: sync.Pool{New: func() any { return new([pieceSize]byte) }},
	}
}

// copy gets a chunk from the first source that has it whole, and lets it be
// reported at once. A chunk that is held already is a success. It fails with
// Conflict when other content is held under the ID, and otherwise like the last
// source.
func (f *fetcher) copy(ctx context.Context, wanted protocol.Order) error {
	want := chunkstore.Info{ID: wanted.Chunk, Size: wanted.Size, CRC32C: wanted.CRC32C}
	if held, ok := f.store.Stat(wanted.Chunk); ok {
		if held != want {
			return dfs.Errorf(dfs.Conflict, "chunk %s is held already with other content (%d bytes, CRC-32C %s; %d, %s are wanted)",
				want.ID, held.Size, held.CRC32C, want.Size, want.CRC32C)
		}
		return nil
	}
	err := dfs.Errorf(dfs.Invalid, "no other DataNode is named as source of chunk %s", want.ID)
	for _, source := range f.sources(wanted) {
		if err = f.copyFrom(ctx, source, want); err == nil {
			f.store.Hurry()
			f.log.Debug("a chunk has been copied", "chunk", want.ID, "from", source.ID, "bytes", want.Size)
			return nil
		}
		if ctx.Err() != nil {
			return err
		}
		f.failed(source, want.ID, err)
	}
	return err
}

// copyFrom makes one attempt with one source. The space is taken first, so that
// a full disk costs no transfer; Commit compares the checksum.
func (f *fetcher) copyFrom(ctx context.Context, source protocol.Target, want chunkstore.Info) error {
	writer, err := f.store.Create(want.ID, want.Size)
	if err != nil {
		return err
	}
	defer writer.Abort()
	x, err := f.peers.Begin(ctx, peer.Call{Route: protocol.GetChunk, To: source, Target: protocol.GetChunk.Path(want.ID.String()), Patience: f.limit})
	if err != nil {
		return err
	}
	defer x.End()
	x.Header.Set(protocol.HeaderBackground, "1")
	err = f.receive(x, source, want, writer)
	switch {
	case err != nil && x.Stalled():
		return dfs.Errorf(dfs.Timeout, "chunk %s comes too slowly from DataNode %s: the next %d bytes took longer than %s", want.ID, source.ID, pieceSize, f.limit)
	case err != nil:
		return err
	}
	if _, err = writer.Commit(want.CRC32C); err == nil && want.Size >= dfs.LargeChunk && !f.cache {
		writer.Uncache()
	}
	return err
}

func (f *fetcher) receive(x *peer.Exchange, source protocol.Target, want chunkstore.Info, writer *chunkstore.Writer) error {
	response, err := x.Send()
	if err != nil {
		return dfs.Errorf(dfs.Unavailable, "DataNode %s cannot be reached: %w", source.ID, err)
	}
	defer response.Body.Close() // an answer that was not read wholly costs the connection, nothing else
	if err := checkSource(response, source.ID, want); err != nil {
		return err
	}
	buffer := f.buffers.Get().(*[pieceSize]byte)
	spent := time.Duration(0)
	for left := want.Size; left > 0; {
		x.Guard.Moved()
		began := time.Now()
		n, err := io.ReadFull(response.Body, buffer[:min(left, pieceSize)])
		if err != nil {
			return dfs.Errorf(dfs.Unavailable, "DataNode %s stopped sending chunk %s after %d of %d bytes: %w", source.ID, want.ID, want.Size-left+int64(n), want.Size, err)
		}
		x.Guard.Moved() // what this disk takes to write is not the source's fault
		if spent += time.Since(began); spent > f.allowed(want.Size-left+int64(n)) {
			return dfs.Errorf(dfs.Timeout, "chunk %s comes too slowly from DataNode %s: %d of %d bytes within %s", want.ID, source.ID, want.Size-left+int64(n), want.Size, spent)
		}
		if _, err := writer.Write(buffer[:n]); err != nil {
			return err
		}
		left -= int64(n)
		f.metrics.copied.Add(float64(n))
	}
	f.buffers.Put(buffer) // after a failure a disk that hangs may still use it
	return nil
}

// checkSource finds out from the head of an answer whether the body is worth
// reading.
func checkSource(response *http.Response, source dfs.NodeID, want chunkstore.Info) error {
	checksum := response.Header.Get(protocol.HeaderChecksum)
	switch {
	case response.StatusCode != http.StatusOK:
		return protocol.ReadError(response)
	case response.ContentLength != want.Size || checksum != want.CRC32C.String():
		return dfs.Errorf(dfs.Unavailable, "DataNode %s has chunk %s with other content (%d bytes, CRC-32C %.20q; %d, %s are wanted)",
			source, want.ID, response.ContentLength, checksum, want.Size, want.CRC32C)
	}
	return nil
}
