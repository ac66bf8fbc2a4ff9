package offsite

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"iter"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/posix"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

// This file drives a restore. Restore first repairs the lost chunks of a cluster (mend.go), and rehearses a
// forced restore (rehearsal.go). Then it reads the entries in path order and hands each to a worker, which waits
// for the entry's parent directory. Noncurrent versions follow (versions.go), and the directories get their
// attributes last.

// Range is bytes of a file from At on.
type Range struct {
	At   int64
	Data []byte
}

// Content yields the data of a file in order. An error is the last thing it yields.
type Content = iter.Seq2[Range, error]

// Replacing says what becomes of a file that is in the way.
type Replacing struct {
	Replace, Trash bool
	Version        uint64 // unless 0, the version that the file in a cluster must have, or the write gets dfs.Conflict
}

// The ways of Replacing that ask for no version.
var (
	Keep    = Replacing{}                           // the write fails
	ForGood = Replacing{Replace: true}              // no trash: the user was told first, or it stays as a version
	ToTrash = Replacing{Replace: true, Trash: true} // like ForGood where there is no trash
)

// Destination is where a restore writes. Paths are relative to it, so that the first entry has "".
// It follows no symbolic link out of itself, and is safe for concurrent use after Begin.
// Write, Link and Finish return posix.ErrNotKept if they have made the entry, but could not set all its metadata.
// A dry run calls only Begin and Find, of a Destination that was told to change nothing.
type Destination interface {
	// Begin makes the top directory, or the parent of a single file, and tells whether that directory is empty.
	Begin(ctx context.Context, top *archive.Entry, parents Parents) (empty bool, err error)
	// Mkdir makes a directory, or accepts an existing one. From then on, the directory grants no more access than
	// the archived one. With replace, Mkdir removes a file that is in the way.
	Mkdir(ctx context.Context, dir *archive.Entry, replace bool) error
	// Find returns what is at the path of an entry, or nil if nothing is.
	Find(ctx context.Context, e *archive.Entry) (*Existing, error)
	// Write makes a file or a symbolic link appear whole, with its attributes.
	Write(ctx context.Context, e *archive.Entry, content Content, how Replacing) error
	// Link makes e a hard link to the entry with the path to, which was written before.
	Link(ctx context.Context, e *archive.Entry, to string, how Replacing) error
	// Finish gives a directory its attributes, after all that is in it.
	Finish(ctx context.Context, dir *archive.Entry, replace bool) error
}

// Partial returns the temporary path under which a Destination writes a file before it renames the file to name.
// The path is the same in each restore, so the next restore removes what a crash has left.
func Partial(name string) string {
	sum := sha256.Sum256([]byte(path.Base(name)))
	return path.Join(path.Dir(name), fmt.Sprintf(".dfs-restore-%x", sum[:12]))
}

// RestoreOptions are for Restore.
type RestoreOptions struct {
	Point    string // the beginning of an ID; "" for the newest
	Path     string // relative to the point, without a slash at either end; "" for all of it
	Force    bool   // replace what is in the way
	MendOnly bool   // of a cluster: repair what has lost chunks, and change nothing else
	DryRun   bool

	// Planned is told of each file that a dry run would restore, replace or rewrite. Failed is told of each file
	// that is left out. Only one goroutine at a time calls them.
	Planned  func(action, path string)
	Failed   func(err error)
	Skipping func(SkippedTrash) // is told of each file that will skip the trash, before the first is replaced
	Progress *Progress
}

// Restored counts files and symbolic links.
type Restored struct {
	Point   string `json:"point"`
	Files   int64  `json:"files"`
	Bytes   int64  `json:"bytes"`
	Present int64  `json:"already_there"`
	Failed  int64  `json:"failed"` // also directories and pages

	Versions int64    `json:"versions"` // noncurrent ones and delete markers that were written
	LeftOut  []string `json:"left_out"` // kinds of things

	Mended  []string       `json:"mended,omitempty"` // as 'dfs fsck' names them
	Damaged []StillDamaged `json:"still_damaged,omitempty"`

	DamagedSnapshots []string       `json:"damaged_snapshots,omitempty"`
	SkippedTrash     []SkippedTrash `json:"without_trash,omitempty"`
}

// task is the write of an entry, which other writes may wait for. For example, a file waits for its directory, and
// a hard link for the first name of its file.
type task struct {
	entry *archive.Entry
	done  chan struct{}
	ok    bool // valid after done

	version uint64 // of a donor in the cluster (see sharing.go), if ok
}

