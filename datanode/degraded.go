package datanode

import (
	"context"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dfs-go/dfs-go/datanode/internal/stripe"
	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/auth/accesstoken"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// A degraded read serves a chunk that this node does not hold. A node that holds a parity shard of the chunk's
// stripe reconstructs the chunk from other shards. The layout of a stripe lists its shards and their holders.
//
// The node asks the leader for the layout, and shows the reader's voucher: a MAC in the reader's access token, by
// which the leader checks that a NameNode has allowed this node to reconstruct this chunk.

const (
	decodesAtATime = 16
	// decodeTimeout applies to a request to the holder of another shard. It is short because the reader is
	// waiting, and other shards may serve instead.
	decodeTimeout = 3 * time.Second
	layoutLife    = 2 * time.Second // how long a layout is cached
	maxLayouts    = 1024            // in the cache
)

// layouts asks the leader for the stripes of chunks that readers want.
type layouts struct {
	self   dfs.NodeID
	caller caller

	hasStripes atomic.Bool // the cluster has erasure-coded chunks; set from each heartbeat's response

	mu    sync.Mutex
	known map[dfs.ChunkID]*protocol.Stripe // guarded by mu
	since time.Time                        // when known was last emptied; guarded by mu
}

// find returns the stripe of a chunk, from the cache or from the leader. The whole cache is emptied when it is old
// or full. It fails with NotFound unless this node holds parity of the stripe.
func (l *layouts) find(ctx context.Context, id dfs.ChunkID, voucher string) (*protocol.Stripe, error) {
	l.mu.Lock()
	if time.Since(l.since) > layoutLife || len(l.known) >= maxLayouts {
		l.known, l.since = make(map[dfs.ChunkID]*protocol.Stripe), time.Now()
	}
	found := l.known[id]
	l.mu.Unlock()
	if found != nil {
		return found, nil
	}
	ctx, cancel := context.WithTimeout(ctx, minTimeout)
	defer cancel()
	found = new(protocol.Stripe)
	request := protocol.StripeRequest{ID: l.self, Chunk: id, Voucher: voucher}
	if err := l.caller.Do(ctx, protocol.FindStripe, leader.Request{Body: request, Out: found}); err != nil {
		if code := dfs.CodeOf(err); code == dfs.NotFound || code == dfs.Unauthenticated {
			return nil, err
		}
		return nil, dfs.Errorf(dfs.Unavailable, "chunk %s is not on this DataNode, and no NameNode tells how to reconstruct it%w", id, dfs.Private(err, ""))
	}
	if at := stripe.Index(found, id); at < 0 || at >= found.Data { // the data shards come first
		return nil, dfs.Errorf(dfs.Unavailable, "the leader has named a stripe without chunk %s", id)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.known[id] = found
	return found, nil
}

// replicaOnlyVoucher is the voucher of an access token that allows reading a replica, but no reconstruction.
const replicaOnlyVoucher = "0"

// mayDecode tells whether to try to reconstruct a chunk that is not held. Whether the reader's voucher, or the lack
// of one, really allows that is for the leader to decide.
func (s *server) mayDecode(r *http.Request) bool {
	wantsStoredReplica := r.Header.Get(protocol.HeaderStored) != ""
	if !s.layouts.hasStripes.Load() || wantsStoredReplica {
		return false
	}
	return accesstoken.Voucher(r.Header) != replicaOnlyVoucher
}

// getDecoded serves getChunk for a data chunk of a stripe of which this node holds parity. It has slots of its
// own, because it waits for read slots on other nodes.
func (s *server) getDecoded(w http.ResponseWriter, r *http.Request, id dfs.ChunkID) error {
	control := http.NewResponseController(w)
	place, err := s.decodes.take(w, r, func() {
		_ = control.SetWriteDeadline(time.Now()) // fails only when the connection is closed
	})
	if err != nil {
		return err
	}
	defer place.release()
	layout, err := s.layouts.find(r.Context(), id.Stored(), accesstoken.Voucher(r.Header))
	if err != nil {
		return err
	}
	session, err := s.decoder.Open(layout)
	if err != nil {
		return err
	}
	defer session.Close()
	account := s.budget.Open(admission.Address(r.RemoteAddr))
	defer account.Close()
	if err := account.Take(r.Context(), session.Memory()); err != nil {
		return err
	}
	index := stripe.Index(layout, id.Stored())
	shard := layout.Shards[index].ChunkInfo
	if id.IsDecompressed() {
		s.metrics.degradedReads.Inc()
		source := &shardReader{ctx: r.Context(), session: session, index: index, size: shard.Size}
		return s.sendDecompressed(w, r, place, source, shard)
	}
	blocks, err := session.Blocks(r.Context()) // the block checksums of each data shard
	if err != nil {
		return err
	}
	part, ok := wantedPart(w, r, shard) // sends the refusal itself
	if !ok {
		return nil
	}
	pace, started := paceOf(s.limits.BodyTimeout), time.Now()
	for at, end := part.start, part.start+part.length; at < end; {
		place.markWorking() // working, so other requests may not cut this one off
		data, err := session.Read(r.Context(), index, at, end)
		if err != nil {
			return err
		}
		if at == part.start { // the header waits for the first data, so that an error can still be sent
			s.metrics.degradedReads.Inc()
			writeHead(w, r, part, shard.Size, blocks[index])
			if r.Method == http.MethodHead {
				return nil
			}
		}
		place.markIdle() // waiting for the client, so this request may be cut off
		if err := control.SetWriteDeadline(pace.deadline(started, at-part.start)); err != nil {
			return dfs.Errorf(dfs.Internal, "no deadline can be set: %w", err)
		}
		n, err := w.Write(data)
		s.metrics.sent.Add(float64(n))
		at += int64(n)
		if err != nil {
			return sendError(id, at, err)
		}
	}
	return nil
}

// shardReader reads a data chunk of a stripe, and keeps the blocks that it has decoded last.
type shardReader struct {
	ctx     context.Context
	session *stripe.Session
	index   int // of the chunk in its stripe
	size    int64

	decoded      []byte // the bytes that were decoded last
	decodedStart int64  // their offset in the chunk
}

// ReadAt implements io.ReaderAt.
func (r *shardReader) ReadAt(p []byte, offset int64) (n int, err error) {
	for n < len(p) {
		at := offset + int64(n)
		if at >= r.size {
			return n, io.EOF
		}
		if at < r.decodedStart || at >= r.decodedStart+int64(len(r.decoded)) {
			// Decode up to the next block boundary after the end of p.
			nextBlock := (offset+int64(len(p)))/dfs.BlockSize + 1
			end := min(r.size, nextBlock*dfs.BlockSize)
			r.decodedStart = at
			if r.decoded, err = r.session.Read(r.ctx, r.index, at, end); err != nil {
				return n, err
			}
		}
		n += copy(p[n:], r.decoded[at-r.decodedStart:])
	}
	return n, nil
}
