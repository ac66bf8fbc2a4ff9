package offsite

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

// A run makes one restore point. It loads the base, which is the newest readable point, into the index, and then
// walks the snapshot three times: compareWithBase makes the deletion check, send stores the missing data, and
// writePages lists the files. The point itself is written last, so an interrupted run leaves no incomplete point.

const (
	requestsAtOnce = 16      // for small objects
	packOverhead   = 4 << 10 // bytes of a pack that are no blob's, at most, but for age's tags
)

// Snapshot is a tree that does not change. It is safe for concurrent use.
type Snapshot interface {
	// Walk yields all entries without their Content, in the order of their paths. An error is the
	// last thing it yields.
	Walk(ctx context.Context) iter.Seq2[*archive.Entry, error]
	// Open reads no data yet. Errors, also of the File: Unreadable and ErrDestroyed.
	Open(ctx context.Context, e *archive.Entry) (File, error)
}

// File is an open file of a Snapshot.
type File interface {
	io.ReaderAt
	io.Closer
	Extents() ([]Extent, error)
	// ReadChunk fills p with bytes of a chunk of the Extents, used or not. Errors: also ErrCompacted.
	ReadChunk(p []byte, chunk archive.Chunk, from int64) error
}

// RunOptions are for Run.
type RunOptions struct {
	MaxDelete float64       // percent of the files that may have vanished
	LockFor   time.Duration // 0 for no object lock
	Scope     archive.Scope // what the point is meant to hold besides files
	// Known is the last point that the source has recorded; "" for none. Any other base may be of
	// a history that the source has lost in a rollback.
	Known string
	// Unlisted is what the snapshot could not list. Omits, unless nil, tells whether the snapshot leaves a path out,
	// for that or another reason. The deletion check does not count such a file as vanished.
	Unlisted []archive.Omission
	Omits    func(path string) bool
	// Began is called once the archive is known to be that of the origin.
	Began    func()
	Warn     func(message string)
	Progress *Progress

	// For tests; zero for the usual.
	packBytes       int
	checkpointEvery time.Duration
}

// run is the making of one point.
type run struct {
	RunOptions
	archive  *archive.Archive
	snapshot Snapshot
	point    archive.Point
	index    *index

	base      *archive.Point                // the newest readable point, or nil
	baseFiles []marks                       // of its readable pages
	basePages map[archive.Hash]archive.Hash // their names, by their sums
	oldBlobs  bool                          // some of its blobs lack the checksum of their chunk

	unread    sync.Map // the errors of the files that are left out, by path
	anyUnread atomic.Bool
}

// Run adds a restore point of a snapshot. It replaces and deletes nothing. After a failure, the
// next run does not send again what this one has noted in checkpoints.
func Run(ctx context.Context, a archive.Archive, origin archive.Origin, snapshot Snapshot, options RunOptions) (*archive.Point, error) {
	r := &run{RunOptions: options, archive: &a, snapshot: snapshot, point: archive.Point{Origin: origin, Scope: options.Scope}, index: newIndex()}
	for _, step := range []func(context.Context) error{r.checkLock, r.findBase, r.loadBase, r.loadCheckpoints, r.checkPacks, r.compareWithBase, r.send, r.writePages, r.secure} {
		if err := step(ctx); err != nil {
			return nil, err
		}
	}
	if err := a.PutPoint(ctx, &r.point); err != nil {
		return nil, err
	}
	return &r.point, nil
}

// checkLock makes sure that the store can lock objects, if LockFor asks for that, and sets when the locks end.
func (r *run) checkLock(ctx context.Context) error {
	if r.LockFor == 0 {
		return nil
	}
	locker, ok := r.archive.Store.(archive.Locker)
	if !ok {
		return dfs.Errorf(dfs.Invalid, "--lock-for needs an S3 bucket with object lock as the target")
	}
	r.archive.LockUntil = lockEnd(time.Now(), r.LockFor)
	return locker.CheckLock(ctx)
}

// lockEnd returns now+lockFor, rounded up to a step of a tenth of lockFor, and a day at most. Extending a lock
// takes a request for each object. With the rounding, most runs get the same end as their base, and extend
// nothing.
func lockEnd(now time.Time, lockFor time.Duration) time.Time {
	step := min(max((lockFor/10).Truncate(time.Second), time.Second), 24*time.Hour)
	return now.Add(lockFor).Truncate(step).Add(step).UTC()
}