// succeeded waits for the task, and tells whether it has succeeded.
func (t *task) succeeded() bool {
	<-t.done
	return t.ok
}

// restore is the state of one Restore, or of its rehearsal.
type restore struct {
	RestoreOptions
	reader      *archive.Reader
	to          Destination
	cluster     Cluster // to, if it is one
	workers     *Workers
	mender      *mender // nil unless the destination lets its chunks be repaired
	sameCluster bool    // the point is of that cluster

	parents func(top *archive.Entry) Parents
	begun   bool             // Destination.Begin was called
	empty   bool             // Destination.Begin has found the destination empty
	above   []*task          // a stack of the directories that lead to the current entry, the top directory first
	linked  map[uint64]*task // by inode, the first name of each hard-linked file
	dirs    map[int][]*task  // by depth, the directories for finish
	absent  sync.Map         // in a dry run, the paths of the directories that would be made
	// aliases start the writes of the files with an Entry.Key: S3 objects whose keys are no valid paths. They come
	// last, so that no such object takes the name of a directory.
	aliases []func() error

	sharing      *sharing          // with a cluster
	rehearsal    Rehearsal         // to, if it is one
	skipsTrash   map[string]bool   // by Entry.Path
	versionPages []archive.PageRef // the pages with noncurrent versions, for writeVersions
	versionsLeft int64             // noncurrent versions that the destination cannot take

	mu        sync.Mutex            // guards what follows
	damaged   map[archive.Hash]bool // packs
	postponed []func() error        // see writeOrPostpone
	Restored
}

func newRestore(to Destination, options RestoreOptions) *restore {
	r := &restore{
		RestoreOptions: options, to: to,
		linked: make(map[uint64]*task), dirs: make(map[int][]*task), damaged: make(map[archive.Hash]bool),
	}
	r.cluster, _ = to.(Cluster)
	return r
}

// Restore writes a point, or a part of it, after it has repaired the lost chunks of a cluster. It goes on
// after a damaged file or one that is in the way, and stops at any other error. Repeating it resumes.
func Restore(ctx context.Context, a *archive.Archive, to Destination, options RestoreOptions) (Restored, error) {
	objects, err := choosePoints(ctx, a, options.Point)
	if err != nil {
		return Restored{}, err
	}
	point, err := a.ReadPoint(ctx, objects[len(objects)-1])
	if archive.IsDamage(err) {
		err = dfs.Errorf(dfs.Corrupt, "%w; choose another with --point", err)
	}
	if err != nil {
		return Restored{}, err
	}
	pages, err := a.List(ctx, archive.Pages)
	if err != nil {
		return Restored{}, err
	}
	packs, err := a.List(ctx, archive.Packs)
	if err != nil {
		return Restored{}, err
	}
	r := newRestore(to, options)
	r.Restored.Point = point.ID
	if r.cluster != nil {
		r.mender = newMender(r, a, objects, pages, packs, point.Dir)
		err = r.prepareCluster(ctx, a, point, pages, packs)
	}
	if err == nil && !r.MendOnly {
		err = r.writePoint(ctx, a, point, pages, packs)
	}
	if err == nil && r.mender != nil {
		err = r.mender.report(ctx)
	}
	if err == nil && len(r.damaged) > 0 && !r.DryRun {
		// Ignore a failure, because a restore needs no right to write to the archive.
		_ = recordDamage(ctx, a, slices.Collect(maps.Keys(r.damaged)), nil)
	}
	return r.Restored, err
}

// prepareCluster repairs the lost chunks of the cluster, finds the blobs that files share, and rehearses a forced
// restore.
func (r *restore) prepareCluster(
	ctx context.Context, a *archive.Archive, point *archive.Point, pages, packs archive.Listing,
) error {
	err := r.mender.round(ctx)
	r.sameCluster = point.Cluster == r.cluster.ID() // the ID is known only after the round has asked the cluster
	if errors.As(err, new(CannotMend)) && !r.MendOnly {
		r.mender = nil // restore without the repair
	} else if err != nil {
		return err
	}
	if !r.MendOnly {
		wanted := pagesWith(point.Pages, r.Path)
		if r.sharing, err = findShared(a.ReadPages(ctx, pages, wanted)); err != nil {
			return err
		}
	}
	if r.Force {
		return r.rehearse(ctx, a, point, pages, packs)
	}
	return nil
}

