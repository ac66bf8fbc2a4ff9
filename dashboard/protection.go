package dashboard

import (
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

// protection is what the page of that name shows besides the status.
type protection struct {
	Time          time.Time                   `json:"time"` // of the cluster
	Schedules     []client.ScheduledDirectory `json:"schedules"`
	MoreSchedules bool                        `json:"more_schedules"`
	Gaps          []gap                       `json:"gaps"`
	MoreGaps      bool                        `json:"more_gaps"` // not all directories were looked at
}

// gap is a top directory or a bucket that lacks a protection. Each command is "" if it has that one.
type gap struct {
	Path     string `json:"path"`
	Bucket   bool   `json:"bucket"`
	Size     *int64 `json:"size"`
	Schedule string `json:"schedule,omitempty"` // the command for snapshots, unless it has those or versions
	Offsite  string `json:"offsite,omitempty"`  // the command for an off-site copy
}

func showProtection(c *call) (any, error) {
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
	buckets := settings.Root()
	for _, parent := range slices.Compact([]string{"/", buckets}) {
		entries := c.client.Walk(c.ctx, parent, client.WalkOptions{Shallow: true})
		found, err := collect(entries, usageNames, nameOf, func(e client.Entry) (gap, bool) {
			dir := path.Join(parent, e.Name)
			row := findGap(dir, p.Schedules, status.Offsite)
			row.Bucket = parent == buckets && s3meta.IsBucketName(path.Base(dir))
			return row, e.IsDir() && dir != buckets && row.isOpen()
		})
		if err != nil && !errors.Is(err, client.ErrNotFound) { // there may be no buckets yet
			return nil, err
		}
		p.Gaps = append(p.Gaps, found.Rows...)
		p.MoreGaps = p.MoreGaps || found.Next != ""
	}
	if err := eachRow(p.Gaps, c.completeGap); err != nil {
		return nil, err
	}
	p.Gaps = slices.DeleteFunc(p.Gaps, func(row gap) bool { return !row.isOpen() })
	return p, nil
}

func (g gap) isOpen() bool { return g.Schedule != "" || g.Offsite != "" }

// findGap counts what protects a directory as a whole. A copy counts once it has a restore point.
func findGap(dir string, schedules []client.ScheduledDirectory, copies []health.Offsite) gap {
	covers := func(above string) bool { return strings.HasPrefix(dir+"/", strings.TrimSuffix(above, "/")+"/") }
	row := gap{Path: dir}
	if !slices.ContainsFunc(schedules, func(s client.ScheduledDirectory) bool { return covers(s.Path) }) {
		row.Schedule = "dfs snapshot schedule " + dfs.ShellQuote(dir) + " --every 1h --keep 24 --keep-daily 7"
		if strings.Contains(dir, "*") {
			row.Schedule += " --no-glob"
		}
	}
	if !slices.ContainsFunc(copies, func(c health.Offsite) bool {
		return covers(c.Dir) && c.Point != "" && c.Target != health.NoOffsiteTarget
	}) {
		row.Offsite = "dfs offsite run " + dfs.ShellQuote(dir) + " TARGET --every 1h"
	}
	return row
}

// completeGap adds the size, and lets versioning stand in for snapshots.
func (c *call) completeGap(row *gap) error {
	config, err := c.client.Bucket(row.Path).Config(c.ctx)
	if err != nil && !refused(err) {
		return err
	}
	if config.Versioning == client.VersioningEnabled {
		row.Schedule = ""
	}
	row.Size, err = c.sizeOf(row.Path)
	return err
}
