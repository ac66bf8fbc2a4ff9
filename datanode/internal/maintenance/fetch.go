package maintenance

import (
	"context"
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
const pieceSize = peer.PieceSize

// fetcher copies chunks from other DataNodes to this one.
type fetcher struct {
	self    dfs.NodeID
	store   *chunkstore.Store
	peers   *peer.Client
	timeout time.Duration                   // how long a source may take to send the next pieceSize bytes
	allowed func(bytes int64) time.Duration // see Config.Allowed
	metrics *metrics
	log     hclog.Logger
	buffers sync.Pool // of *[pieceSize]byte
	cache   bool      // see Config.CacheCopies
	avoided avoidedSources
}

func newFetcher(config Config, store *chunkstore.Store, peers *peer.Client, metrics *metrics, log hclog.Logger) *fetcher {
	return &fetcher{
		self: config.Self, store: store, peers: peers, timeout: config.Timeout, allowed: config.Allowed,
		metrics: metrics, log: log.Named("fetch"),
		cache: config.CacheCopies, buffers: sync.Pool{New: func() any { return new([pieceSize]byte) }},
	}
}

// copy fetches a chunk from the first source that has it intact. It succeeds at once if this node holds the chunk
// already, and fails with Conflict if this node holds other content under the ID. If all sources fail, it returns
// the error of the last source.
func (f *fetcher) copy(ctx context.Context, cmd protocol.Command) error {
	want := infoOf(cmd)
	if held, ok := f.store.Stat(want.ID); ok {
		if held != want {
			return dfs.Errorf(dfs.Conflict, "chunk %s is held already with other content (%d bytes, CRC-32C %s; %d, %s are wanted)",
				want.ID, held.Size, held.CRC32C, want.Size, want.CRC32C)
		}
		return nil
	}
	err := dfs.Errorf(dfs.Invalid, "no other DataNode is named as source of chunk %s", want.ID)
	for _, source := range f.sources(cmd) {
		if err = f.copyFrom(ctx, source, want); err == nil {
			f.store.Hurry() // report the new replica in an early heartbeat
			f.log.Debug("a chunk has been copied", "chunk", want.ID, "from", source.ID, "bytes", want.Size)
			return nil
		}
		if ctx.Err() != nil {
			return err
		}
		f.failed(source, want.ID, err) // a source that does not respond is tried last for a while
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
	if err := f.receive(ctx, source, want, writer); err != nil {
		return err
	}
	if _, err := writer.Commit(want.CRC32C); err != nil {
		return err
	}
	if want.Size >= dfs.LargeChunk && !f.cache {
		writer.Uncache() // no reader has asked for the chunk
	}
	return nil
}

func (f *fetcher) remote() peer.ChunkClient {
	return peer.ChunkClient{Peers: f.peers, Timeout: f.timeout, Allowed: f.allowed}
}

// receive downloads a chunk from a source into writer.
func (f *fetcher) receive(ctx context.Context, source protocol.Target, want chunkstore.Info, writer *chunkstore.Writer) error {
	download, err := f.remote().Get(ctx, source, want.ID, nil)
	if err != nil {
		return err
	}
	defer download.Close()
	if err := checkSource(download.Response, source.ID, want); err != nil {
		return err
	}
	buffer := f.buffers.Get().(*[pieceSize]byte)
	for left := want.Size; left > 0; left -= pieceSize {
		data := buffer[:min(left, pieceSize)]
		if err := download.Fill(data); err != nil {
			return err
		}
		if _, err := writer.Write(data); err != nil {
			return err
		}
		f.metrics.copied.Add(float64(len(data)))
	}
	// The buffer is reused only after a success: after a failed write, a disk that hangs may still read from it.
	f.buffers.Put(buffer)
	return nil
}

// checkSource finds out from the head of a response whether the body is worth
// reading.
func checkSource(response *http.Response, source dfs.NodeID, want chunkstore.Info) error {
	checksum := response.Header.Get(protocol.HeaderChecksum)
	if response.ContentLength != want.Size || checksum != want.CRC32C.String() {
		return dfs.Errorf(dfs.Unavailable, "DataNode %s has chunk %s with other content (%d bytes, CRC-32C %.20q; %d, %s are wanted)",
			source, want.ID, response.ContentLength, checksum, want.Size, want.CRC32C)
	}
	return nil
}
