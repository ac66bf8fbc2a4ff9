package datanodes

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/internal/auth/accesstoken"
	"github.com/dfs-go/dfs-go/internal/batch"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/byterange"
	"github.com/dfs-go/dfs-go/internal/protocol/frame"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
)

// Reads and writes of small chunks for the same DataNode share requests. A lane (batch.Lane) is the queue that
// collects them for one DataNode. An item that fails with frame.ErrAlone was not carried out, and is sent again in
// a request of its own.

// maxLanes bounds the maps that have an entry per DataNode address. It is more than a cluster has DataNodes.
const maxLanes = 1024

// batchItem is a request about one chunk, with the chunk's ID and access token.
type batchItem[Q any] struct {
	request     Q
	id          dfs.ChunkID
	accessToken protocol.AccessToken
}

// lane has the methods of batch.Lane that this package uses. It is an interface so that importers of this package
// do not compile the generic type again.
type lane[Q, A any] interface {
	Begin(ctx context.Context, item batchItem[Q]) (done <-chan struct{}, wait func() (A, error))
	Ask(ctx context.Context, item batchItem[Q]) (A, error)
}

// lanes has a lane to each DataNode for one kind of batch.
type lanes[Q, A any] struct {
	caller *Caller
	kind   *frame.Kind[Q, A]

	mu    sync.Mutex
	known map[protocol.Target]*batch.Lane[batchItem[Q], A] // guarded by mu
}

// to returns the lane to a DataNode, and makes it on first use.
func (l *lanes[Q, A]) to(target protocol.Target) lane[Q, A] {
	node := protocol.Target{ID: target.ID, URL: target.URL} // without the access token, which differs for each chunk
	l.mu.Lock()
	defer l.mu.Unlock()
	if known := l.known[node]; known != nil {
		return known
	}
	if l.known == nil || len(l.known) >= maxLanes { // addresses come and go
		l.known = make(map[protocol.Target]*batch.Lane[batchItem[Q], A])
	}
	made := batch.NewLane(l.caller.crew, func(ctx context.Context, items []batchItem[Q]) []frame.Result[A] {
		results, err := l.send(ctx, node, items)
		if err == nil {
			return results
		}
		if ctx.Err() != nil { // closing the Client ends its batches, but its transfers go on in requests of their own
			err = frame.ErrAlone
		}
		return frame.Failed[A](len(items), err)
	})
	l.known[node] = made
	return made
}