// findBase sets r.base to the newest readable point. It refuses an archive of another origin, or one that lacks the
// point r.Known.
func (r *run) findBase(ctx context.Context) error {
	points, err := r.archive.List(ctx, archive.Points)
	if err != nil && r.Known != "" {
		return dfs.Errorf(dfs.CodeOf(err), "%w; it had restore point %s, and if that is lost for good, run 'dfs offsite forget' to begin anew", err, r.Known)
	} else if err != nil {
		return err
	}
	sorted := points.Sorted()
	if r.Known != "" && (len(sorted) == 0 || sorted[len(sorted)-1].Name < r.Known) { // a prune keeps the newest
		return dfs.Errorf(dfs.Conflict, "the target lacks restore point %s, which an earlier run wrote there: is it unmounted, emptied or another one? To go on with what it has, run 'dfs offsite forget' first", r.Known)
	}
	for _, o := range slices.Backward(sorted) {
		r.point.Previous = max(r.point.Previous, o.Name)
		if r.base, err = r.archive.ReadPoint(ctx, o); err == nil {
			break
		} else if !archive.IsDamage(err) {
			return err
		}
		r.Warn(err.Error() + "; building on the point before it")
	}
	if b := r.base; b != nil && (b.Cluster != r.point.Cluster || b.Dir != r.point.Dir) {
		return dfs.Errorf(dfs.WrongCluster, "the archive belongs to %.200q of cluster %.64q, and this is %q of cluster %q; begin an archive in another place", b.Dir, b.Cluster, r.point.Dir, r.point.Cluster)
	}
	r.Began()
	return nil
}

// baseLocked tells whether all that the base uses is locked for as long as this run wants.
func (r *run) baseLocked() bool {
	return r.base != nil && r.base.LockedUntil.Equal(r.archive.LockUntil)
}

// loadBase adds the files and blobs of the base to the index. The files of an unreadable page are sent again.
func (r *run) loadBase(ctx context.Context) error {
	if r.base == nil {
		return nil
	}
	pages, err := r.archive.List(ctx, archive.Pages)
	if err != nil {
		return err
	}
	r.basePages = make(map[archive.Hash]archive.Hash)
	for rest := r.base.Pages; len(rest) > 0; { // an error ends ReadPages
		for page, err := range r.archive.ReadPages(ctx, pages, rest) {
			rest = rest[1:]
			if err != nil && !errors.Is(err, archive.ErrCold) { // new points must not wait for a thaw
				return err
			}
			if lost := cmp.Or(err, page.Damage); lost != nil {
				r.Warn(lost.Error() + "; its files are sent again")
				continue
			}
			r.basePages[page.Sum] = page.Name
			for i := range page.Entries {
				r.loadEntry(&page.Entries[i])
			}
		}
	}
	const consequence = "so this run reads all files once, and sends what differs"
	if r.base.ID != r.Known {
		r.Warn(fmt.Sprintf("the cluster has no record of point %s, as after a rollback of its machines; %s", r.base.ID, consequence))
	} else if r.oldBlobs {
		r.Warn(fmt.Sprintf("point %s is of a release before 0.8.0, which could not detect a rollback of the cluster; %s", r.base.ID, consequence))
	}
	return nil
}

// loadEntry adds an entry of the base to the index. Its blobs are trusted only if the cluster has recorded the
// base and the blobs have their chunks' checksums. Otherwise they are filed as unverified (see index).
func (r *run) loadEntry(e *archive.Entry) {
	if e.Type == archive.Directory {
		return
	}
	if counted(e) && (r.Omits == nil || !r.Omits(e.Path)) {
		r.baseFiles = append(r.baseFiles, marksOf(e)) // what the deletion check recognizes it by
	}
	// Releases before 0.8.0 recorded no size and checksum of the chunk.
	old := slices.ContainsFunc(e.Content, func(part archive.Range) bool { return part.ChunkBytes == 0 })
	r.oldBlobs = r.oldBlobs || old
	trusted := r.base.ID == r.Known && !old
	extents := make([]Extent, len(e.Content))
	for i, part := range e.Content {
		if !trusted {
			part.SetSource(archive.Chunk{ID: part.Chunk})
		}
		extents[i] = Extent{part.At, part.Source(), int32(part.From + part.Skip), int32(part.Size)}
		r.index.addBlob(&part.Blob, r.baseLocked())
	}
	for i := 0; i < len(e.Unused) && trusted; i++ {
		r.index.addBlob(&e.Unused[i], r.baseLocked())
	}
	// A rollback gives versions out again, and so does a restore of the NameNodes. An entry without
	// content does not show which release wrote it.
	if trusted && len(extents) > 0 && r.base.Generation == r.point.Generation {
		r.index.addFile(e, extents)
	}
}

