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
	KeepMonthly int           // months, of those that have a point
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
	keep, firstOfMonth bool // firstOfMonth: no earlier point was stored in its month
}

type pruner struct {
	PruneOptions
	archive *archive.Archive
	points  []*candidate // by the store's times
	newest  string       // the highest ID of a point; runs build on that point
	pages   archive.Listing
	packsOf map[archive.Hash][]archive.Hash // by page
	used    map[string]bool                 // paths

	targetBehind bool // the target's clock seems to be, so that what a run is writing would look old

	mu sync.Mutex // guards Pruned
	Pruned
}

// Prune deletes points, and then what nothing uses and is a week old. Only the store's own times,
// which a runner cannot choose, make a point due. It deletes nothing unless it can read all points.
func Prune(ctx context.Context, a *archive.Archive, options PruneOptions) (Pruned, error) {
	p := &pruner{PruneOptions: options, archive: a, packsOf: make(map[archive.Hash][]archive.Hash), used: make(map[string]bool), Points: []string{}}
	for _, step := range []func(context.Context) error{p.choose, p.readPages, p.checkDeletions, p.deletePoints, p.markUsed, p.sweep} {
		if err := step(ctx); err != nil {
			return p.Pruned, err
		}
	}
	return p.Pruned, nil
}

func stopped(damage error) error {
	return dfs.Errorf(dfs.CodeOf(damage), "%w; nothing is pruned while a point cannot be read: repair it, or delete it from the target by hand", damage)
}

// choose reads all points and marks those to keep: the newest, those within KeepWithin, the first of each of the
// last KeepMonthly months that have a point, those of unknown age, and those that history.go keeps.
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
			return stopped(listed.Damage)
		}
		doubt, err := p.doubtAge(ctx, listed)
		if err != nil {
			return err
		}
		if doubt != "" {
			listed.Stored = time.Time{}
			p.Warn(fmt.Sprintf("point %s %s, so its age is unknown; it stays, and counts for no month", listed.Name, doubt))
		}
		p.points, p.newest = append(p.points, &candidate{Listed: listed}), listed.Name
	}
	slices.SortStableFunc(p.points, func(a, b *candidate) int { return a.Stored.Compare(b.Stored) })
	p.doubtNow()
	months := p.KeepMonthly
	for i, c := range slices.Backward(p.points) {
		if c.Stored.IsZero() {
			c.keep = true
			continue
		}
		c.keep = i == len(p.points)-1 || c.Name == p.newest || min(p.Now.Sub(c.Stored), p.Now.Sub(c.Point.Time)) <= p.KeepWithin
		if c.firstOfMonth = i == 0 || month(p.points[i-1].Stored) != month(c.Stored); c.firstOfMonth && months > 0 {
			c.keep, months = true, months-1
		}
	}
	// history.go keeps further points.
	p.keepCopiedMonths()
	p.orderCopies()
	p.keepComplete()
	return nil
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

// doubtAge says why the time at which a point was stored cannot be believed, or returns "". The points
// come in order, so the newest has the last word on targetBehind.
func (p *pruner) doubtAge(ctx context.Context, listed Listed) (why string, _ error) {
	backdated := listed.Stored.IsZero()
	if dater, ok := p.archive.Store.(archive.Dater); ok && !backdated {
		var err error
		if backdated, err = dater.Backdated(ctx, listed.Object); err != nil {
			return "", err
		}
	}
	early := listed.Point.Time.Sub(listed.Stored)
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

// readPages notes the packs of every page.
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
				return stopped(lostPage(c.Point, page))
			}
			p.Progress.Items.Add(1)
			packs := make(map[archive.Hash]bool)
			for i := range page.Entries {
				for b := range page.Entries[i].Blobs {
					if !packs[b.Pack] {
						packs[b.Pack], p.packsOf[page.Name] = true, append(p.packsOf[page.Name], b.Pack)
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
	for i := 1; i < len(p.points) && p.MaxDelete < 100; i++ { // 100% turns the check off
		before, after := p.points[i-1], p.points[i]
		// The points after a month's first were checked when they were pruned, so the gap they left is not checked.
		thinned := before.firstOfMonth && after.Point.Previous != before.Name
		if before.keep && after.keep || thinned || before.Stored.IsZero() {
			continue
		}
		gone, err := p.vanished(ctx, before.Point, after.Point)
		if err != nil {
			return err
		}
		if all := before.Point.Files; tooMany(gone, all, p.MaxDelete) {
			return dfs.Errorf(dfs.Conflict, "%d of %d files have vanished between points %s and %s, more than the %g%% of --max-delete, so nothing is pruned; if that was intended, prune once with --max-delete 100",
				gone, all, before.Name, after.Name, p.MaxDelete)
		}
	}
	return nil
}

// vanished counts the files of the point before that the point after lacks. It reads only the pages that differ.
func (p *pruner) vanished(ctx context.Context, before, after *archive.Point) (int64, error) {
	// only returns the identifying marks (census.go) of the files in the pages that own has and other lacks.
	only := func(own, other *archive.Point) (files []marks, _ error) {
		seen := make(map[archive.PageRef]bool)
		unseen(other.Pages, seen) // called only to fill seen
		for page, err := range p.archive.ReadPages(ctx, p.pages, unseen(own.Pages, seen)) {
			if err = cmp.Or(err, page.Damage); err != nil {
				return nil, err
			}
			for i := range page.Entries {
				if e := &page.Entries[i]; counted(e) {
					files = append(files, marksOf(e))
				}
			}
		}
		return files, nil
	}
	earlier, errBefore := only(before, after)
	later, errAfter := only(after, before)
	var present census
	for _, m := range later {
		present.add(m)
	}
	return present.vanished(earlier), cmp.Or(errBefore, errAfter)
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
		for _, page := range c.Point.Pages {
			if path := archive.Pages + "/" + page.Name.String(); c.keep && !p.used[path] {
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
		all, err := p.archive.Store.List(ctx, dir)
		if err != nil {
			return err
		}
		old := slices.DeleteFunc(all, func(o archive.Object) bool { return o.Stored.IsZero() || p.Now.Sub(o.Stored) <= grace })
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
		if err != nil && !useless(err) {
			return false, err
		}
		return !slices.ContainsFunc(note.Packs, func(pack archive.Hash) bool { return p.used[archive.Packs+"/"+pack.String()] }), nil
	}
	return !p.used[o.Path()], nil
}
