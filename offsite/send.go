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
	packsAtOnce = 2       // on their way, while the next is filled

	// checkpointEvery is the least time between checkpoints. Apart from that, one follows each pack.
	checkpointEvery = 2 * time.Second
	// lastCheckpoint is how long a run that failed or was interrupted tries to write a checkpoint.
	lastCheckpoint = 5 * time.Second
)

// send stores the extents that the archive lacks.
func (r *run) send(ctx context.Context) error {
	p := &packer{run: r}
	var packing context.Context
	p.uploads, packing = errgroup.WithContext(ctx)
	p.uploads.SetLimit(packsAtOnce)
	workers, reading := NewWorkers(packing)
	err := workers.Wait(r.eachFile(reading, func(e *archive.Entry) error {
		// Skip a symbolic link, and a file whose chunks the archive has in full, their unused parts included.
		if extents, known := r.index.extentsOf(e); e.Type != archive.File || known && r.index.covers(extents) && len(r.index.gaps(extents)) == 0 {
			return nil
		}
		return workers.Go(e.Size, func() error {
			return r.open(reading, e, func(file File, extents []Extent) error { return p.addFile(packing, e, file, extents) })
		})
	}))
	if err == nil {
		p.flush(packing)
	}
	if err = cmp.Or(p.uploads.Wait(), err); err == nil {
		return p.checkpoint(ctx)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastCheckpoint)
	defer cancel()
	_ = p.checkpoint(ctx) // without it, the next run only sends more
	return err
}

// packer fills packs from several goroutines, and stores them.
type packer struct {
	*run
	uploads *errgroup.Group

	filling iolock.Mutex // guards what follows; held while a full pack waits for an upload slot
	pack    *archive.Pack
	claims  []int32 // of its blobs

	noting   iolock.Mutex   // guards what follows
	unnoted  []archive.Blob // stored, and in no checkpoint yet
	recorded time.Time      // when the last checkpoint was written
}

// depthFor returns how many pieces of a file are read ahead: as many chunks as fit into the largest part of the
// workers' memory budget that one file gets (heaviest), and at most 16.
func depthFor(e *archive.Entry) int {
	return int(min(heaviest/max(e.ChunkSize, 1), 16))
}

// addFile stores the extents of a file that the archive lacks, and then the unused parts of its chunks.
func (p *packer) addFile(ctx context.Context, e *archive.Entry, file File, extents []Extent) error {
	reused := false
	for piece, err := range archive.Ahead(depthFor(e), extents, func(x Extent) (readRange, error) { return p.read(file, x) }) {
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
		reused = reused || piece.reusedID
	}
	if reused {
		p.Warn(fmt.Sprintf("%.200q has chunk IDs that other data had before a rollback of the cluster; it is sent again, and points of releases before 0.8.0 may have wrong bytes for it", e.Label()))
	}
	return p.addUnused(ctx, e, file, extents)
}

// readRange is an extent that was read.
type readRange struct {
	claim    int32         // 0 when there is nothing to do
	stored   *archive.Blob // an unverified blob that has turned out to hold it
	frame    archive.Frame // otherwise
	reusedID bool          // an unverified blob with its chunk's ID holds other bytes
}

// read claims an extent (see index) and reads it, unless it is stored or claimed already. If an unverified blob
// has the same bytes, that blob is reused. Otherwise the bytes are compressed for a new pack.
func (p *packer) read(file File, x Extent) (readRange, error) {
	claim := p.index.claim(x)
	if claim == 0 {
		return readRange{}, nil
	}
	blob, found := p.index.candidate(x)
	if found {
		same, err := blob.Holds(io.NewSectionReader(file, x.At, int64(x.Size)))
		if err != nil || same {
			return readRange{claim: claim, stored: &blob}, err
		}
	}
	frame, err := archive.Compress(x.Chunk, int64(x.From), io.NewSectionReader(file, x.At, int64(x.Size)), int(x.Size))
	return readRange{claim: claim, frame: frame, reusedID: found}, err
}

// add appends a frame to the current pack, and begins to store the pack when it is full.
func (p *packer) add(ctx context.Context, claim int32, frame archive.Frame) (err error) {
	p.filling.Lock()
	defer p.filling.Unlock()
	size := cmp.Or(p.packBytes, packBytes)
	if p.pack == nil {
		if p.pack, err = p.archive.NewPack(size + size/6); err != nil { // with space for the chunk that overfills it
			p.pack = nil
			return err
		}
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

// flush begins to store the pack. The caller holds filling, or is the last who adds.
func (p *packer) flush(ctx context.Context) {
	pack, claims := p.pack, p.claims
	if p.pack, p.claims = nil, nil; pack == nil {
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

// record enters where claimed blobs are stored into the index, and into the next checkpoint.
func (p *packer) record(ctx context.Context, claims []int32, blobs []archive.Blob) error {
	p.index.settle(claims, blobs)
	p.noting.Lock()
	p.unnoted = append(p.unnoted, blobs...)
	due := time.Since(p.recorded) >= cmp.Or(p.checkpointEvery, checkpointEvery) || len(p.unnoted) >= packBlobs
	p.noting.Unlock()
	if due {
		return p.checkpoint(ctx)
	}
	return nil
}

func (p *packer) checkpoint(ctx context.Context) error {
	p.noting.Lock()
	defer p.noting.Unlock()
	if len(p.unnoted) == 0 {
		return nil
	}
	err := p.archive.PutCheckpoint(ctx, p.point.Previous, &archive.Checkpoint{Cluster: p.point.Cluster, Blobs: p.unnoted})
	if err == nil {
		p.unnoted, p.recorded = nil, time.Now()
	}
	return err
}
