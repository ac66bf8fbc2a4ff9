package leader

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/lease"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/plan"
)

const (
	plainWorkers = 2
	plainQueue   = 16
	plainWait    = time.Second // how long a caller waits for a copy before it is told to try again
	maxNewParts  = 8           // chunks that are assembled for one fsm.Flatten command
	maxParts     = 1024        // chunks of one such command, new or existing

	// A copy lasts for plainLife after it was last asked for, plus the time to read it at plainRate bytes a second.
	plainLife = 10 * time.Minute
	plainRate = 1 << 20
)

// PlainCopies serves files with extents (byte ranges of chunks) to callers that understand only whole chunks, and so
// do not send protocol.HeaderExtents. Such a caller gets a plain copy: the same content as whole chunks. A copy is
// made on demand and held by a lease, and a new leader continues a copy that is incomplete. A copy belongs to one
// layout of the file; see layoutOf.
type PlainCopies struct {
	*assembler
	queue chan *plainJob

	// layouts keeps a compaction from changing a file between the moment at which File reads it and the queueing of
	// its job. File locks it for writing, and compactions for reading while they commit. It is taken before mu.
	layouts sync.RWMutex

	mu   sync.Mutex
	jobs map[uint64]*plainJob // by layout; guarded by mu
}

// plainJob completes the copy of a file, or renews the lease of one that is complete.
type plainJob struct {
	file fsm.File
	done chan struct{}
	err  error // is set before done is closed
}

func newPlainCopies(a *assembler) *PlainCopies {
	return &PlainCopies{assembler: a, queue: make(chan *plainJob, plainQueue), jobs: make(map[uint64]*plainJob)}
}

// File returns the file that read gives, with the chunks of its plain copy in place of extents.
// Errors: those of read, dfs.OverLimit while the copy is being made, dfs.NoSpace, dfs.TooLarge,
// dfs.Unavailable.
func (p *PlainCopies) File(ctx context.Context, read func() (fsm.File, error)) (fsm.File, error) {
	p.layouts.Lock()
	file, err := read()
	if err != nil || file.Extents == nil {
		p.layouts.Unlock()
		return file, err
	}
	job := p.jobFor(&file)
	p.layouts.Unlock()
	file.Contents, err = p.await(ctx, job, &file)
	file.Extents = nil
	return file, err
}

// unlessCopied runs commit, which changes the layout of a file. It returns errCopied instead if the layout has a plain
// copy or is getting one, because a client's edit that is based on that copy would then end in a conflict.
func (p *PlainCopies) unlessCopied(inode uint64, commit func() error) error {
	p.layouts.RLock()
	defer p.layouts.RUnlock()
	var layout uint64
	p.Read(func(s *fsm.State) { layout = s.FragmentedLayout(inode) })
	// Check the jobs before the state: a job ends only after its copy is in the state, so no copy is missed.
	copied := p.underWay(layout)
	if !copied {
		p.Read(func(s *fsm.State) { copied = s.HasPlainCopy(layout) })
	}
	if copied {
		return errCopied
	}
	return commit()
}

var errCopied = errors.New("the file has a plain copy")

// await waits up to plainWait for a job, and returns the chunks of the file's copy if that is complete. job is nil if
// the queue was full.
func (p *PlainCopies) await(ctx context.Context, job *plainJob, file *fsm.File) (chunks []fsm.Chunk, err error) {
	if job != nil {
		select {
		case <-job.done:
			err = job.err
		case <-time.After(plainWait):
		case <-ctx.Done():
		}
	}
	var complete bool
	p.Read(func(s *fsm.State) { chunks, complete = s.PlainChunks(layoutOf(&file.Entry), file.Size) })
	if complete {
		return chunks, nil
	}
	switch dfs.CodeOf(err) {
	case "": // no error: the job is still running, or found no place in the queue
		return nil, dfs.Errorf(dfs.OverLimit, "this file has extents, and a plain copy of it is being made for callers without the header %s; try again", protocol.HeaderExtents)
	case dfs.NoSpace, dfs.TooLarge:
		return nil, dfs.Errorf(dfs.CodeOf(err), "this file has extents, and the plain copy that callers without the header %s need cannot be made: %w", protocol.HeaderExtents, err)
	}
	return nil, dfs.Errorf(dfs.Unavailable, "this file has extents, and the plain copy that callers without the header %s need could not be made; try again%w", protocol.HeaderExtents, dfs.Private(err, ""))
}

// jobFor returns the job for a file, and queues one if there is none. It returns nil when too many wait.
func (p *PlainCopies) jobFor(file *fsm.File) *plainJob {
	p.mu.Lock()
	defer p.mu.Unlock()
	layout := layoutOf(&file.Entry)
	if job := p.jobs[layout]; job != nil {
		return job
	}
	job := &plainJob{file: *file, done: make(chan struct{})}
	select {
	case p.queue <- job:
		p.jobs[layout] = job
		return job
	default:
		return nil
	}
}

