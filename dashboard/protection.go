package dashboard

import (
	"cmp"
	"errors"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/s3bucket"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

// protection is the data of the Protection page, besides the status: the snapshot schedules, and the directories
// that snapshots or off-site copies do not fully protect.
type protection struct {
	Time          time.Time                   `json:"time"` // of the cluster
	Schedules     []client.ScheduledDirectory `json:"schedules"`
	MoreSchedules bool                        `json:"more_schedules"`
	Gaps          []gap                       `json:"gaps"`
	MoreGaps      bool                        `json:"more_gaps"` // not all directories were looked at
}

// cover is how well the newest snapshot, or the newest off-site restore point, protects a directory.
type cover int

// The covers, from the worst.
const (
	coverNone    cover = iota // there is no schedule, or no copy
	coverLacking              // all or part of the directory is not in it
	coverOld                  // it is older than two intervals
	coverUnknown              // it is not known whether the copy has all of the directory
	coverWhole                // recent and complete
)

func (c cover) MarshalText() ([]byte, error) {
	return []byte([]string{"none", "lacking", "old", "unknown", "whole"}[c]), nil
}

// gap is a top directory or a bucket that lacks a protection.
type gap struct {
	Path      string `json:"path"`
	Bucket    bool   `json:"bucket"`
	Size      *int64 `json:"size"`
	Snapshots cover  `json:"snapshots"` // versioning counts as snapshots
	Copy      cover  `json:"copy"`
	Schedule  string `json:"schedule"` // the command that sets up snapshots
	Offsite   string `json:"offsite"`  // likewise, a copy
}

// fallsShort tells whether the snapshots or the off-site copy fall short, so that the gap is shown.
func (g gap) fallsShort() bool { return min(g.Snapshots, g.Copy) < coverWhole }

// showProtection looks for gaps among the directories in / and in the root of the buckets.
func showProtection(c *request) (any, error) {
	status, err := c.admin.Status(c.ctx)
	if err != nil {
		return nil, err
	}
	settings, err := s3bucket.ReadSettings(c.ctx, c.admin)
	if err != nil {
		return nil, err
	}
	p := protection{Time: status.Time}
	p.Schedules, p.MoreSchedules, err = c.client.Schedules(c.ctx, "/")
	if refused(err) {
		return nil, dfs.Errorf(dfs.Forbidden, "Snapshot schedules and directories are shown to a key that may read /.")
	}
	if err != nil {
		return nil, err
	}
	bucketRoot := settings.Root()
	for _, parent := range slices.Compact([]string{"/", bucketRoot}) {
		held, err := c.heldBySnapshots(&p, parent)
		if err != nil {
			return nil, err
		}
		entries := c.client.Walk(c.ctx, parent, client.WalkOptions{Shallow: true})
		found, err := collect(entries, maxScannedNames, nameOf, func(e client.Entry) (gap, bool) {
			dir := path.Join(parent, e.Name)
			row := gap{
				Path:      dir,
				Bucket:    parent == bucketRoot && s3meta.IsBucketName(path.Base(dir)),
				Snapshots: max(held[e.Inode], p.coverBySchedule(dir)),
				Copy:      coverByCopies(dir, status.Offsite),
			}
			isCandidate := e.IsDir() && dir != bucketRoot // the buckets are rated one by one instead of their root
			return row, isCandidate && row.fallsShort()
		})
		if err != nil && !errors.Is(err, client.ErrNotFound) { // there may be no buckets yet
			return nil, err
		}
		p.Gaps = append(p.Gaps, found.Rows...)
		if found.Next != "" {
			p.MoreGaps = true
		}
	}
	if err := eachRow(p.Gaps, c.completeGap); err != nil {
		return nil, err
	}
	// Filter again, because completeGap may have found versioning, which closes a gap in the snapshots.
	p.Gaps = slices.DeleteFunc(p.Gaps, func(row gap) bool { return !row.fallsShort() })
	return p, nil
}

// coverOf rates the newest snapshot of a schedule. It is old after two intervals, like an off-site copy in the
// status.
func (p *protection) coverOf(s client.ScheduledDirectory) cover {
	switch {
	case s.Newest.IsZero():
		return coverLacking
	case p.Time.Sub(s.Newest) > 2*time.Duration(s.Seconds)*time.Second:
		return coverOld
	}
	return coverWhole
}

// coverBySchedule rates dir by the schedules alone. A schedule of a directory above counts only as coverLacking,
// because its snapshots may be older than dir; heldBySnapshots looks into them.
func (p *protection) coverBySchedule(dir string) (best cover) {
	for _, s := range p.Schedules {
		if s.Path == dir {
			best = max(best, p.coverOf(s))
		} else if within(dir, s.Path) {
			best = max(best, coverLacking)
		}
	}
	return best
}

// heldBySnapshots finds out which entries of parent are in the newest snapshot of a schedule at or above parent. It
// returns their covers by inode, so that a new directory under an old name does not count as covered.
func (c *request) heldBySnapshots(p *protection, parent string) (map[uint64]cover, error) {
	held := make(map[uint64]cover)
	for _, s := range p.Schedules {
		if !within(parent, s.Path) || s.Newest.IsZero() {
			continue
		}
		snapshot := client.SnapshotPath(s.Path, s.Newest.UTC().Format(dfs.ScheduledSnapshotLayout))
		parentInSnapshot := path.Join(snapshot, strings.TrimPrefix(parent, s.Path))
		entries := c.client.Walk(c.ctx, parentInSnapshot, client.WalkOptions{Shallow: true})
		// collect serves only to bound the scan, so every entry is rejected as a row.
		_, err := collect(entries, 2*maxScannedNames, nameOf, func(e client.Entry) (struct{}, bool) {
			held[e.Inode] = max(held[e.Inode], p.coverOf(s))
			return struct{}{}, false
		})
		if err != nil && !isAbsent(err) {
			return nil, err
		}
	}
	return held, nil
}

// coverByCopies returns the best cover that an off-site copy gives dir, by the content and the age of its newest
// restore point.
func coverByCopies(dir string, copies []health.Offsite) (best cover) {
	for _, offsite := range copies {
		if !within(dir, offsite.Dir) || offsite.Point == "" { // it copies something else, or has no restore point yet
			continue
		}
		gaps := cmp.Or(offsite.Gaps, &health.OffsiteGaps{}) // what the restore point lacks
		switch {
		case slices.Contains(gaps.Paths, dir):
			best = max(best, coverLacking)
		case offsite.IsOld():
			best = max(best, coverOld)
		case gaps.Unknown || len(gaps.Paths) < gaps.Count: // dir may be among the gaps that are not listed
			best = max(best, coverUnknown)
		default:
			return coverWhole
		}
	}
	return best
}

// completeGap adds the size and the commands, and lets versioning stand in for snapshots.
func (c *request) completeGap(row *gap) error {
	config, err := c.client.Bucket(row.Path).Config(c.ctx)
	if err != nil && !refused(err) {
		return err
	}
	if config.Versioning == client.VersioningEnabled {
		row.Snapshots = coverWhole
	}
	row.Offsite = "dfs offsite run " + dfs.ShellQuote(row.Path) + " TARGET --every 1h"
	row.Schedule = "dfs snapshot schedule " + dfs.ShellQuote(row.Path) + " --every 1h --keep 24 --keep-daily 7"
	if strings.Contains(row.Path, "*") { // or dfs would take it for a wildcard
		row.Schedule += " --no-glob"
	}
	row.Size, err = c.sizeOf(row.Path)
	return err
}
