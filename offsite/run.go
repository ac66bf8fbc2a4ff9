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
	packOverhead   = 4 << 10 // bytes: a bound on the salt and the encryption header of a pack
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
	// Known is the ID of the last point that the source has recorded; "" for none. A base with another ID is not
	// trusted, because it may be of a history that the source has lost in a rollback.
	Known string
	// Unlisted is what the snapshot could not list. The point names these items as omitted.
	Unlisted []archive.Omission
	// Omits, unless nil, tells whether the snapshot leaves a path out, because it is unlisted or for another reason.
	// The deletion check does not count such a file as vanished.
	Omits func(path string) bool
	// Began is called once the run has checked that the archive belongs to this cluster and directory.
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
	baseFiles []fingerprints                // the files in the base's readable pages, for the deletion check
	basePages map[archive.Hash]archive.Hash // the names of those pages, by Page.Sum
	oldBlobs  bool                          // some blobs of the base lack the checksum of their chunk

	unread    sync.Map // the errors of the files that are left out, by path
	anyUnread atomic.Bool
}

// Run adds a restore point of a snapshot. It replaces and deletes nothing. After a failure, the
// next run does not send again what this one has noted in checkpoints.
func Run(ctx context.Context, a archive.Archive, origin archive.Origin, snapshot Snapshot, options RunOptions) (*archive.Point, error) {
	r := &run{
		RunOptions: options, archive: &a, snapshot: snapshot,
		point: archive.Point{Origin: origin, Scope: options.Scope}, index: newIndex(),
	}
	steps := []func(context.Context) error{
		r.checkLock, r.findBase, r.loadBase, r.loadCheckpoints, r.checkPacks,
		r.compareWithBase, r.send, r.writePages, r.ensureObjects,
	}
	for _, step := range steps {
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

// lockEnd returns now+lockFor, rounded up to a multiple of a step. The step is a tenth of lockFor, but between a
// second and a day. Extending a lock takes a request for each object. With the rounding, most runs get the same end
// as their base, and extend nothing.
func lockEnd(now time.Time, lockFor time.Duration) time.Time {
	tenth := (lockFor / 10).Truncate(time.Second)
	step := min(max(tenth, time.Second), 24*time.Hour)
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
	newest := "" // the ID of the newest point, readable or not
	if len(sorted) > 0 {
		newest = sorted[len(sorted)-1].Name
	}
	if newest < r.Known { // a prune may have deleted the known point, but only in favour of a newer one
		return dfs.Errorf(dfs.Conflict, "the target lacks restore point %s, which an earlier run wrote there: is it unmounted, emptied or another one? To go on with what it has, run 'dfs offsite forget' first", r.Known)
	}
	r.point.Previous = newest
	for _, o := range slices.Backward(sorted) {
		r.base, err = r.archive.ReadPoint(ctx, o)
		if err == nil {
			break
		}
		if !archive.IsDamage(err) {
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
	// A cold page counts as lost, so that new points need not wait for a thaw. But its error ends ReadPages, so the
	// outer loop resumes with the pages after it.
	for rest := r.base.Pages; len(rest) > 0; {
		for page, err := range r.archive.ReadPages(ctx, pages, rest) {
			rest = rest[1:]
			if err != nil && !errors.Is(err, archive.ErrCold) {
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
	if isCounted(e) && !r.omits(e.Path) {
		r.baseFiles = append(r.baseFiles, fingerprintsOf(e))
	}
	// Releases before 0.8.0 recorded no size and checksum of the chunk.
	old := slices.ContainsFunc(e.Content, func(part archive.Range) bool { return part.ChunkBytes == 0 })
	if old {
		r.oldBlobs = true
	}
	trusted := r.base.ID == r.Known && !old
	extents := make([]Extent, len(e.Content))
	for i, part := range e.Content {
		if !trusted {
			part.SetSource(archive.Chunk{ID: part.Chunk}) // the ID alone makes the blob unverified
		}
		from := part.From + part.Skip
		extents[i] = Extent{At: part.At, Chunk: part.Source(), From: int32(from), Size: int32(part.Size)}
		r.index.addBlob(&part.Blob, r.baseLocked())
	}
	if !trusted {
		return
	}
	for i := range e.Unused {
		r.index.addBlob(&e.Unused[i], r.baseLocked())
	}
	// Record the extents under the file's version, so that an unchanged file need not be opened. That is safe only
	// within one generation, because a restore of the NameNodes issues versions again. An entry without content may
	// be of an old release without showing it, so it is not recorded either.
	if len(extents) > 0 && r.base.Generation == r.point.Generation {
		r.index.addFile(e, extents)
	}
}

func (r *run) omits(path string) bool { return r.Omits != nil && r.Omits(path) }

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
		if c.Cluster != r.point.Cluster {
			continue
		}
		const locked = false // a checkpoint does not say until when its packs are locked
		for i := range c.Blobs {
			r.index.addBlob(&c.Blobs[i], locked)
		}
	}
	return nil
}

// readCheckpoints yields the checkpoints of the runs that began when previous was the newest point.
func readCheckpoints(ctx context.Context, a *archive.Archive, previous string, warn func(string)) (iter.Seq2[archive.Checkpoint, error], error) {
	listing, err := a.List(ctx, archive.Checkpoints)
	if err != nil {
		return nil, err
	}
	current := slices.DeleteFunc(listing.Sorted(), func(o archive.Object) bool { return !archive.Follows(o, previous) })
	// Four are read at a time.
	return archive.Ahead(4, current, func(o archive.Object) (archive.Checkpoint, error) {
		c, err := a.ReadCheckpoint(ctx, o)
		if isDamageOrWrongKey(err) {
			warn(err.Error() + "; it is ignored")
			return archive.Checkpoint{}, nil
		}
		return c, err
	}), nil
}

// isDamageOrWrongKey tells whether an error says that an object is damaged or has another key, as opposed to a store
// that could not be reached.
func isDamageOrWrongKey(err error) bool {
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
		listedSize := packs[p.name.String()].Size // 0 for a missing pack
		p.unusable = damaged[p.name] || listedSize != p.size
		if p.unusable {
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
	record := func(e *archive.Entry, file fingerprints, extents []Extent) {
		r.index.markLive(extents)
		if e.Noncurrent() { // a file that survives only as a noncurrent version counts as vanished
			return
		}
		mu.Lock()
		defer mu.Unlock()
		present.add(file)
	}
	workers, ctx := NewWorkers(ctx)
	walkErr := r.eachFile(ctx, func(e *archive.Entry) error {
		file := fingerprintsOf(e)
		if extents, known := r.index.extentsOf(e); known || e.Type != archive.File {
			record(e, file, extents)
			return nil
		}
		// The index does not know this version of the file. Open the file, only to get its extents into the index.
		return workers.Go(0, func() error {
			err := r.open(ctx, e, func(File, []Extent) error { return nil })
			extents, _ := r.index.extentsOf(e) // none if it cannot be opened
			file.content = contentFingerprint(e.Size, extents, func(x Extent) dfs.ChunkID { return x.Chunk.ID })
			record(e, file, extents)
			return err
		})
	})
	if err := workers.Wait(walkErr); err != nil {
		return err
	}
	gone, all := present.vanished(r.baseFiles), int64(len(r.baseFiles))
	if tooMany(gone, all, r.MaxDelete) {
		return dfs.Errorf(dfs.Conflict, "%d of %d files have vanished since point %s, more than the %g%% of --max-delete; if that is intended, run once with --max-delete 100", gone, all, r.base.ID, r.MaxDelete)
	}
	r.baseFiles = nil // free the memory
	r.index.eachPack(func(p *packRow) {
		if 2*p.live < p.size-packOverhead {
			p.unusable = true
		}
	})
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

// open opens a file, adds its extents to the index, and calls visit with both. If the file cannot be read, open
// leaves it out of the point and returns nil.
func (r *run) open(ctx context.Context, e *archive.Entry, visit func(File, []Extent) error) error {
	file, err := r.snapshot.Open(ctx, e)
	if err != nil {
		return r.leaveOut(ctx, e, err)
	}
	defer file.Close() // only read from
	extents, err := file.Extents()
	if err != nil {
		return err
	}
	extents = r.index.addFile(e, extents)
	return r.leaveOut(ctx, e, visit(file, extents))
}

// writePages stores the pages of the new point, and sets its counts and omissions.
func (r *run) writePages(ctx context.Context) (err error) {
	for _, o := range r.Unlisted {
		r.omit(o)
	}
	pages := r.archive.NewPageWriter(ctx, r.basePages)
	walkErr := r.addEntries(ctx, pages)
	r.point.Pages, err = pages.Close(walkErr)
	return err
}

func (r *run) addEntries(ctx context.Context, pages *archive.PageWriter) error {
	for e, err := range r.snapshot.Walk(ctx) {
		if err != nil {
			return err
		}
		if e.Type == archive.File {
			extents, known := r.index.extentsOf(e)
			content, stored := r.index.useContent(extents)
			if !known || !stored {
				if err := r.omitFile(e); err != nil {
					return err
				}
				continue
			}
			e.Content = content
			e.Unused = r.index.useUnusedBlobs(extents)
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

// ensureObjects makes sure that all pages and packs of the new point exist, and are locked for as long as the point.
// It also warns of those that are in cold storage.
func (r *run) ensureObjects(ctx context.Context) error {
	packs, err := r.archive.List(ctx, archive.Packs)
	if err != nil {
		return err
	}
	pages, err := r.archive.List(ctx, archive.Pages)
	if err != nil {
		return err
	}
	baseLocked := r.baseLocked() // ask before LockUntil changes
	// A long run has used up a part of its locks. If their end has moved since the run began, extend them all.
	extendAll := false
	if r.LockFor > 0 {
		until := lockEnd(time.Now(), r.LockFor)
		extendAll = !until.Equal(r.archive.LockUntil)
		r.archive.LockUntil = until
		r.point.LockedUntil = until
	}
	var extend []archive.Object // the objects whose locks end too early
	var cold coldObjects
	var missingErr error
	check := func(dir string, name archive.Hash, o archive.Object, exists, locked bool) {
		cold.add(o)
		if !exists {
			missingErr = dfs.Errorf(dfs.Conflict, "%s/%s has vanished or changed during the run; the next run sends it again", dir, name)
		} else if r.LockFor > 0 && (extendAll || !locked) {
			extend = append(extend, o)
		}
	}
	r.index.eachPack(func(p *packRow) {
		if p.used {
			o := packs[p.name.String()]
			exists := o.Size == p.size
			check(archive.Packs, p.name, o, exists, p.locked)
		}
	})
	inBase := make(map[archive.Hash]bool, len(r.basePages))
	for _, name := range r.basePages {
		inBase[name] = true
	}
	for _, page := range r.point.Pages {
		o, exists := pages[page.Name.String()]
		locked := baseLocked || !inBase[page.Name] // a new page was locked when it was written
		check(archive.Pages, page.Name, o, exists, locked)
	}
	if missingErr != nil {
		return missingErr
	}
	r.point.Cold = cold.String()
	if r.point.Cold != "" {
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