func (p *PlainCopies) underWay(layout uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.jobs[layout] != nil
}

// work carries out jobs until the leadership ends.
func (p *PlainCopies) work() error {
	for {
		select {
		case <-p.ctx.Done():
			return p.ctx.Err()
		case job := <-p.queue:
			job.err = p.complete(&job.file)
			if job.err != nil && p.ctx.Err() == nil {
				p.logger.Warn("a plain copy of a file with extents could not be made", "inode", job.file.Inode, "error", job.err)
			}
			p.mu.Lock()
			delete(p.jobs, layoutOf(&job.file.Entry))
			p.mu.Unlock()
			close(job.done)
		}
	}
}

// complete makes the missing chunks of a file's plain copy, and records them in steps. It proposes at least one
// command, which renews the lease. At the limit of copies, it first ends the oldest.
func (p *PlainCopies) complete(file *fsm.File) error {
	sizes := make(map[dfs.ChunkID]int64, len(file.Contents))
	for _, c := range file.Contents {
		sizes[c.ID] = c.Length()
	}
	fragmented := plan.FragmentedFile{Size: file.Size, ChunkSize: file.ChunkSize, Extents: file.Extents}
	parts := plan.PlainChunks(fragmented, func(id dfs.ChunkID) int64 { return sizes[id] })
	leaseSeconds := int64(plainLife.Seconds()) + file.Size/plainRate
	step := fsm.Flatten{
		Layout: layoutOf(&file.Entry), Replication: file.Replication, ChunkSize: file.ChunkSize,
		Seconds: int(min(leaseSeconds, lease.MaxSeconds)),
	}
	var copies []fsm.PlainCopy
	p.Read(func(s *fsm.State) { copies = s.PlainCopies() })
	if i := slices.IndexFunc(copies, func(c fsm.PlainCopy) bool { return c.Layout == step.Layout }); i >= 0 {
		step.Position = min(copies[i].Chunks, len(parts)) // continue the existing copy
	} else if len(copies) >= fsm.MaxPlainCopies {
		oldest := slices.MinFunc(copies, func(a, b fsm.PlainCopy) int { return int(int64(a.Token - b.Token)) })
		p.Try("the end of a plain copy", &fsm.EndLease{Token: oldest.Token})
	}
	if err := p.checkSpace(parts, step.Position, file.Replication); err != nil {
		return err
	}
	for {
		command := step
		var err error
		if command.Parts, err = p.nextParts(parts[step.Position:], file.Replication); err != nil {
			return err
		}
		if _, err := p.Propose(p.ctx, &command, fsm.RequestInfo{}); err != nil {
			return err
		}
		step.Position += len(command.Parts)
		if step.Position >= len(parts) {
			return nil
		}
	}
}

// checkSpace refuses a copy that has too many chunks, or whose parts from position on would take more than half of
// the free space.
func (p *PlainCopies) checkSpace(parts []plan.FilePart, position, replication int) error {
	if len(parts) > dfs.MaxChunksPerFile {
		return dfs.Errorf(dfs.TooLarge, "it would have more than %d chunks", dfs.MaxChunksPerFile)
	}
	var bytes, free int64
	for _, part := range parts[position:] {
		for _, r := range part.Ranges {
			bytes += int64(r.Length)
		}
	}
	serving := 0
	for _, node := range p.flights.placeable() {
		if node.Eligible() {
			serving++
			free += node.Usable
		}
	}
	if needed := bytes * int64(min(replication, serving)); needed > free/2 {
		return dfs.Errorf(dfs.NoSpace, "it needs %d bytes, and may take half of the %d that are free", needed, free)
	}
	return nil
}

// nextParts returns as many of the first parts as fit into one command. It assembles a new chunk for each part that
// is not an existing chunk.
func (p *PlainCopies) nextParts(parts []plan.FilePart, replication int) ([]fsm.PlainPart, error) {
	made := make([]fsm.PlainPart, min(len(parts), maxParts))
	var work errgroup.Group
	work.SetLimit(compactAtOnce)
	n := 0
	for assembled := 0; n < len(made) && assembled < maxNewParts; n++ {
		part, into := parts[n], &made[n]
		into.Chunk.ID = part.Keep
		if part.Keep == 0 { // no existing chunk can serve
			assembled++
			work.Go(func() (err error) {
				const compress = false
				into.Pool, into.Chunk, err = p.assemble(part.Ranges, replication, compress)
				return err
			})
		}
	}
	return made[:n], work.Wait()
}
