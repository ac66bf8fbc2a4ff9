package offsite

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

// A prune chooses the points to keep, checks that no mass deletion of files is about to become permanent, deletes
// the other points, and then deletes the objects that no kept point uses. A point is "due" if no rule keeps it.

// grace is how long an object that nothing uses stays: a run may be about to use it.
const grace = 7 * 24 * time.Hour

// clockTolerance is by how much two clocks may differ before neither is believed. It covers a disk
// that keeps local time.
const clockTolerance = 24 * time.Hour

// maxNewestAge is how old the newest point may be before this machine's clock is doubted.
const maxNewestAge = 30 * 24 * time.Hour

// PruneOptions are for Prune.
type PruneOptions struct {
	Now         time.Time
	KeepWithin  time.Duration // points up to this age stay
	KeepMonthly int           // the first point of a month stays, for this many of the latest months that have a point
	MaxDelete   float64       // as in RunOptions
	DryRun      bool
	Warn        func(message string)
	Progress    *Progress
}

// Pruned is what was deleted, or would be.
type Pruned struct {
	Points  []string `json:"deleted_points"`
	Kept    int      `json:"kept_points"`
	Objects int      `json:"deleted_objects"` // other than points
	Bytes   int64    `json:"deleted_bytes"`
	Locked  int      `json:"locked_objects"` // that stay until their lock ends
}

// candidate is a point with the decision whether it stays.
type candidate struct {
	Listed
	keep         bool
	firstOfMonth bool // it is the first point of its month, by the store's times or by the IDs (history.go)
}

type pruner struct {
	PruneOptions
	archive *archive.Archive
	points  []*candidate // sorted by the store's times; a point of unknown age has the zero time
	newest  string       // the highest ID of a point; runs build on that point
	pages   archive.Listing
	packsOf map[archive.Hash][]archive.Hash // the packs that each page refers to
	used    map[string]bool                 // by Object.Path, the pages and packs that must stay

	// targetBehind says that the clock of the store seems to be behind. The objects that a run is writing would then
	// look old, so sweep deletes nothing.
	targetBehind bool

	mu sync.Mutex // guards Pruned
	Pruned
}

// Prune deletes the points that no rule keeps, and then the unused objects that are a week old. Only the store's own
// times, which a runner cannot choose, make a point due. Prune deletes nothing unless it can read all points.
func Prune(ctx context.Context, a *archive.Archive, options PruneOptions) (Pruned, error) {
	p := &pruner{
		PruneOptions: options, archive: a, Points: []string{},
		packsOf: make(map[archive.Hash][]archive.Hash), used: make(map[string]bool),
	}
	steps := []func(context.Context) error{p.choose, p.readPages, p.checkDeletions, p.deletePoints, p.markUsed, p.sweep}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return p.Pruned, err
		}
	}
	return p.Pruned, nil
}

func cannotPrune(damage error) error {
	return dfs.Errorf(dfs.CodeOf(damage), "%w; nothing is pruned while a point cannot be read: repair it, or delete it from the target by hand", damage)
}

// choose reads all points into p.points, and marks those to keep.
func (p *pruner) choose(ctx context.Context) error {
	objects, err := choosePoints(ctx, p.archive, "")
	if err != nil {
		return err
	}
	for listed, err := range readPoints(ctx, p.archive, objects) {
		if err != nil {
			return err
		}
		if listed.Damage != nil {
			return cannotPrune(listed.Damage)
		}
		doubt, err := p.doubtAge(ctx, listed)
		if err != nil {
			return err
		}
		if doubt != "" {
			listed.Stored = time.Time{}
			p.Warn(fmt.Sprintf("point %s %s, so its age is unknown; it stays, and counts for no month", listed.Name, doubt))
		}
		p.points = append(p.points, &candidate{Listed: listed})
		p.newest = listed.Name // the points come in the order of their IDs
	}
	slices.SortStableFunc(p.points, func(a, b *candidate) int { return a.Stored.Compare(b.Stored) })
	p.doubtNow()
	p.keepByAge()
	// history.go keeps further points.
	p.keepCopiedMonths()
	p.orderCopies()
	p.keepComplete()
	return nil
}

// keepByAge keeps the points of unknown age, the newest point, the points within KeepWithin, and the first point of
// each of the last KeepMonthly months that have a point.
func (p *pruner) keepByAge() {
	monthsLeft := p.KeepMonthly
	for i, c := range slices.Backward(p.points) {
		if c.Stored.IsZero() {
			c.keep = true
			continue
		}
		isNewest := i == len(p.points)-1 || c.Name == p.newest // by the store's times, or by the IDs
		age := min(p.Now.Sub(c.Stored), p.Now.Sub(c.Point.Time))
		c.keep = isNewest || age <= p.KeepWithin
		c.firstOfMonth = i == 0 || month(p.points[i-1].Stored) != month(c.Stored)
		if c.firstOfMonth && monthsLeft > 0 {
			c.keep = true
			monthsLeft--
		}
	}
}

