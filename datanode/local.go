package datanode

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/datanode/enrolment"
	"github.com/dfs-go/dfs-go/internal/auth/accesstoken"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/byterange"
)

// This file lets a gateway in the same process read replicas directly, without HTTP. Start at OpenReplica.

// localAddress stands for all readers in this process, which share the slots like one caller.
const localAddress = enrolment.InProcess

var errNotCached = errors.New("the bytes are not in the page cache")

var localBuffers = sync.Pool{New: func() any { return new([byterange.ReplicaStep]byte) }}

// OpenReplica is the byterange.LocalOpener of this DataNode, for a gateway in its process. It may be called after
// Open. It requires the same access token as a GET, and also fails while the NameNodes refuse the DataNode.
func (d *DataNode) OpenReplica(ctx context.Context, id dfs.ChunkID, proof string) (byterange.LocalReplica, error) {
	s := d.server
	if err := s.standing.refused(); err != nil {
		return nil, err
	}
	if err := s.enrolment.AdmitItem(proof, accesstoken.Read, id, nil); err != nil {
		return nil, err
	}
	r := &localReplica{s: s}
	err := r.runDiskStep(ctx, func() (err error) {
		r.chunk, err = s.store.OpenChunk(id)
		return err
	})
	if err != nil {
		r.Close()
		return nil, err
	}
	return r, nil
}

// localReplica is an open chunk that a gateway reads, like a GET without a socket. The work is done in steps: the
// opening is one step, and so is each read. The gateway may wait long for its own client between two steps, so the
// replica holds a slot, and counts as client load, only during a step.
//
// A step that may wait for the disk runs in a goroutine, so that the gateway can abandon it. An abandoned step
// keeps its slot, its buffer and the file until the disk responds.
type localReplica struct {
	s          *server
	steps      sync.WaitGroup // steps that still run
	lastReadOK bool           // the last read has succeeded

	// A running step owns these fields. Close reads them only after all steps have ended.
	chunk *chunkstore.Chunk // nil unless it was opened
	took  time.Duration     // of all steps
	err   error             // of the last step
}

// Blocks implements byterange.LocalReplica.
func (r *localReplica) Blocks() []dfs.Checksum { return r.chunk.Blocks() }

// WillRead implements byterange.LocalReplica.
func (r *localReplica) WillRead(offset, length int64) { r.chunk.WillSend(offset, length) }

// ReadCached implements byterange.LocalReplica.
func (r *localReplica) ReadCached(ctx context.Context, p []byte, offset int64) error {
	var cached bool
	err := r.readStep(ctx, p, func(data []byte) error {
		cached = r.chunk.ReadCached(data, offset)
		return nil // a miss is no failure of the request
	})
	if err != nil {
		return err
	}
	if !cached {
		return errNotCached
	}
	r.delivered(p)
	return nil
}

// Read implements byterange.LocalReplica.
func (r *localReplica) Read(ctx context.Context, p []byte, offset int64) error {
	err := r.readStep(ctx, p, func(data []byte) error { return watchedChunk{r.s, r.chunk}.read(data, offset) })
	if err == nil {
		r.delivered(p)
	}
	return err
}

// delivered records a successful read into p.
func (r *localReplica) delivered(p []byte) {
	r.lastReadOK = true
	r.s.metrics.sent.Add(float64(len(p)))
}

// readStep runs fill as one step, to fill p. Unless the chunk is in memory, fill gets a separate buffer, so that an
// abandoned step cannot write into p later.
func (r *localReplica) readStep(ctx context.Context, p []byte, fill func([]byte) error) error {
	r.lastReadOK = false
	if r.chunk.InMemory() {
		end, err := r.beginStep(ctx)
		if err != nil {
			return err
		}
		defer end()
		return fill(p)
	}
	buffer := localBuffers.Get().(*[byterange.ReplicaStep]byte)
	data := buffer[:len(p)]
	if err := r.runDiskStep(ctx, func() error { return fill(data) }); err != nil {
		return err // the buffer does not go back to the pool: an abandoned step may still use it
	}
	copy(p, data)
	localBuffers.Put(buffer)
	return nil
}

// runDiskStep runs a step that may wait for the disk. It abandons the step when ctx ends, or after readTimeout.
func (r *localReplica) runDiskStep(ctx context.Context, step func() error) error {
	end, err := r.beginStep(ctx)
	if err != nil {
		return err
	}
	done := make(chan error, 1)
	r.steps.Go(func() {
		r.err = step()
		end()
		done <- r.err
	})
	timeout := time.NewTimer(readTimeout)
	defer timeout.Stop()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-timeout.C:
		return dfs.Errorf(dfs.Unavailable, "a disk of DataNode %s does not respond; read another replica", r.s.id)
	}
}

// beginStep takes a read slot, and counts the step as a running request. Unless it fails, the caller must call end.
func (r *localReplica) beginStep(ctx context.Context) (end func(), _ error) {
	s := r.s
	if err := s.reads.wait(ctx, localAddress); err != nil {
		return nil, err
	}
	if !s.gate.enter() {
		s.reads.permits.Give(localAddress)
		return nil, s.shuttingDown()
	}
	began := time.Now()
	return func() {
		took := time.Since(began)
		r.took += took
		s.maintenance.ServedClient(took) // background work yields to busy clients
		s.reads.permits.Give(localAddress)
		s.gate.leave()
	}, nil
}

// Close implements byterange.LocalReplica. It records the metrics and closes the file in the background, because
// abandoned steps and the closing itself may wait for the disk.
func (r *localReplica) Close() {
	s := r.s
	entered := s.gate.enter() // makes DataNode.Close wait for the goroutine; false if shutdown has begun already
	go func() {
		if entered {
			defer s.gate.leave()
		}
		r.steps.Wait()
		if r.chunk == nil {
			return // the opening failed; the gateway retries over HTTP, and the metrics count that request
		}
		status := http.StatusOK
		if r.err != nil {
			status = protocol.StatusOf(dfs.CodeOf(r.err))
		}
		s.metrics.responded(protocol.GetChunk.Pattern, status, r.took)
		// Report success to the store only here, and not after each read. Otherwise a disk that fails in the
		// middle of every chunk would seem healthy.
		if r.lastReadOK {
			s.store.ReadEnded(r.chunk, nil)
		}
		_ = r.chunk.Close() // only read from
	}()
}