// send sends the items as one batch. It returns nil, nil if the DataNode does not accept the batch. The lane then
// fails each item with frame.ErrAlone.
func (l *lanes[Q, A]) send(ctx context.Context, to protocol.Target, items []batchItem[Q]) ([]frame.Result[A], error) {
	// The request names its first chunk, and is signed with that chunk's access token. Each item also has its own Proof.
	to.Ticket = items[0].accessToken
	exchange, err := l.caller.peers.Begin(ctx, peer.Request{
		Route: l.kind.Route, To: to, Target: l.kind.Route.Path(items[0].id.String()), Timeout: l.caller.stall,
	})
	if err != nil {
		return nil, err
	}
	defer exchange.End()
	requests := make([]Q, len(items))
	for i := range items {
		requests[i] = items[i].request
	}
	body := l.kind.Encode(requests)
	exchange.SetBodies(func() io.ReadCloser { return &memoryBody{guard: exchange.Guard, data: body} }, int64(len(body)))
	exchange.Header.Set("Content-Type", frame.ContentType)
	response, err := exchange.Send()
	if err != nil {
		l.caller.sightings.report(exchange.Context(), to.ID)
		return nil, exchange.Failure(err)
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusTooManyRequests { // a request per item would add to the overload
		return nil, rejectionOf(response)
	}
	if response.StatusCode != http.StatusOK || response.Header.Get("Content-Type") != frame.ContentType {
		return nil, nil
	}
	results, err := l.kind.ReadResults(exchange.Guard.Paced(response.Body, readPace), response.ContentLength, len(items))
	if err != nil {
		return nil, exchange.Failure(err)
	}
	return results, nil
}

// PutEach sends a chunk of at most frame.MaxChunk bytes to all targets at the same time. It returns one error per
// target: nil if the target holds the chunk, and ErrSlow for a straggler. The data is not touched once PutEach has
// returned.
func (d *Caller) PutEach(ctx context.Context, c Chunk, targets []protocol.Target) []error {
	began := time.Now()
	limit := d.Slow.limit(len(c.Data))
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	chunk := frame.Chunk{CRC32C: c.Sum, Data: bytes.Clone(c.Data)} // a batch may read it after PutEach returns
	digest := ""
	if HasAccessTokens(targets) {
		digest = accesstoken.Digest(c.Data)
	}
	puts := make([]batchedPut, len(targets))
	for i, target := range targets {
		chunk.Wanted = frame.Wanted{ID: c.ID, Proof: accesstoken.Prove(target.Ticket, digest)}
		puts[i].done, puts[i].wait = d.puts(target).Begin(ctx, batchItem[frame.Chunk]{chunk, c.ID, target.Ticket})
	}
	errs := make([]error, len(targets))
	// Usually all puts succeed quickly. Only otherwise is a race needed, which takes a goroutine for each.
	if !allStored(ctx, c, puts, limit/stragglerFactor) {
		errs = d.race(race{
			targets: targets, needed: c.Needed, began: began, grace: limit, cancel: cancel,
			put: func(i int) error {
				err := puts[i].result(c)
				if errors.Is(err, frame.ErrAlone) {
					_, err = d.put(ctx, c, targets[i:i+1], putOptions{})
				}
				return err
			},
		})
	}
	if len(targets) > 0 && cmp.Or(errs...) == nil {
		d.Slow.observe(len(c.Data), time.Since(began))
	}
	return errs
}

// batchedPut is a chunk in the batch for one DataNode.
type batchedPut struct {
	done <-chan struct{} // closed when wait has its result; nil if the chunk could not be queued
	wait func() (protocol.ChunkInfo, error)
}

// result waits for the put, and checks that the DataNode has confirmed c. It may be called again.
func (p batchedPut) result(c Chunk) error {
	held, err := p.wait()
	if err == nil && held != (protocol.ChunkInfo{ID: c.ID, Size: int64(len(c.Data)), CRC32C: c.Sum}) {
		return dfs.Errorf(dfs.Internal, "it confirmed another chunk than was sent")
	}
	return err
}

// allStored tells whether all puts succeed within a time.
func allStored(ctx context.Context, c Chunk, puts []batchedPut, within time.Duration) bool {
	late := time.NewTimer(within)
	defer late.Stop()
	for _, p := range puts {
		if p.done == nil {
			return false
		}
		select {
		case <-p.done:
		case <-late.C:
			return false
		case <-ctx.Done():
			return false
		}
		if p.result(c) != nil {
			return false
		}
	}
	return true
}

// getSmall fetches a whole chunk of at most frame.MaxChunk bytes in a batch, verifies it, and copies the piece p
// into buffer. It may fail with frame.ErrAlone.
func (d *Caller) getSmall(ctx context.Context, target protocol.Target, p byterange.Range, buffer []byte) error {
	wanted := frame.Wanted{ID: p.ID, Proof: accesstoken.Prove(target.Ticket, "")}
	data, err := d.gets(target).Ask(ctx, batchItem[frame.Wanted]{wanted, p.ID, target.Ticket})
	if err != nil {
		return err
	}
	if sum := dfs.ChecksumOf(data); int64(len(data)) != p.Size || sum != p.CRC32C {
		return &MismatchError{dfs.Errorf(dfs.Corrupt, "its replica has %d bytes with the checksum %s, not %d with %s", len(data), sum, p.Size, p.CRC32C)}
	}
	copy(buffer, data[p.From:])
	return nil
}

// HasAccessTokens tells whether any of the targets has an access token, as they do in a secured cluster.
func HasAccessTokens(targets []protocol.Target) bool {
	return slices.ContainsFunc(targets, func(t protocol.Target) bool { return t.Ticket != "" })
}