// writePoint writes the current files, then the noncurrent versions, then the attributes of the directories.
func (r *restore) writePoint(ctx context.Context, a *archive.Archive, point *archive.Point, pages, packs archive.Listing) (err error) {
	if r.cluster != nil {
		wholePoint := r.Path == ""
		if err := r.cluster.Start(ctx, point, wholePoint, r.fail); err != nil {
			return err
		}
	}
	r.failOmissions(point)
	r.parents = r.parentsOf(ctx, a, point, pages)
	var writing context.Context
	r.workers, writing = NewWorkers(ctx)
	r.reader = a.NewReader(writing, packs) // so that the failure of one worker cancels the reads of the others
	wanted := pagesWith(point.Pages, r.Path)
	err = r.writeAll(writing, point, a.ReadPages(writing, pages, wanted))
	if err == nil {
		err = r.writeVersions(writing, point, a.ReadPages(writing, pages, r.versionPages))
	}
	err = r.workers.Wait(err)
	r.LeftOut = r.leftOut(point)
	nothingMatched := !r.begun && r.Restored.Failed == 0
	if err == nil && nothingMatched {
		err = dfs.Errorf(dfs.NotFound, "point %s has no %.200q; --path is relative to %.200q", point.ID, r.Path, point.Dir)
	}
	if err != nil || r.DryRun {
		return err
	}
	return r.finish(ctx)
}

// pagesWith returns the pages that may have the entry at the path top, or entries below it.
func pagesWith(pages []archive.PageRef, top string) []archive.PageRef {
	if top == "" {
		return pages
	}
	for len(pages) > 1 && pages[1].First <= top {
		pages = pages[1:]
	}
	end := top + "0" // sorts after every path below top, since "0" is the character after "/"
	for len(pages) > 1 && pages[len(pages)-1].First >= end {
		pages = pages[:len(pages)-1]
	}
	return pages
}

// writeAll writes all wanted entries but the noncurrent versions, whose pages it notes.
func (r *restore) writeAll(ctx context.Context, point *archive.Point, pages iter.Seq2[*archive.Page, error]) error {
	last := "" // the path of the previous entry
	for page, err := range pages {
		if err != nil {
			return err
		}
		if page.Damage != nil {
			r.fail(lostPage(point, page))
			continue
		}
		if last != "" && page.First <= last {
			return overlap(point)
		}
		if slices.ContainsFunc(page.Entries, func(e archive.Entry) bool { return e.Noncurrent() }) {
			r.versionPages = append(r.versionPages, page.PageRef)
		}
		for _, e := range page.Entries {
			last = e.Path
			if !e.Noncurrent() && r.relative(&e) {
				if err := r.start(ctx, &e); err != nil {
					return err
				}
			}
		}
	}
	if err := r.workers.drain(); err != nil {
		return err
	}
	for _, start := range r.aliases {
		if err := start(); err != nil {
			return err
		}
	}
	return r.writePostponed()
}

// relative tells whether an entry lies at or below r.Path, and if so makes its path relative to r.Path.
func (r *restore) relative(e *archive.Entry) (wanted bool) {
	if r.Path == "" {
		return true
	}
	if e.Path == r.Path { // a single file, which takes the name of the destination and so needs no alias
		e.Path, e.Key = "", nil
		return true
	}
	e.Path, wanted = strings.CutPrefix(e.Path, r.Path+"/")
	return wanted
}

// begin prepares the destination for e, the first wanted entry, and makes the top the parent of all others.
func (r *restore) begin(ctx context.Context, e *archive.Entry) (err error) {
	top := e
	if e.Path != "" { // the page with the top directory is damaged
		top = lostDirectory("", e)
	}
	r.begun = true
	if r.empty, err = r.to.Begin(ctx, top, r.parents(top)); err != nil {
		return err
	}
	root := &task{entry: top, done: make(chan struct{}), ok: true}
	close(root.done)
	r.above = []*task{root}
	if isTopDirectory(e) {
		r.dirs[0] = []*task{root}
	}
	return nil
}

func isTopDirectory(e *archive.Entry) bool { return e.Path == "" && e.Type == archive.Directory }

