package fsm

import (
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/dfs-go/dfs-go/fsm/internal/backups"
	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/codec"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file has the commands and queries for snapshot schedules and for monitoring off-site copies. An off-site
// copy is made outside the NameNodes by a runner, which reports each run here. A point is a restore point: the
// result of one complete run.

// ScheduleSnapshots has the leader take snapshots of a directory. The zero Schedule ends that.
type ScheduleSnapshots struct {
	Path dfs.Path
	dfs.Schedule
}

func (c *ScheduleSnapshots) code(x *codec.Coder) {
	x.Path(&c.Path)
	x.Int(&c.Seconds)
	x.Int(&c.Keep)
	x.Int(&c.KeepDaily)
}

// permit leaves a schedule to the owners of a directory above the scheduled one, as authorizeQuota does for
// quotas.
func (c *ScheduleSnapshots) permit(v View) error {
	if v.maySchedule(c.Path) {
		return nil
	}
	if err := v.Authorize(dfs.RightRead, c.Path); err != nil {
		return err
	}
	return dfs.Errorf(dfs.Forbidden, "key %s may not change the snapshot schedule of %s; that needs own on a directory above it, or admin", v.Key(), c.Path)
}

func (c *ScheduleSnapshots) apply(tx *transaction) (Result, error) {
	dir, err := tx.tree.Directory(c.Path)
	if err != nil {
		return Result{}, err
	}
	directoryExists := func(id uint64) bool {
		_, exists := tx.tree.DirectoryByID(id)
		return exists
	}
	return Result{}, tx.backups.SetSchedule(dir.ID, c.Schedule, directoryExists)
}

// ReportOffsite records that a run of an off-site copy has begun or, if Point is set, has completed that restore
// point.
type ReportOffsite struct {
	Path    dfs.Path // the directory that is copied
	Target  string   // where it is copied to
	Seconds int64    // between two runs; 0 leaves that as it is
	Point   string   // the name of the completed restore point; "" at the beginning of a run
	Taken   int64    // of the point's snapshot, in Unix milliseconds
	Forget  bool     // stop watching the copy instead

	// Whole has the inodes of the directories that the restore point holds completely, among those that
	// OffsiteGaps checks. Nil means that the runner does not report them. It needs dfs.Level012 (level 13).
	Whole *[]uint64
}

func (c *ReportOffsite) code(x *codec.Coder) {
	x.Path(&c.Path)
	codec.Text(x, &c.Target, dfs.MaxTargetLength)
	x.Int(&c.Seconds)
	codec.Text(x, &c.Point, dfs.MaxNameLength)
	x.Int(&c.Taken)
	x.Bool(&c.Forget)
	codec.Tail(x, dfs.Level012, &c.Whole, func(x *codec.Coder, inodes *[]uint64) {
		codec.ListUpTo(x, inodes, dfs.MaxWholeDirectories, func(inode *uint64, x *codec.Coder) { x.Uint(inode) })
	})
}

func (c *ReportOffsite) tailLevel() uint64 {
	if c.Whole != nil {
		return dfs.Level012
	}
	return MinLevel
}

func (c *ReportOffsite) permit(v View) error { return v.Authorize(dfs.RightBackup, c.Path) }

func (c *ReportOffsite) apply(tx *transaction) (Result, error) {
	row := backups.Copy{Dir: c.Path, Target: c.Target, Seconds: c.Seconds, Point: c.Point, Taken: c.Taken}
	if c.Forget {
		return Result{}, tx.backups.Forget(row)
	}
	if !isPlainText(c.Target + " " + c.Point) {
		return Result{}, dfs.Errorf(dfs.Invalid, "the target and the point of a report must be UTF-8 without control characters")
	}
	if c.Whole != nil {
		sorted := slices.Sorted(slices.Values(*c.Whole)) // for the binary search in OffsiteGaps
		row.Whole = slices.DeleteFunc(sorted, func(inode uint64) bool { return inode == 0 })
		row.Surveyed = true
	}
	return Result{}, tx.backups.Report(row, tx.clock)
}

// isPlainText tells whether a text is UTF-8 without control characters.
func isPlainText(text string) bool {
	return utf8.ValidString(text) && !strings.ContainsFunc(text, unicode.IsControl)
}

// ReportOutcome is sent twice for each run of a watched copy. At the beginning it records the runner's Lease, and at
// the end the result. A run whose lease ends before its result is reported has failed.
type ReportOutcome struct {
	Path    dfs.Path
	Target  string
	Problem string // "" after a success
	Lease   uint64 // the token of the lease of a run that begins; 0 at its end
}

func (c *ReportOutcome) code(x *codec.Coder) {
	x.Path(&c.Path)
	codec.Text(x, &c.Target, dfs.MaxTargetLength)
	codec.Text(x, &c.Problem, dfs.MaxProblemLength)
	x.Uint(&c.Lease)
}

func (c *ReportOutcome) permit(v View) error { return v.Authorize(dfs.RightBackup, c.Path) }

func (c *ReportOutcome) apply(tx *transaction) (Result, error) {
	if !isPlainText(c.Problem) {
		return Result{}, dfs.Errorf(dfs.Invalid, "the problem of a report must be UTF-8 without control characters")
	}
	return Result{}, tx.backups.Update(backups.Copy{Dir: c.Path, Target: c.Target}, func(row *backups.Copy) {
		if c.Lease != 0 {
			row.Problem = tx.problemOf(row) // a run begins: keep showing how the previous run has failed
		} else {
			row.Problem = c.Problem
		}
		row.Lease = c.Lease
	})
}

// problemOf says why the last run of a copy has failed; "" if it has not.
func (s *tables) problemOf(c *backups.Copy) string {
	if _, running := s.leases.Get(c.Lease); c.Lease != 0 && !running {
		return "it was killed, or lost its connection to the cluster"
	}
	return c.Problem
}

// levelOfGrants returns the feature level that a command needs in order to carry these grants.
func levelOfGrants(grants []dfs.Grant) uint64 {
	if slices.Contains(grants, dfs.AllUsers) {
		return dfs.Level012
	}
	if slices.ContainsFunc(grants, func(g dfs.Grant) bool { return g.Right >= dfs.RightBackupAll }) {
		return dfs.ArchiveLevel
	}
	if slices.ContainsFunc(grants, func(g dfs.Grant) bool { return g.Right >= dfs.RightBackup }) {
		return GrantsLevel
	}
	return MinLevel
}

// authorizeSnapshot authorizes taking or deleting a snapshot of a directory. That needs the right to write, except
// that the grant backup is enough for the snapshots of the caller's own off-site runs.
func (v View) authorizeSnapshot(path dfs.Path, name string) error {
	if dfs.IsOffsiteSnapshot(name, v.Key()) && v.May(dfs.RightBackup, path) {
		return nil
	}
	if err := v.Authorize(dfs.RightWrite, path); err != nil {
		return err
	}
	return v.authorizeSnapshotName(path, name)
}

// mayLockOffsite tells whether a path is the lock of off-site runs for a directory that the caller may back up. The
// lock lies in the directory's dfs.SnapshotDir, where no file can be, so it keeps nobody from a file.
func (v View) mayLockOffsite(path dfs.Path) bool {
	isOffsiteLock := strings.HasPrefix(path.Name(), dfs.OffsitePrefix) && path.Parent().Name() == dfs.SnapshotDir
	return isOffsiteLock && v.May(dfs.RightBackup, path.Parent().Parent())
}

// ScheduledDirectory is a directory with a snapshot schedule.
type ScheduledDirectory struct {
	Inode uint64
	Path  dfs.Path
	dfs.Schedule
}

// Schedules returns the directories that have a snapshot schedule. It leaves out directories in the trash, whose
// schedules pause.
func (s *State) Schedules() (all []ScheduledDirectory) {
	for _, row := range s.backups.Schedules() {
		text, reachable := s.tree.PathOf(row.Dir)
		path, err := dfs.ParsePath(text + "/") // the slash is for the root, whose text is ""
		if reachable && err == nil {
			all = append(all, ScheduledDirectory{row.Dir, path, row.Schedule})
		}
	}
	return all
}

// SnapshotNames returns the names of the snapshots of the directory with an inode, the oldest first.
func (s *State) SnapshotNames(dir uint64) (names []string) {
	for _, snapshot := range s.tree.Snapshots(dir) {
		names = append(names, snapshot.Name)
	}
	return names
}

// OffsiteCopy is an off-site copy whose lag is watched.
type OffsiteCopy struct {
	Dir     dfs.Path
	Target  string
	Every   time.Duration // 0 when its runs follow no schedule
	Point   string        // the last complete restore point; "" before the first
	Taken   time.Time     // when its snapshot was taken, or else when the first run began
	Problem string        // why the last run has failed, if it has
}

// OffsiteCopies returns the watched off-site copies, sorted by directory and target.
func (s *State) OffsiteCopies() (all []OffsiteCopy) {
	for _, c := range s.backups.Copies() {
		all = append(all, OffsiteCopy{
			Dir: c.Dir, Target: c.Target, Every: time.Duration(c.Seconds) * time.Second,
			Point: c.Point, Taken: time.UnixMilli(c.Taken).UTC(), Problem: s.problemOf(c),
		})
	}
	return all
}

// OffsiteGaps returns the directories that the last restore point of a copy lacks, or holds only in part. It
// checks the copied directory itself and, where the copy covers their parent, the top-level directories and the
// S3 buckets, which lie in bucketsDir. The result known is false if the runner has not reported what the restore
// point holds.
func (s *State) OffsiteGaps(of OffsiteCopy, bucketsDir dfs.Path) (gaps []dfs.Path, known bool) {
	c, _ := s.backups.Get(backups.Copy{Dir: of.Dir, Target: of.Target})
	if c == nil || !c.Surveyed { // Surveyed: a report has brought Whole
		return nil, false
	}
	isGap := func(n *tree.Inode) bool {
		_, whole := slices.BinarySearch(c.Whole, n.ID)
		return n.Directory && !whole
	}
	parents := slices.Compact([]dfs.Path{dfs.Root, bucketsDir}) // the two may be the same
	for _, parent := range parents {
		dir, err := s.tree.Directory(parent)
		if err != nil || !parent.Within(c.Dir) {
			continue
		}
		names := 0
		s.tree.Children(dir.ID, "", func(n *tree.Inode) bool {
			// bucketsDir itself is left out, because its buckets are checked one by one.
			if path, err := parent.Join(n.Name); err == nil && path != bucketsDir && isGap(n) {
				gaps = append(gaps, path)
			}
			names++
			// A report names at most MaxWholeDirectories, so each of the two parents is checked for half as many.
			return names < dfs.MaxWholeDirectories/2
		})
	}
	// A copy of / that lacks /logs reports /logs, and not also /. The same goes for bucketsDir.
	if len(gaps) > 0 && slices.Contains(parents, c.Dir) {
		return gaps, true
	}
	if dir, err := s.tree.Directory(c.Dir); err == nil && isGap(dir) {
		gaps = append(gaps, c.Dir)
	}
	return gaps, true
}

// Schedule returns the snapshot schedule of a directory, or the zero Schedule if it has none.
func (v View) Schedule(path dfs.Path) (dfs.Schedule, error) {
	if err := v.Authorize(dfs.RightRead, path); err != nil {
		return dfs.Schedule{}, err
	}
	dir, err := v.state.tree.Directory(path)
	if err != nil {
		return dfs.Schedule{}, err
	}
	return v.state.backups.ScheduleOf(dir.ID), nil
}

// Quotas calls found with each quota at or below a directory, in the order of the inodes. It works in pages: one call
// looks at up to limit of the cluster's quotas, starting at the inode from. It returns the inode at which the next
// page starts, or 0 at the end.
func (v View) Quotas(path dfs.Path, from uint64, limit int, found func(inode uint64, quota dfs.Quota)) (next uint64, err error) {
	if err := v.Authorize(dfs.RightRead, path); err != nil {
		return 0, err
	}
	top, err := v.state.tree.Directory(path)
	if err != nil {
		return 0, err
	}
	return v.state.tree.QuotasWithin(top, from, limit, found), nil
}

// Aliases calls fn with each alias in a directory that sorts behind after, and with the rest of the key that the alias
// stands for, until fn returns false. See tree.Tree.Aliases.
func (v View) Aliases(path dfs.Path, after string, fn func(name, rest string) bool) error {
	if err := v.Authorize(dfs.RightRead, path); err != nil {
		return err
	}
	return v.state.tree.Aliases(path, after, fn)
}
