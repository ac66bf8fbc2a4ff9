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

// maxLanes is more than a cluster has DataNodes.
const maxLanes = 1024

// ticketed is an item for a DataNode, with the chunk that it is about and the access token for that.
type ticketed[Q any] struct {
	item        Q
	id          dfs.ChunkID
	accessToken protocol.AccessToken
}

// lane is what is used of a batch.Lane. It is an interface for the same reason as leader.Batched.
type lane[Q, A any] interface {
	Begin(ctx context.Context, request ticketed[Q]) (done <-chan struct{}, wait func() (A, error))
	Ask(ctx context.Context, request ticketed[Q]) (A, error)
}

// lanes has a lane to each DataNode for one kind of batch.
type lanes[Q, A any] struct {
	nodes *Caller
	kind  *frame.Kind[Q, A]

	mu    sync.Mutex
	known map[protocol.Target]*batch.Lane[ticketed[Q], A] // guarded by mu
}

func (l *lanes[Q, A]) to(target protocol.Target) lane[Q, A] {
	node := protocol.Target{ID: target.ID, URL: target.URL}
	l.mu.Lock()
	defer l.mu.Unlock()
	lane := l.known[node]
	if lane == nil {
		if l.known == nil || len(l.known) >= maxLanes { // addresses come and go
			l.known = make(map[protocol.Target]*batch.Lane[ticketed[Q], A])
		}
		lane = batch.NewLane(l.nodes.crew, func(ctx context.Context, items []ticketed[Q]) []frame.Result[A] {
			results, err := l.send(ctx, node, items)
			switch {
			case err == nil:
				return results
			case ctx.Err() != nil: // the Client is being closed, which ends no transfer
				err = frame.ErrAlone
			}
			return frame.Failed[A](len(items), err)
		})
		l.known[node] = lane
	}
	return lane
}

// send sends the items as one batch. It returns nil, nil if the DataNode does not accept the batch. The lane then
// fails each item with frame.ErrAlone.
func (l *lanes[Q, A]) send(ctx context.Context, to protocol.Target, items []ticketed[Q]) ([]frame.Result[A], error) {
	to.Ticket = items[0].accessToken
	x, err := l.nodes.peers.Begin(ctx, peer.Request{Route: l.kind.Route, To: to, Target: l.kind.Route.Path(items[0].id.String()), Timeout: l.nodes.stall})
	if err != nil {
		return nil, err
	}
	defer x.End()
	requests := make([]Q, len(items))
	for i := range items {
		requests[i] = items[i].item
	}
	body := l.kind.Encode(requests)
	x.SetBodies(func() io.ReadCloser { return &moving{guard: x.Guard, data: body} }, int64(len(body)))
	x.Header.Set("Content-Type", frame.ContentType)
	response, err := x.Send()
	if err != nil {
		l.nodes.sightings.missed(x.Context(), to.ID)
		return nil, x.Failure(err)
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusTooManyRequests { // a request per item would add to the overload
		return nil, rejectionOf(response)
	}
	if response.StatusCode != http.StatusOK || response.Header.Get("Content-Type") != frame.ContentType {
		return nil, nil
	}
	results, err := l.kind.ReadResults(x.Guard.Paced(response.Body, readPace), response.ContentLength, len(items))
	if err != nil {
		return nil, x.Failure(err)
	}
	return results, nil
}

// PutEach sends a chunk of at most frame.MaxChunk bytes to all targets at the same time. It returns one error per
// target: nil if the target holds the chunk, and ErrSlow for a straggler. The data is not touched once PutEach has
// returned.
func (d *Caller) PutEach(ctx context.Context, c Chunk, targets []protocol.Target) []error {
	began, limit := time.Now(), d.Slow.limit(len(c.Data))
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	chunk := frame.Chunk{CRC32C: c.Sum, Data: bytes.Clone(c.Data)} // a batch goes on when ctx ends
	digest := ""
	if HasAccessTokens(targets) {
		digest = accesstoken.Digest(c.Data)
	}
	puts := make([]batchedPut, len(targets))
	for i, target := range targets {
		chunk.Wanted = frame.Wanted{ID: c.ID, Proof: accesstoken.Prove(target.Ticket, digest)}
		puts[i].done, puts[i].wait = d.puts(target).Begin(ctx, ticketed[frame.Chunk]{chunk, c.ID, target.Ticket})
	}
	errs := make([]error, len(targets))
	if !allStored(ctx, c, puts, limit/stragglerFactor) { // the fast path, without goroutines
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
	done <-chan struct{}
	wait func() (protocol.ChunkInfo, error)
}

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

// getSmall is Get for a chunk of at most frame.MaxChunk bytes. It may fail with frame.ErrAlone.
func (d *Caller) getSmall(ctx context.Context, target protocol.Target, p byterange.Range, buffer []byte) error {
	wanted := frame.Wanted{ID: p.ID, Proof: accesstoken.Prove(target.Ticket, "")}
	data, err := d.gets(target).Ask(ctx, ticketed[frame.Wanted]{wanted, p.ID, target.Ticket})
	if err != nil {
		return err
	}
	if sum := dfs.ChecksumOf(data); int64(len(data)) != p.Size || sum != p.CRC32C {
		return &MismatchError{dfs.Errorf(dfs.Corrupt, "its replica has %d bytes with the checksum %s, not %d with %s", len(data), sum, p.Size, p.CRC32C)}
	}
	copy(buffer, data[p.From:])
	return nil
}

// HasAccessTokens tells whether the targets are those of a secured cluster.
func HasAccessTokens(targets []protocol.Target) bool {
	return slices.ContainsFunc(targets, func(t protocol.Target) bool { return t.Ticket != "" })
}
