package leader

import (
	"cmp"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/internal/plan"
)

const (
	compactInterval = time.Second
	compactShare    = 10 // planning takes at most one part in so many of the time
	compactAtOnce   = 4  // windows of a file
	compactPerRound = 64 // windows of a file, so that others get their turn
	compactRetry    = 15 * time.Second
)

// compactor is the task that rewrites the fragmented parts of files. Each window, a run of extents that plan.Compact
// chooses, becomes one new chunk.
type compactor struct {
	*assembler
	idleAfter time.Duration // without a change, a file counts as idle
	plain     *PlainCopies  // whose files are compacted only if that is urgent

	seen map[uint64]*fileSighting // by inode
	next time.Time                // no round begins before then; see compactShare
}

// fileSighting is what this leader has seen of a fragmented file.
type fileSighting struct {
	version uint64
	changed time.Time // when that version was seen first
	look    time.Time // before which nothing is to be done for that version
	failed  time.Time // when its compaction last failed
}

func (d *compactor) round() {
	began := time.Now()
	if began.Before(d.next) {
		return
	}
	some := false
	d.Read(func(s *fsm.State) { s.AllFragmented(func(fsm.Entry) bool { some = true; return false }) })
	if !some {
		d.seen = nil
		return
	}
	frozen, seen := d.Freeze(), make(map[uint64]*fileSighting, len(d.seen))
	spared, waited := d.spared(frozen), time.Duration(0) // waited is the time of rewrites, which does not count as planning
	for e := range frozen.AllFragmented {
		known := cmp.Or(d.seen[e.Inode], new(fileSighting))
		if seen[e.Inode] = known; known.version != e.Version {
			known.version, known.changed, known.look = e.Version, began, began
		}
		if began.Before(known.look) || began.Sub(known.failed) < compactRetry || d.ctx.Err() != nil {
			continue
		}
		file := plan.FragmentedFile{Size: e.Size, ChunkSize: e.ChunkSize, Idle: began.Sub(known.changed) >= d.idleAfter}
		if spared(&e) && !isUrgent(&e) {
			continue
		}
		file.Extents = frozen.Fragments(e.Inode)
		file.Noncurrent = frozen.FragmentedIsNoncurrent(e.Inode)
		surplus := frozen.SurplusRefs(e.Inode) // references that do not mean sharing
		windows := plan.Compact(file, func(id dfs.ChunkID) plan.CompactedChunk {
			c, _ := frozen.Chunk(id)
			return plan.CompactedChunk{Size: c.Length(), Reduced: c.Content != nil, Refs: c.Refs - surplus[id], Lost: len(c.Replicas) == 0}
		})
		working := time.Now()
		d.compact(&e, known, file.Idle, windows[:min(len(windows), compactPerRound)])
		waited += time.Since(working)
	}
	d.seen, d.next = seen, time.Now().Add(compactShare*(time.Since(began)-waited))
}

// spared returns a function that tells whether a client may rely on the current chunk positions of a file. That is
// so if the file is open, or has or is getting a plain copy (see PlainCopies) for callers without
// protocol.HeaderExtents. Such a file is compacted only if that is urgent.
func (d *compactor) spared(s *fsm.State) func(*fsm.Entry) bool {
	layouts, pinned := make(map[uint64]bool), make(map[uint64]bool)
	for _, c := range s.PlainCopies() {
		layouts[c.Layout] = true
	}
	for l := range s.Leases {
		for _, pin := range l.Pins {
			pinned[pin.Inode] = true
		}
	}
	return func(e *fsm.Entry) bool {
		return pinned[e.Inode] || layouts[layoutOf(e)] || d.plain.underWay(layoutOf(e))
	}
}

func isUrgent(e *fsm.Entry) bool {
	return (&plan.FragmentedFile{Size: e.Size, ChunkSize: e.ChunkSize}).Urgent(e.Chunks)
}

// layoutOf returns the number that identifies the current arrangement of a file's chunks.
func layoutOf(e *fsm.Entry) uint64 { return cmp.Or(e.Layout, e.Version) }

// compact rewrites the windows of a file, or notes when to look again if there is none.
func (d *compactor) compact(e *fsm.Entry, known *fileSighting, idle bool, windows [][]dfs.Extent) {
	switch {
	case len(windows) > 0: // rewritten below
	case !idle: // more may be worth rewriting once it is idle
		known.look = known.changed.Add(d.idleAfter)
	default:
		known.look = time.Now().Add(6 * d.idleAfter) // snapshots that share its chunks may be gone by then
		var plain bool
		// A Compact without a chunk turns extents that are all whole chunks into a plain list of chunks.
		if d.Read(func(s *fsm.State) { plain = s.CouldBePlain(e.Inode) }); plain {
			d.Try("compaction", &fsm.Compact{Inode: e.Inode})
		}
	}
	var work errgroup.Group
	var failed atomic.Bool
	work.SetLimit(compactAtOnce)
	for _, window := range windows {
		work.Go(func() (err error) {
			if !failed.Load() {
				if err = d.rewrite(e, window); err != nil {
					failed.Store(true)
				}
			}
			return err
		})
	}
	if err := work.Wait(); err != nil && !errors.Is(err, errCopied) && dfs.CodeOf(err) != dfs.NotFound && d.ctx.Err() == nil {
		known.failed = time.Now()
		d.logger.Warn("a file could not be compacted; it will be tried again", "inode", e.Inode, "error", err)
	}
}

func (d *compactor) rewrite(e *fsm.Entry, window []dfs.Extent) (err error) {
	command := &fsm.Compact{Inode: e.Inode, Moves: window}
	if command.Pool, command.Chunk, err = d.assembleWindow(e, window); err != nil {
		return err
	}
	commit := func() error {
		_, err := d.Propose(d.ctx, command, fsm.RequestInfo{})
		if err == nil {
			d.current.CompactedBytes.Add(command.Chunk.Size)
		}
		return err
	}
	if isUrgent(e) {
		return commit()
	}
	return d.plain.unlessCopied(e.Inode, commit) // a client may have come since the plan was made
}

// assembleWindow builds the new chunk of a window. It compresses the chunk if a source chunk is compressed, or if
// the file's storage policy asks for it.
func (d *compactor) assembleWindow(e *fsm.Entry, window []dfs.Extent) (dfs.UploadID, fsm.StoredChunk, error) {
	var compress bool
	d.Read(func(s *fsm.State) { compress = hasCompressed(s, window) || s.FragmentedPolicy(e.Inode).Compresses() })
	return d.assemble(window, e.Replication, compress)
}

func hasCompressed(s *fsm.State, window []dfs.Extent) bool {
	return slices.ContainsFunc(window, func(e dfs.Extent) bool {
		c, _ := s.Chunk(e.Chunk)
		return c.Size < c.Length()
	})
}