// doubtNow sets p.Now back to the time of the newest point, if that point seems older than maxNewestAge. Either
// the runs have stopped or this machine's clock is ahead, and a wrong clock would make every point due at once.
func (p *pruner) doubtNow() {
	if len(p.points) == 0 || p.KeepWithin == 0 {
		return
	}
	newest := p.points[len(p.points)-1].Stored
	if age := p.Now.Sub(newest); !newest.IsZero() && age > maxNewestAge {
		p.Warn(fmt.Sprintf("the newest point seems %d days old: the runs have stopped, or this machine's clock is ahead; ages count only up to that point", age/(24*time.Hour)))
		p.Now = newest
	}
}

// doubtAge says why the time at which a point was stored cannot be believed, or returns "". It also sets
// p.targetBehind. The caller passes the points in order, so the value for the newest point remains.
func (p *pruner) doubtAge(ctx context.Context, listed Listed) (why string, _ error) {
	backdated := listed.Stored.IsZero()
	if dater, ok := p.archive.Store.(archive.Dater); ok && !backdated {
		var err error
		if backdated, err = dater.Backdated(ctx, listed.Object); err != nil {
			return "", err
		}
	}
	early := listed.Point.Time.Sub(listed.Stored) // how long before its snapshot the point claims to be stored
	p.targetBehind = !backdated && early > clockTolerance
	switch {
	case backdated:
		return "has the attribute mtime", nil
	case p.targetBehind:
		return fmt.Sprintf("was stored %s before it was taken, by the clocks of the target and the cluster", early.Round(time.Hour)), nil
	case listed.Stored.Sub(p.Now) > clockTolerance:
		return "was stored in the future, by the clocks of the target and this machine", nil
	}
	return "", nil
}

func month(t time.Time) string { return t.UTC().Format("2006-01") }

// readPages fills p.packsOf from the pages of all points. It fails if a page is damaged.
func (p *pruner) readPages(ctx context.Context) (err error) {
	if p.pages, err = p.archive.List(ctx, archive.Pages); err != nil {
		return err
	}
	seen := make(map[archive.PageRef]bool)
	for _, c := range p.points {
		for page, err := range p.archive.ReadPages(ctx, p.pages, unseen(c.Point.Pages, seen)) {
			if err != nil {
				return err
			}
			if page.Damage != nil {
				return cannotPrune(lostPage(c.Point, page))
			}
			p.Progress.Items.Add(1)
			added := make(map[archive.Hash]bool)
			for i := range page.Entries {
				for b := range page.Entries[i].Blobs {
					if !added[b.Pack] {
						added[b.Pack] = true
						p.packsOf[page.Name] = append(p.packsOf[page.Name], b.Pack)
					}
				}
			}
		}
	}
	return nil
}

// checkDeletions repeats the deletion check of a run (census.go), because a compromised runner may have skipped
// it. It compares each two successive points of which at least one is due.
func (p *pruner) checkDeletions(ctx context.Context) error {
	enabled := p.MaxDelete < 100
	if !enabled {
		return nil
	}
	for i := 1; i < len(p.points); i++ {
		before, after := p.points[i-1], p.points[i]
		bothStay := before.keep && after.keep
		// An earlier prune has deleted the points that followed the first of a month, and has checked them then.
		// The gap may add up many small deletions, so it is not checked again.
		prunedGap := before.firstOfMonth && after.Point.Previous != before.Name
		orderUnknown := before.Stored.IsZero()
		if bothStay || prunedGap || orderUnknown {
			continue
		}
		gone, err := p.vanished(ctx, before.Point, after.Point)
		if err != nil {
			return err
		}
		all := before.Point.Files
		if tooMany(gone, all, p.MaxDelete) {
			return dfs.Errorf(dfs.Conflict, "%d of %d files have vanished between points %s and %s, more than the %g%% of --max-delete, so nothing is pruned; if that was intended, prune once with --max-delete 100",
				gone, all, before.Name, after.Name, p.MaxDelete)
		}
	}
	return nil
}

// vanished counts the files of the point before that the point after lacks. It reads only the pages that differ.
func (p *pruner) vanished(ctx context.Context, before, after *archive.Point) (int64, error) {
	earlier, errBefore := p.filesInOwnPages(ctx, before, after)
	later, errAfter := p.filesInOwnPages(ctx, after, before)
	var present census
	for _, file := range later {
		present.add(file)
	}
	return present.vanished(earlier), cmp.Or(errBefore, errAfter)
}

