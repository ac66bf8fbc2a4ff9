package offsite

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iolock"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

const (
	packBytes   = 32 << 20
	packBlobs   = 1 << 16 // at most, which bounds a checkpoint
	packsAtOnce = 2       // uploads under way, while the next pack is filled

	// checkpointEvery is the least time between checkpoints. Within that limit, one follows each pack.
	checkpointEvery = 2 * time.Second
	// finalCheckpointTimeout is how long a run that failed or was interrupted tries to write a checkpoint.
	finalCheckpointTimeout = 5 * time.Second
)

// send stores the extents that the archive lacks.
func (r *run) send(ctx context.Context) error {
	p := &packer{run: r}
	// The context packing ends when an upload fails. The context reading also ends when the workers are done, so
	// addFile, which starts uploads, gets packing.
	var packing context.Context
	p.uploads, packing = errgroup.WithContext(ctx)
	p.uploads.SetLimit(packsAtOnce)
	workers, reading := NewWorkers(packing)
	walkErr := r.eachFile(reading, func(e *archive.Entry) error {
		if !r.needsSending(e) {
			return nil
		}
		addFile := func(file File, extents []Extent) error { return p.addFile(packing, e, file, extents) }
		return workers.Go(e.Size, func() error { return r.open(reading, e, addFile) })
	})
	err := workers.Wait(walkErr)
	if err == nil {
		p.flush(packing)
	}
	uploadErr := p.uploads.Wait()
	err = cmp.Or(uploadErr, err) // a failed upload cancels the workers, so its error comes first
	if err == nil {
		return p.checkpoint(ctx)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finalCheckpointTimeout)
	defer cancel()
	_ = p.checkpoint(ctx) // without it, the next run only sends more
	return err
}

// needsSending tells whether the archive may lack some bytes of a file's chunks, their unused parts included.
func (r *run) needsSending(e *archive.Entry) bool {
	if e.Type != archive.File {
		return false
	}
	extents, known := r.index.extentsOf(e)
	return !known || !r.index.covers(extents) || len(r.index.gaps(extents)) > 0
}

// packer fills packs from several goroutines, and stores them.
type packer struct {
	*run
	uploads *errgroup.Group

	filling iolock.Mutex  // guards what follows; held while a full pack waits for an upload slot
	pack    *archive.Pack // the pack that is being filled, or nil
	claims  []int32       // the numbers of its blobs in the index

	checkpointing  iolock.Mutex   // guards what follows
	pending        []archive.Blob // stored, and in no checkpoint yet
	lastCheckpoint time.Time      // when the last checkpoint was written
}

// readAheadDepth returns how many pieces of a file are read ahead: as many chunks as fit into maxWeight, which is
// the most of the workers' memory budget that one file gets, but at most 16.
func readAheadDepth(e *archive.Entry) int {
	return int(min(maxWeight/max(e.ChunkSize, 1), 16))
}

// addFile stores the extents of a file that the archive lacks, and then the unused parts of its chunks.
func (p *packer) addFile(ctx context.Context, e *archive.Entry, file File, extents []Extent) error {
	anyReusedID := false
	read := func(x Extent) (extentResult, error) { return p.read(file, x) }
	for piece, err := range archive.Ahead(readAheadDepth(e), extents, read) {
		switch {
		case err != nil:
			return dfs.Errorf(dfs.CodeOf(err), "%.200q cannot be read: %w", e.Label(), err)
		case piece.stored != nil: // an old blob has these bytes
			err = p.record(ctx, []int32{piece.claim}, []archive.Blob{*piece.stored})
		case piece.claim != 0: // otherwise it is stored already, or another goroutine sends it
			err = p.add(ctx, piece.claim, piece.frame)
		}
		if err != nil {
			return err
		}
		if piece.reusedID {
			anyReusedID = true
		}
	}
	if anyReusedID {
		p.Warn(fmt.Sprintf("%.200q has chunk IDs that other data had before a rollback of the cluster; it is sent again, and points of releases before 0.8.0 may have wrong bytes for it", e.Label()))
	}
	return p.addUnused(ctx, e, file, extents)
}