// start hands an entry to a worker, which writes it once its parent directory exists. Entries must come in path
// order.
func (r *restore) start(ctx context.Context, e *archive.Entry) error {
	switch {
	case !r.begun:
		if err := r.begin(ctx, e); err != nil {
			return err
		}
		if isTopDirectory(e) { // begin has made it
			return nil
		}
	// The top entry comes a second time, or it is a file and yet another entry follows.
	case e.Path == "", r.above[0].entry.Type != archive.Directory:
		return dfs.Errorf(dfs.Corrupt, "the point is damaged: %.200q is both a file and a directory", r.Path)
	}
	parent, err := r.parentTask(ctx, e)
	if err != nil {
		return err
	}
	own := &task{entry: e, done: make(chan struct{})}
	var first *task // of a hard link: the task of the file's first name; nil for any other entry
	if e.Type == archive.Directory {
		depth := strings.Count(e.Path, "/")
		r.dirs[depth] = append(r.dirs[depth], own)
		r.above = append(r.above, own)
	} else if e.Links > 1 && e.Key == nil { // an alias is written last, so it takes no part in hard links
		first = r.linked[e.Inode]
		if first == nil {
			r.linked[e.Inode] = own
		}
	}
	submit := func() error {
		return r.workers.Go(e.Size, func() error {
			defer close(own.done)
			if !parent.succeeded() { // the parent's failure is reported already
				return nil
			}
			return r.writeOrPostpone(ctx, own, first)
		})
	}
	if e.Key != nil && e.Type != archive.Directory { // an S3 key that is no valid path; see aliases
		r.aliases = append(r.aliases, submit)
		return nil
	}
	return submit()
}

// parentTask pops r.above down to the directory that holds e, and returns that directory's task. If a damaged page
// has lost the directory's entry, parentTask starts a substitute.
func (r *restore) parentTask(ctx context.Context, e *archive.Entry) (*task, error) {
	innermost := func() *task { return r.above[len(r.above)-1] }
	for !strings.HasPrefix(e.Path, innermost().entry.Path) {
		r.above = r.above[:len(r.above)-1]
	}
	if parent := e.Parent(); parent != innermost().entry.Path {
		if err := r.start(ctx, lostDirectory(parent, e)); err != nil { // this pushes it on r.above
			return nil, err
		}
	}
	return innermost(), nil
}

// storeFailure wraps a failure to read from the archive's store. It ends the restore, whatever its code.
type storeFailure struct{ error }

func (f storeFailure) Unwrap() error { return f.error }

// handleError decides whether the restore goes on after the write of e has returned err. It reports an error that
// concerns only that entry, and then returns nil. It returns any other error.
func (r *restore) handleError(e *archive.Entry, err error) error {
	if err == nil {
		return nil
	}
	if errors.Is(err, posix.ErrNotKept) {
		r.fail(dfs.Errorf(dfs.Invalid, "%.300q is restored, but %w", r.nameOf(e), err))
		return nil
	}
	err = dfs.Errorf(dfs.CodeOf(err), "%.300q is not restored: %w", r.nameOf(e), err)
	if !concernsOneEntry(err) {
		return err
	}
	r.fail(err)
	return nil
}

// nameOf returns the path of an entry in its point.
func (r *restore) nameOf(e *archive.Entry) string {
	if e.Path == "" {
		return r.Path
	}
	return strings.TrimPrefix(r.Path+"/"+e.Label(), "/")
}

// concernsOneEntry tells whether the restore can go on with other entries after an error.
func concernsOneEntry(err error) bool {
	entryCodes := []dfs.Code{
		dfs.Corrupt, dfs.Exists, dfs.IsDirectory, dfs.NotDirectory, dfs.NotEmpty, dfs.IsSymlink, dfs.Invalid, dfs.TooLarge,
		dfs.Forbidden, dfs.Retained, dfs.OverQuota, dfs.Conflict, dfs.ACLsDisabled,
	}
	return slices.Contains(entryCodes, dfs.CodeOf(err)) && !errors.As(err, new(storeFailure))
}

func (r *restore) fail(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.Restored.Failed++
	r.RestoreOptions.Failed(err)
}

// write restores one entry. For a hard link, first is the task of the file's first name; otherwise it is nil.
func (r *restore) write(ctx context.Context, e *archive.Entry, first *task) error {
	if e.Type == archive.Directory {
		return r.mkdir(ctx, e)
	}
	err := r.writeFile(ctx, e, first)
	// Somebody may have written the file since it was examined. A forced restore replaces that edit like any other,
	// so examine and write the file once more.
	code := dfs.CodeOf(err)
	changedMeanwhile := code == dfs.Conflict || code == dfs.Exists
	if changedMeanwhile && r.Force && r.cluster != nil {
		return r.writeFile(ctx, e, first)
	}
	return err
}