// loadCheckpoints adds the blobs that interrupted runs have stored to the index.
func (r *run) loadCheckpoints(ctx context.Context) error {
	checkpoints, err := readCheckpoints(ctx, r.archive, r.point.Previous, r.Warn)
	if err != nil {
		return err
	}
	for c, err := range checkpoints {
		if err != nil {
			return err
		}
		for i := 0; i < len(c.Blobs) && c.Cluster == r.point.Cluster; i++ {
			r.index.addBlob(&c.Blobs[i], false)
		}
	}
	return nil
}

// readCheckpoints yields the checkpoints of the runs that began when previous was the newest point.
func readCheckpoints(ctx context.Context, a *archive.Archive, previous string, warn func(string)) (iter.Seq2[archive.Checkpoint, error], error) {
	listing, err := a.List(ctx, archive.Checkpoints)
	current := slices.DeleteFunc(listing.Sorted(), func(o archive.Object) bool { return !archive.Follows(o, previous) })
	// Four are read at a time.
	return archive.Ahead(4, current, func(o archive.Object) (archive.Checkpoint, error) {
		c, err := a.ReadCheckpoint(ctx, o)
		if useless(err) {
			warn(err.Error() + "; it is ignored")
			return archive.Checkpoint{}, nil
		}
		return c, err
	}), err
}

// useless tells whether an error says that an object is damaged or has another key, as opposed to a store that
// could not be reached.
func useless(err error) bool {
	return archive.IsDamage(err) || errors.Is(err, archive.ErrKey)
}

// checkPacks marks the packs that are missing or damaged as unusable, so that their data is sent again.
func (r *run) checkPacks(ctx context.Context) error {
	packs, err := r.archive.List(ctx, archive.Packs)
	if err != nil {
		return err
	}
	damaged, err := readNotes(ctx, r.archive, r.Warn)
	if err != nil {
		return err
	}
	r.index.eachPack(func(p *packRow) {
		if p.unusable = damaged[p.name] || packs[p.name.String()].Size != p.size; p.unusable {
			r.Warn(fmt.Sprintf("%s/%s is missing or damaged; its data is sent again", archive.Packs, p.name))
		}
	})
	return nil
}

// compareWithBase makes the deletion check (census.go) before anything is sent. It also marks a pack as unusable
// if the snapshot needs less than half of it. The needed data is then sent again, so that a prune can eventually
// delete the pack.
func (r *run) compareWithBase(ctx context.Context) error {
	if r.base == nil {
		return nil
	}
	var mu sync.Mutex // guards present
	var present census
	note := func(e *archive.Entry, m marks, extents []Extent) {
		r.index.markLive(extents)
		if e.Noncurrent() { // a file that survives only as a noncurrent version counts as vanished
			return
		}
		mu.Lock()
		defer mu.Unlock()
		present.add(m)
	}
	workers, ctx := NewWorkers(ctx)
	err := workers.Wait(r.eachFile(ctx, func(e *archive.Entry) error {
		m := marksOf(e)
		if extents, known := r.index.extentsOf(e); known || e.Type != archive.File {
			note(e, m, extents)
			return nil
		}
		return workers.Go(0, func() error {
			err := r.open(ctx, e, func(File, []Extent) error { return nil })
			extents, _ := r.index.extentsOf(e) // none if it cannot be opened
			m.content = contentMark(e.Size, extents, func(x Extent) dfs.ChunkID { return x.Chunk.ID })
			note(e, m, extents)
			return err
		})
	}))
	if err != nil {
		return err
	}
	if gone, all := present.vanished(r.baseFiles), int64(len(r.baseFiles)); tooMany(gone, all, r.MaxDelete) {
		return dfs.Errorf(dfs.Conflict, "%d of %d files have vanished since point %s, more than the %g%% of --max-delete; if that is intended, run once with --max-delete 100", gone, all, r.base.ID, r.MaxDelete)
	}
	r.baseFiles = nil
	r.index.eachPack(func(p *packRow) { p.unusable = p.unusable || p.size-packOverhead > 2*p.live })
	return nil
}

