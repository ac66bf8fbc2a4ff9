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
	compactShare    = 10               // planning takes at most 1/compactShare of the time
	compactAtOnce   = 4                // windows of a file that are rewritten concurrently
	compactPerRound = 64               // windows of a file in one round, so that other files get their turn
	compactRetry    = 15 * time.Second // after a failure
)

// compactor is the task that rewrites the fragmented parts of files. Each window, a run of extents that plan.Compact
// chooses, becomes one new chunk.
type compactor struct {
	*assembler
	idleAfter time.Duration // a file that has not changed for so long counts as idle
	plain     *PlainCopies  // a file with a plain copy is compacted only if that is urgent

	seen map[uint64]*fileProgress // by inode
	next time.Time                // no round begins before then; see compactShare
}

// fileProgress is what the compactor remembers of a fragmented file between rounds.
type fileProgress struct {
	version   uint64
	changed   time.Time // when that version was seen first
	nextCheck time.Time // nothing is to be done for that version before then
	failed    time.Time // when its compaction last failed
}

// round goes through all fragmented files, and compacts those that are due.
func (d *compactor) round() {
	began := time.Now()
	if began.Before(d.next) {
		return
	}
	if !d.anyFragmented() {
		d.seen = nil
		return
	}
	frozen := d.Freeze()
	seen := make(map[uint64]*fileProgress, len(d.seen))
	inUse := d.layoutInUse(frozen)
	var rewriting time.Duration // which does not count as planning
	for e := range frozen.AllFragmented {
		known := cmp.Or(d.seen[e.Inode], new(fileProgress))
		seen[e.Inode] = known
		if known.version != e.Version {
			known.version, known.changed, known.nextCheck = e.Version, began, began
		}
		failedRecently := began.Sub(known.failed) < compactRetry
		if began.Before(known.nextCheck) || failedRecently || d.ctx.Err() != nil {
			continue
		}
		if inUse(&e) && !isUrgent(&e) {
			continue
		}
		idle := began.Sub(known.changed) >= d.idleAfter
		windows := planWindows(frozen, &e, idle)
		planned := time.Now()
		if len(windows) == 0 {
			d.postpone(&e, known, idle)
		} else {
			d.compact(&e, known, windows[:min(len(windows), compactPerRound)])
		}
		rewriting += time.Since(planned)
	}
	d.seen = seen
	planning := time.Since(began) - rewriting
	d.next = time.Now().Add(compactShare * planning)
}

func (d *compactor) anyFragmented() (found bool) {
	stopAtFirst := func(fsm.Entry) bool { found = true; return false }
	d.Read(func(s *fsm.State) { s.AllFragmented(stopAtFirst) })
	return found
}

// planWindows returns the windows of a file that are worth rewriting.
func planWindows(s *fsm.State, e *fsm.Entry, idle bool) [][]dfs.Extent {
	file := plan.FragmentedFile{
		Size: e.Size, ChunkSize: e.ChunkSize, Idle: idle,
		Extents: s.Fragments(e.Inode), Noncurrent: s.FragmentedIsNoncurrent(e.Inode),
	}
	surplus := s.SurplusRefs(e.Inode) // references to a chunk that do not mean that it is shared
	return plan.Compact(file, func(id dfs.ChunkID) plan.CompactedChunk {
		c, _ := s.Chunk(id)
		return plan.CompactedChunk{Size: c.Length(), Reduced: c.Content != nil, Refs: c.Refs - surplus[id], Lost: len(c.Replicas) == 0}
	})
}

// layoutInUse returns a function that tells whether a client may rely on the current chunk positions of a file. That
// is so if the file is open, or has or is getting a plain copy (see PlainCopies). Such a file is compacted only if
// that is urgent.
func (d *compactor) layoutInUse(s *fsm.State) func(*fsm.Entry) bool {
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

// isUrgent tells whether a file is nearing dfs.MaxExtents, so that its compaction cannot wait.
func isUrgent(e *fsm.Entry) bool {
	return (&plan.FragmentedFile{Size: e.Size, ChunkSize: e.ChunkSize}).Urgent(e.Chunks)
}

// layoutOf returns the number that identifies the current arrangement of a file's chunks.
func layoutOf(e *fsm.Entry) uint64 { return cmp.Or(e.Layout, e.Version) }

// postpone sets when to check a file again that has no window to rewrite now. For an idle file whose extents are all
// whole chunks, it also has the extents replaced by a plain list of chunks.
func (d *compactor) postpone(e *fsm.Entry, known *fileProgress, idle bool) {
	if !idle { // more may be worth rewriting once it is idle
		known.nextCheck = known.changed.Add(d.idleAfter)
		return
	}
	known.nextCheck = time.Now().Add(6 * d.idleAfter) // snapshots that share its chunks may be gone by then
	var allWhole bool
	d.Read(func(s *fsm.State) { allWhole = s.CouldBePlain(e.Inode) })
	if allWhole {
		d.Try("compaction", &fsm.Compact{Inode: e.Inode})
	}
}

// compact rewrites the windows of a file concurrently, and starts no more of them once one has failed.
func (d *compactor) compact(e *fsm.Entry, known *fileProgress, windows [][]dfs.Extent) {
	var work errgroup.Group
	var failed atomic.Bool
	work.SetLimit(compactAtOnce)
	for _, window := range windows {
		work.Go(func() error {
			if failed.Load() {
				return nil
			}
			err := d.rewrite(e, window)
			if err != nil {
				failed.Store(true)
			}
			return err
		})
	}
	err := work.Wait()
	overtaken := errors.Is(err, errCopied) || dfs.CodeOf(err) == dfs.NotFound // by a plain copy, or by a deletion
	if err != nil && !overtaken && d.ctx.Err() == nil {
		known.failed = time.Now()
		d.logger.Warn("a file could not be compacted; it will be tried again", "inode", e.Inode, "error", err)
	}
}

// rewrite builds the new chunk of a window, and commits it to the file.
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
	return d.plain.unlessCopied(e.Inode, commit) // a client may have asked for a plain copy since the plan was made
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
