package site

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/offsite"
	"github.com/dfs-go/dfs-go/cmd/internal/offsite/archive"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	lockTTL  = 20 * time.Second
	lockWait = 30 * time.Second // outlasts the lock of a dead runner
	lockPoll = 250 * time.Millisecond
	tidyTime = 10 * time.Second // for deleting the snapshot, also after an interruption
)

// Runner keeps one off-site copy of a directory.
type Runner struct {
	Client  *client.Client
	Dir     string // without symbolic links
	Target  string // names the copy in the status
	Every   time.Duration
	Options offsite.RunOptions // without Began
}

// name is that of the lock, and begins those of the snapshots.
func (r *Runner) name() string {
	sum := sha256.Sum256([]byte(r.Target))
	return fmt.Sprintf("%s%x", dfs.OffsitePrefix, sum[:6])
}

// Run makes one restore point.
func (r *Runner) Run(ctx context.Context, a archive.Archive) (point *archive.Point, err error) {
	lease, err := r.lock(ctx)
	if err != nil {
		return nil, err
	}
	err = r.Client.Hold(ctx, lease, func(ctx context.Context) (err error) {
		point, err = r.run(ctx, a)
		return err
	})
	return point, err
}

func (r *Runner) lock(ctx context.Context) (client.Lease, error) {
	host, _ := os.Hostname() // it is only shown
	options := client.LockOptions{Owner: "dfs offsite run on " + host, TTL: lockTTL}
	for began, told := time.Now(), false; ; told = true {
		lease, err := r.Client.Lock(ctx, client.SnapshotPath(r.Dir, r.name()), options)
		switch code := client.CodeOf(err); {
		case code == client.ErrForbidden || code == client.ErrNotFound:
			return lease, dfs.Errorf(dfs.Forbidden, "an off-site copy of %s needs a key with the grant backup:%[1]s", r.Dir)
		case code != client.ErrLocked:
			return lease, err
		case time.Since(began) > lockWait:
			return lease, dfs.Errorf(dfs.Locked, "another run to this target is under way: %w", err)
		case !told:
			r.Options.Warn("waiting up to 30s for the lock of another run")
		}
		select {
		case <-time.After(lockPoll):
		case <-ctx.Done():
			return lease, context.Cause(ctx)
		}
	}
}

func (r *Runner) run(ctx context.Context, a archive.Archive) (*archive.Point, error) {
	who, err := admin.New(r.Client).Whoami(ctx, admin.Current)
	if err != nil {
		return nil, err
	}
	name := r.name() + "-" + strings.ToLower(rand.Text()[:8])
	if who.Key != nil {
		name += "@" + who.Key.ID
	}
	if err := r.deleteSnapshots(ctx); err != nil {
		return nil, err
	}
	defer func() { // also after a request of unknown outcome
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), tidyTime)
		defer cancel()
		if err := r.Client.DeleteSnapshot(ctx, r.Dir, name); err != nil && client.CodeOf(err) != client.ErrNotFound {
			r.Options.Warn(fmt.Sprintf("the snapshot %s stays until the next run: %s", name, err))
		}
	}()
	tree, origin, err := takeSnapshot(ctx, r.Client, r.Dir, name)
	if err != nil {
		return nil, err
	}
	options, watched := r.Options, true
	options.Began = func(newest *archive.Point) { watched = r.report(ctx, newest) } // the last run may have died before its report
	point, err := offsite.Run(ctx, a, origin, tree, options)
	if err == nil && watched {
		r.report(ctx, point)
	}
	return point, err
}

// report fails no run: a copy that is not watched is better than none. It tells whether another
// report could succeed.
func (r *Runner) report(ctx context.Context, point *archive.Point) bool {
	report := client.OffsiteReport{Target: r.Target, Every: r.Every}
	if point != nil {
		report.Point, report.Taken = point.ID, point.Time
	}
	err := r.Client.ReportOffsite(ctx, r.Dir, report)
	if err != nil {
		r.Options.Warn("'dfs status' will not show this run: " + err.Error())
	}
	return client.CodeOf(err) != client.ErrForbidden
}

// deleteSnapshots removes those that dead runners have left.
func (r *Runner) deleteSnapshots(ctx context.Context) error {
	for e, err := range r.Client.List(ctx, client.SnapshotPath(r.Dir, "")) {
		if err != nil {
			return err
		}
		if strings.HasPrefix(e.Name, r.name()+"-") {
			if err := r.Client.DeleteSnapshot(ctx, r.Dir, e.Name); err != nil {
				r.Options.Warn(fmt.Sprintf("the snapshot %s of an earlier run cannot be deleted: %s", e.Name, err))
			}
		}
	}
	return nil
}

// Forget has the cluster stop watching the copy, and deletes the snapshots that its runs have left.
func (r *Runner) Forget(ctx context.Context) error {
	if err := r.Client.ForgetOffsite(ctx, r.Dir, r.Target); err != nil {
		return err
	}
	if err := r.deleteSnapshots(ctx); client.CodeOf(err) != client.ErrNotFound {
		return err
	}
	return nil
}
