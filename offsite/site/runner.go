package site

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
	"github.com/dfs-go/dfs-go/offsite"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

const (
	lockTTL  = 20 * time.Second
	lockWait = 30 * time.Second // outlasts the lock of a dead runner
	lockPoll = 250 * time.Millisecond
	tidyTime = 10 * time.Second // for deleting the snapshot, also after an interruption
)

// Runner keeps one off-site copy of a directory.
type Runner struct {
	Client   *client.Client
	Dir      string        // without symbolic links
	Target   string        // names the copy in the status
	Every    time.Duration // between two runs, for the status
	Exclude  []string      // patterns of transfer.Filter
	WithKeys bool          // also copy keys, identity providers, S3 credentials and webhooks
	// Unencrypted lets a cluster that requires encryption be copied to an archive without a key.
	Unencrypted bool
	// Prepare checks the target. It may create the target only if isNew, which means that the cluster knows of no
	// restore point there.
	Prepare func(ctx context.Context, isNew bool) error
	Options offsite.RunOptions // MaxDelete, LockFor, Warn and Progress
}

// name returns the name of the runner's lock, which is also the prefix of the names of its snapshots.
func (r *Runner) name() string {
	sum := sha256.Sum256([]byte(r.Target))
	return fmt.Sprintf("%s%x", dfs.OffsitePrefix, sum[:6])
}

// Run makes one restore point, and tells the cluster the result. The point may have omissions.
func (r *Runner) Run(ctx context.Context, a archive.Archive) (point *archive.Point, err error) {
	lease, err := r.lock(ctx)
	if err != nil {
		return nil, err
	}
	err = r.Client.Hold(ctx, lease, func(ctx context.Context) (err error) {
		point, err = r.run(ctx, a, lease)
		if err != nil {
			r.ReportFailure(ctx, err)
		}
		return err
	})
	return point, err
}

// lock takes the lock that allows one run to a target at a time. It waits up to lockWait for another run's.
func (r *Runner) lock(ctx context.Context) (client.Lease, error) {
	host, _ := os.Hostname() // it is only shown
	options := client.LockOptions{Owner: "dfs offsite run on " + host, TTL: lockTTL}
	began := time.Now()
	for attempt := 1; ; attempt++ {
		lease, err := r.Client.Lock(ctx, client.SnapshotPath(r.Dir, r.name()), options)
		switch code := client.CodeOf(err); {
		case code == client.ErrForbidden || code == client.ErrNotFound:
			return lease, dfs.Errorf(dfs.Forbidden, "an off-site copy of %s needs a key with the grant backup:%[1]s", r.Dir)
		case code != client.ErrLocked: // success, or another error
			return lease, err
		case time.Since(began) > lockWait:
			return lease, dfs.Errorf(dfs.Locked, "another run to this target is under way: %w", err)
		case attempt == 1:
			r.Options.Warn("waiting up to 30s for the lock of another run")
		}
		select {
		case <-time.After(lockPoll):
		case <-ctx.Done():
			return lease, context.Cause(ctx)
		}
	}
}

// run makes a restore point under the lock: it takes a snapshot, copies it to the archive, reports the point, and
// deletes the snapshot.
//
// The cluster gets two kinds of reports. The method report registers the copy and its latest point; from the first
// call on, the cluster "watches" the copy, and shows it in 'dfs status'. The method reportOutcome says that a run has
// begun or how it has ended, and has no effect until the copy is watched.
func (r *Runner) run(ctx context.Context, a archive.Archive, lease client.Lease) (*archive.Point, error) {
	r.reportOutcome(ctx, protocol.OutcomeRequest{Lease: lease.Token}) // a run is under way
	options, err := r.plan(ctx, a.Key != nil)
	if err != nil {
		return nil, err
	}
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
	defer func() { // deferred before the snapshot is taken, because a request that fails may still have taken it
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), tidyTime)
		defer cancel()
		if err := r.Client.DeleteSnapshot(ctx, r.Dir, name); err != nil && client.CodeOf(err) != client.ErrNotFound {
			r.Options.Warn(fmt.Sprintf("the snapshot %s stays until the next run: %s", name, err))
		}
	}()
	s3Root := cmp.Or(options.Scope.Config[clusterconfig.S3Root.Name], dfs.BucketsDir)
	tree, origin, err := r.takeSnapshot(ctx, name, s3Root)
	if err != nil {
		return nil, err
	}
	options.Unlisted = append(options.Unlisted, tree.omissions...)
	options.Omits = tree.omits
	mayReport := true
	options.Began = func() {
		mayReport = r.report(ctx, client.OffsiteReport{})
		if options.Known == "" { // a first run: the cluster may have ignored the reportOutcome above
			r.reportOutcome(ctx, protocol.OutcomeRequest{Lease: lease.Token})
		}
	}
	point, err := offsite.Run(ctx, a, origin, tree, options)
	if err == nil && mayReport {
		r.record(ctx, point, tree)
	}
	return point, err
}

// record tells the cluster of a new point, which the next run then trusts. A cluster that lacks the
// snapshot may have been rolled back during the run, and is not told.
func (r *Runner) record(ctx context.Context, point *archive.Point, tree *snapshot) {
	if _, err := r.Client.Stat(ctx, tree.path); err != nil {
		r.Options.Warn("'dfs status' will not show this run, since its snapshot cannot be found: " + err.Error())
		return
	}
	r.report(ctx, client.OffsiteReport{Point: point.ID, Taken: point.Time, Whole: tree.wholeIn(point)})
	problem := cmp.Or(problemOf(Incomplete(point)), point.Cold)
	r.reportOutcome(ctx, protocol.OutcomeRequest{Problem: problem})
	// Remove the placeholder of Destination.reportNoCopy. Usually there is none, and the request is refused.
	if err := r.Client.ForgetOffsite(ctx, "/", health.NoOffsiteTarget); err != nil && !refused(err) {
		r.Options.Warn("'dfs status' may go on saying that there is no off-site copy: " + err.Error())
	}
}

