package datanodes

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"sync"

	"github.com/dfs-go/dfs-go/client/internal/piece"
	"github.com/dfs-go/dfs-go/internal/auth/ticket"
	"github.com/dfs-go/dfs-go/internal/batch"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/frame"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
)

// maxLanes is more than a cluster has DataNodes.
const maxLanes = 1024

// ticketed is an item for a DataNode, with the chunk that it is about and the ticket for that.
type ticketed[Q any] struct {
	item   Q
	id     dfs.ChunkID
	ticket protocol.Ticket
}

// lane is what is used of a batch.Lane. It is an interface for the same reason as leader.Batched.
type lane[Q, A any] interface {
	Submit(ctx context.Context, question ticketed[Q]) (wait func() (A, error))
	Ask(ctx context.Context, question ticketed[Q]) (A, error)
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
		lane = batch.NewLane(l.nodes.crew, func(ctx context.Context, items []ticketed[Q]) []frame.Outcome[A] {
			outcomes, err := l.send(ctx, node, items)
			switch {
			case err == nil:
				return outcomes
			case ctx.Err() != nil: // the Client is being closed, which ends no transfer
				err = frame.ErrAlone
			}
			return frame.Failed[A](len(items), err)
		})
		l.known[node] = lane
	}
	return lane
}

// send makes one request. It returns nothing at all when the DataNode takes no batch.
func (l *lanes[Q, A]) send(ctx context.Context, to protocol.Target, items []ticketed[Q]) ([]frame.Outcome[A], error) {
	to.Ticket = items[0].ticket
	x, err := l.nodes.peers.Begin(ctx, peer.Call{Route: l.kind.Route, To: to, Target: l.kind.Route.Path(items[0].id.String()), Patience: l.nodes.stall})
	if err != nil {
		return nil, err
	}
	defer x.End()
	questions := make([]Q, len(items))
	for i := range items {
		questions[i] = items[i].item
	}
	body := l.kind.Encode(questions)
	x.SetBodies(func() io.ReadCloser { return &moving{x.Guard, body} }, int64(len(body)))
	x.Header.Set("Content-Type", frame.ContentType)
	response, err := x.Send()
	if err != nil {
		l.nodes.sightings.missed(x.Context(), to.ID)
		return nil, x.Failure(err)
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusTooManyRequests { // to ask for each alone would make it worse
		return nil, refusalOf(response)
	}
	if response.StatusCode != http.StatusOK || response.Header.Get("Content-Type") != frame.ContentType {
		return nil, nil
	}
	outcomes, err := l.kind.ReadOutcomes(x.Guard.Paced(response.Body, readPace), response.ContentLength, len(items))
	if err != nil {
		return nil, x.Failure(err)
	}
	return outcomes, nil
}

// PutEach sends a chunk of at most frame.MaxChunk bytes to all targets at the same time, and
// says of each why it does not hold it. The data is not touched once PutEach has returned.
func (d *Caller) PutEach(ctx context.Context, id dfs.ChunkID, targets []protocol.Target, data []byte, sum dfs.Checksum) []error {
	chunk := frame.Chunk{CRC32C: sum, Data: bytes.Clone(data)} // a batch goes on when ctx ends
	digest := ""
	if HasTickets(targets) {
		digest = ticket.Digest(data)
	}
	waits := make([]func() (protocol.ChunkInfo, error), len(targets))
	for i, target := range targets {
		chunk.Wanted = frame.Wanted{ID: id, Proof: ticket.Prove(target.Ticket, digest)}
		waits[i] = d.puts(target).Submit(ctx, ticketed[frame.Chunk]{chunk, id, target.Ticket})
	}
	errs := make([]error, len(targets))
	var alone sync.WaitGroup
	for i, wait := range waits {
		switch held, err := wait(); {
		case errors.Is(err, frame.ErrAlone):
			alone.Go(func() { _, errs[i] = d.Put(ctx, id, targets[i:i+1], data, sum) })
		case err != nil:
			errs[i] = err
		case held != protocol.ChunkInfo{ID: id, Size: int64(len(data)), CRC32C: sum}:
			errs[i] = dfs.Errorf(dfs.Internal, "it confirmed another chunk than was sent")
		}
	}
	alone.Wait()
	return errs
}

// getSmall is Get for a chunk of at most frame.MaxChunk bytes. It may fail with frame.ErrAlone.
func (d *Caller) getSmall(ctx context.Context, target protocol.Target, p piece.Piece, buffer []byte) error {
	wanted := frame.Wanted{ID: p.ID, Proof: ticket.Prove(target.Ticket, "")}
	data, err := d.gets(target).Ask(ctx, ticketed[frame.Wanted]{wanted, p.ID, target.Ticket})
	if err != nil {
		return err
	}
	if sum := dfs.ChecksumOf(data); len(data) != len(buffer) || sum != p.CRC32C {
		return &MismatchError{dfs.Errorf(dfs.Corrupt, "its replica has %d bytes with the checksum %s, not %d with %s", len(data), sum, p.Size, p.CRC32C)}
	}
	copy(buffer, data)
	return nil
}

// HasTickets tells whether the targets are those of a secured cluster.
func HasTickets(targets []protocol.Target) bool {
	return slices.ContainsFunc(targets, func(t protocol.Target) bool { return t.Ticket != "" })
}
