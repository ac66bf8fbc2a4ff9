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
	err := r.await(ctx, func() (err error) {
		r.chunk, err = s.store.OpenChunk(id)
		return err
	})
	if err != nil {
		r.Close()
		return nil, err
	}
	return r, nil
}

// localReplica is a GET without a socket. Its reader may wait long for its own client, so the replica
// holds a slot, and counts as client load, only during each step: the opening, or one read.
//
// A step that may wait for the disk runs in a goroutine. If the reader leaves it behind, the step
// keeps its slot, its buffer and the file until the disk responds.
type localReplica struct {
	s        *server
	steps    sync.WaitGroup // steps that still run
	readWell bool           // the last read has succeeded

	// A running step owns these.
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
	err := r.read(ctx, p, func(data []byte) error {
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
	err := r.read(ctx, p, func(data []byte) error { return watchedChunk{r.s, r.chunk}.read(data, offset) })
	if err == nil {
		r.delivered(p)
	}
	return err
}

func (r *localReplica) delivered(p []byte) {
	r.readWell = true
	r.s.metrics.sent.Add(float64(len(p)))
}

// read fills p by a step. A step that may be left behind gets a buffer of its own.
func (r *localReplica) read(ctx context.Context, p []byte, fill func([]byte) error) error {
	r.readWell = false
	if r.chunk.InMemory() {
		end, err := r.begin(ctx)
		if err != nil {
			return err
		}
		defer end()
		return fill(p)
	}
	buffer := localBuffers.Get().(*[byterange.ReplicaStep]byte)
	data := buffer[:len(p)]
	if err := r.await(ctx, func() error { return fill(data) }); err != nil {
		return err // the step may still have the buffer
	}
	copy(p, data)
	localBuffers.Put(buffer)
	return nil
}

// await runs a step that may wait for the disk. It leaves the step behind when ctx ends, or after readTimeout.
func (r *localReplica) await(ctx context.Context, step func() error) error {
	end, err := r.begin(ctx)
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

// begin takes a slot for a step. Unless it fails, the caller must call end.
func (r *localReplica) begin(ctx context.Context) (end func(), _ error) {
	s := r.s
	if err := s.reads.wait(ctx, localAddress); err != nil {
		return nil, err
	}
	if !s.gate.enter() {
		s.reads.slots.Give(localAddress)
		return nil, s.shuttingDown()
	}
	began := time.Now()
	return func() {
		took := time.Since(began)
		r.took += took
		s.maintenance.ServedClient(took) // background work yields to busy clients
		s.reads.slots.Give(localAddress)
		s.gate.leave()
	}, nil
}

// Close implements byterange.LocalReplica. To close a file may wait for its disk, too.
func (r *localReplica) Close() {
	s := r.s
	entered := s.gate.enter()
	go func() { // DataNode.Close waits for it, unless that has begun
		if entered {
			defer s.gate.leave()
		}
		r.steps.Wait()
		if r.chunk == nil {
			return // the reader asks again by HTTP, and that request is counted
		}
		status := http.StatusOK
		if r.err != nil {
			status = protocol.StatusOf(dfs.CodeOf(r.err))
		}
		s.metrics.responded(protocol.GetChunk.Pattern, status, r.took)
		if r.readWell { // only now: a disk that fails in the middle of each chunk must not seem well
			s.store.ReadEnded(r.chunk, nil)
		}
		_ = r.chunk.Close() // only read from
	}()
}