// plan prepares the target, and returns the options of the run. Their Scope has what the point holds besides files,
// such as the cluster's settings and keys. The parameter encrypted says that the archive has a key.
func (r *Runner) plan(ctx context.Context, encrypted bool) (options offsite.RunOptions, err error) {
	options = r.Options
	scope := &options.Scope
	if scope.RequiresEncryption, err = requiresEncryption(ctx, r.Client); err != nil {
		return options, err
	}
	if scope.RequiresEncryption && !encrypted && !r.Unencrypted {
		return options, dfs.Errorf(dfs.Invalid, "this cluster requires encryption at rest, and the copy would not be encrypted; give --encryption-key and a new place as the target, or --unencrypted")
	}
	copies, err := knownCopies(ctx, r.Client, r.Dir)
	if err != nil {
		return options, err
	}
	for _, known := range copies {
		if known.Target == r.Target {
			options.Known = known.Point
		}
	}
	if err := r.Prepare(ctx, options.Known == ""); err != nil {
		return options, err
	}
	scope.Excluded = r.Exclude
	scope.Buckets = true
	if scope.Config, err = exportConfig(ctx, r.Client); err != nil {
		return options, err
	}
	var bucket protocol.Bucket // the bucket that Dir is or lies in, if any
	query := url.Values{protocol.QueryPath: {r.Dir}}
	err = call(ctx, r.Client, protocol.GetBucket, leader.Request{Query: query, Out: &bucket})
	if err != nil && !refused(err) {
		return options, err
	}
	scope.InBucket = bucket.Path != "" && bucket.Path != r.Dir
	if !r.WithKeys {
		return options, nil
	}
	scope.Access = new(dfs.ArchivedAccess)
	err = call(ctx, r.Client, protocol.ExportAccess, leader.Request{Out: scope.Access})
	for _, name := range scope.Access.Lost {
		options.Unlisted = append(options.Unlisted, archive.Omission{Path: name, Reason: "its secret is lost; renew or remove it"})
	}
	return options, err
}

// knownCopies returns the off-site copies of a directory that the cluster watches.
func knownCopies(ctx context.Context, c *client.Client, dir string) ([]protocol.KnownCopy, error) {
	var settings protocol.SettingsReply
	err := call(ctx, c, protocol.GetSettings, leader.Request{Query: url.Values{protocol.QueryPath: {dir}}, Out: &settings})
	return settings.Offsite, err
}

// Incomplete returns an error if a point has omissions.
func Incomplete(point *archive.Point) error {
	if point.Omitted == 0 {
		return nil
	}
	first := point.Omissions[0]
	return dfs.Errorf(dfs.Conflict, "restore point %s lacks %d items, such as %.100q: %s", point.ID, point.Omitted, first.Path, first.Reason)
}

// Permanent tells whether a run was refused for its arguments or its key, so that repeating it is in vain.
func Permanent(err error) bool {
	return slices.Contains([]dfs.Code{dfs.Invalid, dfs.WrongCluster, dfs.Forbidden, dfs.Unauthenticated, dfs.NotFound}, dfs.CodeOf(err))
}

// ReportFailure makes 'dfs status' show a failed run. After a Permanent failure, such as a mistyped command, it
// does so only if the cluster already watches the copy.
func (r *Runner) ReportFailure(ctx context.Context, failure error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), tidyTime)
	defer cancel()
	if !Permanent(failure) {
		if mayReport := r.report(ctx, client.OffsiteReport{}); !mayReport {
			return
		}
	}
	r.reportOutcome(ctx, protocol.OutcomeRequest{Problem: problemOf(failure)})
}

// problemOf returns an error as a short, printable text for 'dfs status', and "" for nil.
func problemOf(err error) string {
	if err == nil {
		return ""
	}
	text := dfs.Printable(err.Error())
	return strings.ToValidUTF8(text[:min(len(text), dfs.MaxProblemLength)], "")
}

// reportOutcome tells the cluster the state of a run. It does not warn if the cluster does not watch the copy.
func (r *Runner) reportOutcome(ctx context.Context, result protocol.OutcomeRequest) {
	result.Path, result.Target = r.Dir, r.Target
	if err := call(ctx, r.Client, protocol.ReportOutcome, leader.Request{Body: result}); err != nil && !refused(err) {
		r.Options.Warn("'dfs status' will not show the outcome of this run: " + err.Error())
	}
}

// report tells the cluster of the copy, which the cluster watches from then on. An error is only a warning, since a
// copy that is not watched is better than none. It returns false if the key may not report, so that further reports
// are useless.
func (r *Runner) report(ctx context.Context, report client.OffsiteReport) bool {
	report.Target, report.Every = r.Target, r.Every
	err := r.Client.ReportOffsite(ctx, r.Dir, report)
	if err != nil {
		r.Options.Warn("'dfs status' will not show this run: " + err.Error())
	}
	return client.CodeOf(err) != client.ErrForbidden
}

// deleteSnapshots deletes the snapshots that earlier runs to this target have left.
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