// extentResult is what packer.read has made of an extent.
type extentResult struct {
	claim    int32         // the number of the claimed blob; 0 if there is nothing to do
	stored   *archive.Blob // an unverified blob that has turned out to hold the extent, or nil
	frame    archive.Frame // the compressed extent, if stored is nil
	reusedID bool          // an unverified blob has the ID of the extent's chunk, but other bytes
}

// read claims an extent (see index) and reads it, unless it is stored or claimed already. If an unverified blob
// has the same bytes, that blob is reused. Otherwise the bytes are compressed for a new pack.
func (p *packer) read(file File, x Extent) (extentResult, error) {
	claim := p.index.claim(x)
	if claim == 0 {
		return extentResult{}, nil
	}
	blob, hasUnverified := p.index.unverifiedBlob(x)
	if hasUnverified {
		same, err := blob.Holds(io.NewSectionReader(file, x.At, int64(x.Size)))
		if err != nil || same {
			return extentResult{claim: claim, stored: &blob}, err
		}
	}
	frame, err := archive.Compress(x.Chunk, int64(x.From), io.NewSectionReader(file, x.At, int64(x.Size)), int(x.Size))
	return extentResult{claim: claim, frame: frame, reusedID: hasUnverified}, err
}

// add appends a frame to the current pack, and begins to store the pack when it is full.
func (p *packer) add(ctx context.Context, claim int32, frame archive.Frame) error {
	p.filling.Lock()
	defer p.filling.Unlock()
	size := cmp.Or(p.packBytes, packBytes) // tests set the option
	if p.pack == nil {
		pack, err := p.archive.NewPack(size + size/6) // with space for the chunk that overfills it
		if err != nil {
			return err
		}
		p.pack = pack
	}
	p.claims = append(p.claims, claim)
	if err := p.pack.Add(frame); err != nil {
		return err
	}
	if p.pack.Size() >= int64(size) || p.pack.Len() >= packBlobs {
		p.flush(ctx)
	}
	return context.Cause(ctx)
}

// flush begins to store the current pack, if there is one. The caller holds filling, or all workers have ended.
func (p *packer) flush(ctx context.Context) {
	pack, claims := p.pack, p.claims
	p.pack, p.claims = nil, nil
	if pack == nil {
		return
	}
	p.uploads.Go(func() error {
		blobs, err := p.archive.PutPack(ctx, pack)
		if err != nil {
			return err
		}
		p.Progress.Bytes.Add(blobs[0].PackSize)
		return p.record(ctx, claims, blobs)
	})
}

// record notes in the index where claimed blobs are stored, and adds the blobs to the next checkpoint. It writes
// that checkpoint if it is due.
func (p *packer) record(ctx context.Context, claims []int32, blobs []archive.Blob) error {
	p.index.recordStored(claims, blobs)
	p.checkpointing.Lock()
	p.pending = append(p.pending, blobs...)
	interval := cmp.Or(p.checkpointEvery, checkpointEvery) // tests set the option
	due := time.Since(p.lastCheckpoint) >= interval || len(p.pending) >= packBlobs
	p.checkpointing.Unlock()
	if due {
		return p.checkpoint(ctx)
	}
	return nil
}

// checkpoint writes a checkpoint with the pending blobs, if there are any.
func (p *packer) checkpoint(ctx context.Context) error {
	p.checkpointing.Lock()
	defer p.checkpointing.Unlock()
	if len(p.pending) == 0 {
		return nil
	}
	checkpoint := &archive.Checkpoint{Cluster: p.point.Cluster, Blobs: p.pending}
	if err := p.archive.PutCheckpoint(ctx, p.point.Previous, checkpoint); err != nil {
		return err
	}
	p.pending = nil
	p.lastCheckpoint = time.Now()
	return nil
}