// filesInOwnPages returns the fingerprints of the files in the pages that the point own has and other lacks.
func (p *pruner) filesInOwnPages(ctx context.Context, own, other *archive.Point) (files []fingerprints, _ error) {
	seen := make(map[archive.PageRef]bool)
	for _, ref := range other.Pages {
		seen[ref] = true
	}
	for page, err := range p.archive.ReadPages(ctx, p.pages, unseen(own.Pages, seen)) {
		if err = cmp.Or(err, page.Damage); err != nil {
			return nil, err
		}
		for i := range page.Entries {
			if e := &page.Entries[i]; isCounted(e) {
				files = append(files, fingerprintsOf(e))
			}
		}
	}
	return files, nil
}

// remove deletes an object and counts it. It returns false, without an error, for an object that is locked.
func (p *pruner) remove(ctx context.Context, o archive.Object) (gone bool, err error) {
	if !p.DryRun {
		err = p.archive.Store.Delete(ctx, o)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.Progress.Items.Add(1)
	switch {
	case dfs.CodeOf(err) == dfs.Locked:
		p.Locked++
		return false, nil
	case err != nil:
		return false, err
	case o.Dir == archive.Points:
		p.Points = append(p.Points, o.Name)
	default:
		p.Objects++
	}
	p.Bytes += o.Size
	return true, nil
}

// deletePoints deletes the points that are due. A point that is still locked is kept after all, with all it uses.
func (p *pruner) deletePoints(ctx context.Context) error {
	for _, c := range p.points {
		if !c.keep {
			gone, err := p.remove(ctx, c.Object)
			if err != nil {
				return err
			}
			c.keep = !gone
		}
		if c.keep {
			p.Kept++
		}
	}
	return nil
}

// markUsed fills p.used with the pages and packs of the kept points, and the packs of current checkpoints.
func (p *pruner) markUsed(ctx context.Context) error {
	for _, c := range p.points {
		if !c.keep {
			continue
		}
		for _, page := range c.Point.Pages {
			if path := archive.Pages + "/" + page.Name.String(); !p.used[path] {
				p.used[path] = true
				for _, pack := range p.packsOf[page.Name] {
					p.used[archive.Packs+"/"+pack.String()] = true
				}
			}
		}
	}
	checkpoints, err := readCheckpoints(ctx, p.archive, p.newest, p.Warn)
	if err != nil {
		return err
	}
	for c, err := range checkpoints {
		if err != nil {
			return err
		}
		for i := range c.Blobs {
			p.used[archive.Packs+"/"+c.Blobs[i].Pack.String()] = true
		}
	}
	return nil
}

// sweep deletes the unused objects that are older than grace. It begins with the checkpoints and ends with the
// notes, so that no run finds a reference to a deleted object, or a damaged pack without its note.
func (p *pruner) sweep(ctx context.Context) error {
	if p.targetBehind {
		p.Warn("unused data stays until the clocks of the target and the cluster agree on a new point")
		return nil
	}
	for _, dir := range []string{archive.Checkpoints, archive.Points, archive.Pages, archive.Packs, archive.Notes} {
		all, err := p.archive.Store.List(ctx, dir) // unlike Archive.List, this shows unfinished uploads
		if err != nil {
			return err
		}
		mayBeRecent := func(o archive.Object) bool { return o.Stored.IsZero() || p.Now.Sub(o.Stored) <= grace }
		old := slices.DeleteFunc(all, mayBeRecent)
		err = eachObject(ctx, old, func(ctx context.Context, o archive.Object) error {
			garbage, err := p.isGarbage(ctx, o)
			if garbage {
				_, err = p.remove(ctx, o)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// isGarbage tells whether sweep may delete an object that is older than grace.
func (p *pruner) isGarbage(ctx context.Context, o archive.Object) (bool, error) {
	switch {
	case !o.Named(): // of foreign names, only unfinished uploads are deleted
		return strings.HasPrefix(o.Name, archive.PartialPrefix), nil
	case o.Dir == archive.Points: // deletePoints has decided on those
		return false, nil
	case o.Dir == archive.Checkpoints: // useless once there is a newer point
		return !archive.Follows(o, p.newest), nil
	case o.Dir == archive.Notes: // useless once none of its packs is used
		note, err := p.archive.ReadNote(ctx, o)
		if err != nil && !isDamageOrWrongKey(err) {
			return false, err
		}
		isUsed := func(pack archive.Hash) bool { return p.used[archive.Packs+"/"+pack.String()] }
		return !slices.ContainsFunc(note.Packs, isUsed), nil
	}
	return !p.used[o.Path()], nil
}