// writeFile examines the place of a file or a symbolic link, writes the entry unless it is present, and counts it.
func (r *restore) writeFile(ctx context.Context, e *archive.Entry, first *task) error {
	found, err := r.examine(ctx, e)
	present := found.present
	switch {
	case err != nil: // returned below
	case r.rehearsal != nil:
		err = r.count(ctx, e, found)
	case r.DryRun:
		r.plan(e, found)
	case present && r.cluster != nil:
		r.sharing.offer(e, found.existing.Version) // later files may share its chunks
		err = r.cluster.Complete(ctx, e)           // it may lack its lock or its ACL
	case present: // nothing to do
	// A hard link to a file that is written already.
	case first != nil && first.succeeded() && first.entry.Version == e.Version:
		err = r.to.Link(ctx, e, first.entry.Path, found.how)
	case r.cluster != nil:
		err = r.writeSharing(ctx, e, found.how)
	default:
		err = r.to.Write(ctx, e, r.content(e, e.Content), found.how)
	}
	if errors.Is(err, posix.ErrNotKept) { // report the missing metadata, but count the file as written
		err = r.handleError(e, err)
	}
	if err != nil {
		return err
	}
	r.Progress.Items.Add(1)
	r.mu.Lock()
	defer r.mu.Unlock()
	if present {
		r.Present++
	} else if e.Noncurrent() {
		r.Versions++
	} else {
		r.Files++
		r.Bytes += e.Size
	}
	return nil
}

// mkdir makes a directory. A dry run only checks its place, and notes whether it would have to be made.
func (r *restore) mkdir(ctx context.Context, dir *archive.Entry) error {
	if !r.DryRun {
		return r.to.Mkdir(ctx, dir, r.Force)
	}
	existing, err := r.find(ctx, dir)
	if err != nil {
		return err
	}
	if existing != nil && existing.Type != archive.Directory {
		if !r.Force {
			return dfs.Errorf(dfs.Exists, "a file or a link is in its place; give --force to replace that")
		}
		r.plan(dir, finding{existing: existing})
	}
	if existing == nil || existing.Type != archive.Directory {
		r.absent.Store(dir.Path, true)
	}
	if r.cluster != nil {
		r.cluster.Foresee(dir)
	}
	return nil
}

// plan tells what a dry run would do.
func (r *restore) plan(e *archive.Entry, found finding) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case found.present: // nothing to report
	case found.redundant:
		r.Planned("rewrite", r.nameOf(e))
	case found.existing != nil:
		r.Planned("replace", r.nameOf(e))
	default:
		r.Planned("restore", r.nameOf(e))
	}
}

// content yields the bytes of some ranges of a file from the archive, and reads ahead.
func (r *restore) content(e *archive.Entry, ranges []archive.Range) Content {
	return archive.Ahead(readAheadDepth(e), ranges, func(part archive.Range) (Range, error) {
		data, err := r.readRange(r.reader, part)
		return Range{part.At, data}, err
	})
}

// readRange reads a range from the archive, and notes its pack in r.damaged if the pack is damaged.
func (r *restore) readRange(reader *archive.Reader, part archive.Range) ([]byte, error) {
	data, err := reader.Read(part)
	if archive.IsDamage(err) {
		r.mu.Lock()
		r.damaged[part.Pack] = true
		r.mu.Unlock()
	} else if err != nil {
		err = storeFailure{err}
	}
	r.Progress.Bytes.Add(int64(len(data)))
	return data, err
}

// finish gives the directories their attributes. It begins with the deepest, since the mode of a directory may
// forbid access to those below it.
func (r *restore) finish(ctx context.Context) error {
	for _, depth := range slices.Backward(slices.Sorted(maps.Keys(r.dirs))) {
		workers, ctx := NewWorkers(ctx)
		var err error
		for _, dir := range r.dirs[depth] {
			// A directory without a time is a substitute for a lost entry, and has no attributes to give.
			if !dir.ok || dir.entry.MTime.IsZero() {
				continue
			}
			err = workers.Go(0, func() error { return r.handleError(dir.entry, r.to.Finish(ctx, dir.entry, r.Force)) })
			if err != nil {
				break
			}
		}
		if err := workers.Wait(err); err != nil {
			return err
		}
	}
	return nil
}