// eachFile visits the files and symbolic links.
func (r *run) eachFile(ctx context.Context, visit func(*archive.Entry) error) error {
	r.Progress.Items.Store(0)
	for e, err := range r.snapshot.Walk(ctx) {
		if err == nil && e.Type != archive.Directory {
			r.Progress.Items.Add(1)
			err = visit(e)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// open makes the extents of a file known, and keeps it open while use runs. A file that cannot be
// read is left out.
func (r *run) open(ctx context.Context, e *archive.Entry, use func(File, []Extent) error) error {
	file, err := r.snapshot.Open(ctx, e)
	if err != nil {
		return r.leaveOut(ctx, e, err)
	}
	defer file.Close() // only read from
	extents, err := file.Extents()
	if err != nil {
		return err
	}
	return r.leaveOut(ctx, e, use(file, r.index.addFile(e, extents)))
}

func (r *run) writePages(ctx context.Context) (err error) {
	for _, o := range r.Unlisted {
		r.omit(o)
	}
	pages := r.archive.NewPageWriter(ctx, r.basePages)
	r.point.Pages, err = pages.Close(r.addEntries(ctx, pages))
	return err
}

func (r *run) addEntries(ctx context.Context, pages *archive.PageWriter) error {
	for e, err := range r.snapshot.Walk(ctx) {
		if err != nil {
			return err
		}
		if e.Type == archive.File {
			extents, known := r.index.extentsOf(e)
			content, stored := r.index.use(extents)
			if !known || !stored {
				if err := r.omitFile(e); err != nil {
					return err
				}
				continue
			}
			e.Content = content
			e.Unused = r.index.useRest(extents)
		}
		if e.Noncurrent() {
			r.point.Versions++
		} else if e.Type != archive.Directory {
			r.point.Files++
			r.point.Bytes += e.Size
		}
		if err := pages.Add(e); err != nil {
			return err
		}
	}
	return nil
}

// secure makes sure that all pages and packs of the new point exist, and are locked for as long as the point.
func (r *run) secure(ctx context.Context) error {
	packs, err := r.archive.List(ctx, archive.Packs)
	if err != nil {
		return err
	}
	pages, err := r.archive.List(ctx, archive.Pages)
	if err != nil {
		return err
	}
	baseLocked, stale := r.baseLocked(), false // stale: the end of the lock has moved since the run began
	if r.LockFor > 0 {                         // a long run has used up a part of its locks
		until := lockEnd(time.Now(), r.LockFor)
		stale, r.archive.LockUntil, r.point.LockedUntil = !until.Equal(r.archive.LockUntil), until, until
	}
	var extend []archive.Object
	var cold coldObjects
	// need notes an object of the point: as an error if it is not there, or in extend if its lock ends too early.
	need := func(dir string, name archive.Hash, o archive.Object, there, locked bool) {
		cold.add(o)
		if !there {
			err = dfs.Errorf(dfs.Conflict, "%s/%s has vanished or changed during the run; the next run sends it again", dir, name)
		} else if r.LockFor > 0 && (stale || !locked) {
			extend = append(extend, o)
		}
	}
	r.index.eachPack(func(p *packRow) {
		if o := packs[p.name.String()]; p.used {
			need(archive.Packs, p.name, o, o.Size == p.size, p.locked)
		}
	})
	old := make(map[archive.Hash]bool, len(r.basePages))
	for _, name := range r.basePages {
		old[name] = true
	}
	for _, page := range r.point.Pages {
		o, there := pages[page.Name.String()]
		need(archive.Pages, page.Name, o, there, baseLocked || !old[page.Name])
	}
	if err != nil {
		return err
	}
	if r.point.Cold = cold.String(); r.point.Cold != "" {
		r.Warn(r.point.Cold)
	}
	return eachObject(ctx, extend, func(ctx context.Context, o archive.Object) error {
		return r.archive.Store.(archive.Locker).Extend(ctx, o, r.archive.LockUntil) // checkLock has seen the type
	})
}

// eachObject makes several small requests at once, and stops at the first error.
func eachObject(ctx context.Context, objects []archive.Object, request func(context.Context, archive.Object) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(requestsAtOnce)
	for _, o := range objects {
		group.Go(func() error {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			return request(ctx, o)
		})
	}
	return group.Wait()
}
