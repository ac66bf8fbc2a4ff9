package backups

import (
	"cmp"
	"math"

	"github.com/dfs-go/dfs-go/fsm/internal/document"
	"github.com/dfs-go/dfs-go/fsm/internal/ordered"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	maxSchedules = 4096
	maxCopies    = 256
)

// Scheduled is the snapshot schedule of the directory with an ID.
type Scheduled struct {
	Dir uint64
	dfs.Schedule
}

// Copy is an off-site copy whose lag is watched. Times are those of the state's clock.
type Copy struct {
	Dir     dfs.Path
	Target  string // where the copy goes
	Seconds int64  // between two runs; 0 when they follow no schedule
	Point   string // the last complete restore point; "" before the first
	Taken   int64  // when the snapshot of Point was taken; without a Point, when the first run began
	Problem string // why the last run has failed; from level 8 on
	Lease   uint64 // token of the lease of a run whose result is not reported yet; from level 8 on

	// Whole has the sorted inodes of the directories that Point holds with all their content. It is valid only
	// if Surveyed says that the runner has reported it. From level 13 on.
	Surveyed bool
	Whole    []uint64
}

func (c *Copy) key() string { return c.Dir.String() + "\x00" + c.Target }

func (c *Copy) unwatched() error {
	return dfs.Errorf(dfs.NotFound, "no off-site copy of %s to %.200q is watched; 'dfs status' lists them", c.Dir, c.Target)
}

// Table is part of the replicated state. Its rows are never changed, only replaced.
type Table struct {
	schedules ordered.Map[uint64, *Scheduled]
	copies    ordered.Map[string, *Copy]
}

// NewTable returns an empty Table.
func NewTable() Table {
	return Table{ordered.NewMap[uint64, *Scheduled](), ordered.NewMap[string, *Copy]()}
}

// Copy returns a Table that later changes of t do not reach.
func (t Table) Copy() Table { return Table{t.schedules.Copy(), t.copies.Copy()} }

// Schedules returns all schedules, also those of directories that are gone.
func (t Table) Schedules() []*Scheduled { return t.schedules.Values() }

// ScheduleOf returns the schedule of a directory, or the zero Schedule if it has none.
func (t Table) ScheduleOf(dir uint64) dfs.Schedule {
	if s, ok := t.schedules.Get(dir); ok {
		return s.Schedule
	}
	return dfs.Schedule{}
}

// SetSchedule sets the schedule of a directory, or removes it if s is zero. If the table is full, SetSchedule first
// drops the schedules of directories that no longer exist.
func (t Table) SetSchedule(dir uint64, s dfs.Schedule, exists func(dir uint64) bool) error {
	if s == (dfs.Schedule{}) {
		t.schedules.Delete(dir)
		return nil
	}
	if err := s.Check(); err != nil {
		return err
	}
	if _, had := t.schedules.Get(dir); !had && t.schedules.Len() >= maxSchedules {
		for _, old := range t.Schedules() {
			if !exists(old.Dir) {
				t.schedules.Delete(old.Dir)
			}
		}
		if t.schedules.Len() >= maxSchedules {
			return dfs.Errorf(dfs.TooLarge, "a cluster has at most %d snapshot schedules; schedule a directory above several", maxSchedules)
		}
	}
	t.schedules.Set(dir, &Scheduled{dir, s})
	return nil
}

// Copies returns the off-site copies, by directory and target.
func (t Table) Copies() []*Copy { return t.copies.Values() }

// Get returns the row with the directory and the target of c.
func (t Table) Get(c Copy) (*Copy, bool) { return t.copies.Get(c.key()) }

// Report records a run of an off-site copy, and begins to watch the copy if it is new. A report without an interval,
// or without a restore point, keeps the earlier value, so a runner that keeps restarting does not reset its lag.
func (t Table) Report(c Copy, now int64) error {
	old, known := t.copies.Get(c.key())
	switch {
	case c.Target == "" || c.Seconds < 0 || c.Seconds > dfs.MaxInterval || c.Taken < 0:
		return dfs.Errorf(dfs.Invalid, "a report needs a target, an interval of at most a year, and a time after 1970")
	case !known && t.copies.Len() >= maxCopies:
		return dfs.Errorf(dfs.TooLarge, "a cluster watches at most %d off-site copies; remove one with 'dfs offsite forget'", maxCopies)
	case !known: // the first report: the lag counts from now
		old = &Copy{Taken: now}
	}
	if c.Point == "" {
		c.Point, c.Taken = old.Point, old.Taken
		c.Surveyed, c.Whole = old.Surveyed, old.Whole
	}
	// Lease and Problem are set through Update, and a report keeps them. But a new restore point clears Problem,
	// because a runner before 0.7.0 reports a success in no other way.
	c.Lease = old.Lease
	if c.Point == old.Point {
		c.Problem = old.Problem
	}
	c.Seconds = cmp.Or(c.Seconds, old.Seconds)
	c.Taken = min(c.Taken, now)
	t.copies.Set(c.key(), &c)
	return nil
}

// Update applies change to the row with the directory and the target of c. Errors: dfs.NotFound.
func (t Table) Update(c Copy, change func(*Copy)) error {
	old, known := t.copies.Get(c.key())
	if !known {
		return c.unwatched()
	}
	row := *old
	change(&row)
	t.copies.Set(c.key(), &row)
	return nil
}

// Forget stops watching a copy.
func (t Table) Forget(c Copy) error {
	if _, known := t.copies.Delete(c.key()); !known {
		return c.unwatched()
	}
	return nil
}

// Code writes the sections of the table into a snapshot, or reads them into a new Table.
func (t Table) Code(x *document.Coder) {
	document.Records(x, "schedules", document.Values(t.schedules.Scan), (*Scheduled).code, func(s *Scheduled) error {
		_, twice := t.schedules.Set(s.Dir, s)
		return cmp.Or(s.Check(), errIfTwice(twice))
	})
	document.Records(x, "offsite", document.Values(t.copies.Scan), (*Copy).code, func(c *Copy) error {
		_, twice := t.copies.Set(c.key(), c)
		return errIfTwice(twice)
	})
}

func errIfTwice(twice bool) error {
	if twice {
		return document.ErrTwice
	}
	return nil
}

func (s *Scheduled) code(x *document.Coder) {
	for x.Fields() {
		document.Number(x, "directory", &s.Dir, math.MaxUint64)
		document.Number(x, "seconds", &s.Seconds, dfs.MaxInterval)
		document.Number(x, "keep", &s.Keep, dfs.MaxKept)
		document.SomeNumber(x, "keep_daily", &s.KeepDaily, dfs.MaxKept)
	}
}

func (c *Copy) code(x *document.Coder) {
	for x.Fields() {
		document.Path(x, "directory", &c.Dir)
		document.Text(x, "target", &c.Target)
		document.SomeNumber(x, "seconds", &c.Seconds, dfs.MaxInterval)
		document.SomeText(x, "point", &c.Point)
		document.Number(x, "taken_ms", &c.Taken, math.MaxInt64)
		document.SomeText(x, "problem", &c.Problem)
		document.SomeNumber(x, "lease", &c.Lease, math.MaxUint64)
		document.SomeBool(x, "surveyed", &c.Surveyed)
		document.SomeNumbers(x, "whole", &c.Whole, math.MaxUint64)
	}
}
