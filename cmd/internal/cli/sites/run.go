package sites

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/client/transfer"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/offsite"
	"github.com/dfs-go/dfs-go/offsite/archive"
	"github.com/dfs-go/dfs-go/offsite/site"
)

const (
	retryAfter = time.Minute // the first pause after a failed run; it doubles with each failure
	gcPercent  = 30          // GOGC during a run, which trades processor time for memory
)

func runCommand(r *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:   "run DIR TARGET",
		Short: "Add a restore point of a directory",
		Long: `Take a snapshot of DIR, send the data that TARGET lacks, and write a restore point. A run
replaces and deletes nothing, and can be killed at any time: the next one resumes.

It needs the grant backup:DIR, and in TARGET only the rights to read and to add. With
backup-all:DIR, it reads regardless of bucket policies. What it cannot read is named and left
out, with exit code 1.`,
		Example: `  dfs offsite run / s3://vault/dfs --every 1h --lock-for 30d --encryption-key offsite.key --with-keys
  dfs offsite run /photos dfs://paris/archives/photos --bwlimit 20M
  dfs offsite run /docs /mnt/usb/docs --exclude '*.tmp' --exclude /cache/`,
		Args: cobra.ExactArgs(2),
	}
	var runner site.Runner
	targetOptions := addTargetFlags(command)
	flags := command.Flags()
	flags.DurationVar(&runner.Every, "every", 0, "keep running, and add a point at this interval; 'dfs status' reports a copy that is two intervals behind")
	flags.DurationVar(&runner.Options.LockFor, "lock-for", 0, "put all that a point uses under S3 object lock in compliance mode, for at least this long")
	flags.Var((*arguments.Bandwidth)(&targetOptions.bandwidth), "bwlimit", "average `RATE` per second to the target, like 500K or 1.5M; a bare number is KiB, and 0 no limit")
	addReplicationFlag(command, &targetOptions.replication, "in a dfs:// target, keep `N` replicas (default: its cluster's)")
	flags.StringArrayVar(&runner.Exclude, "exclude", nil, "leave out what matches `PATTERN`, as in 'dfs sync'; repeatable")
	flags.BoolVar(&runner.WithKeys, "with-keys", false, "also keep all keys, S3 credentials, webhooks and identity providers; needs DIR /, --encryption-key and the grant backup-keys")
	flags.BoolVar(&runner.Unencrypted, "unencrypted", false, "copy without --encryption-key although the cluster requires encryption at rest")
	sameCluster := flags.Bool("allow-same-cluster", false, "accept a TARGET in this very cluster, outside DIR")
	addMaxDelete(command, &runner.Options.MaxDelete)
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		dir, err := arguments.RemotePath(args[0])
		everyErr := checkInterval("--every", runner.Every, flags.Changed("every"), dfs.MaxInterval*time.Second)
		lockErr := checkInterval("--lock-for", runner.Options.LockFor, flags.Changed("lock-for"), maxLock)
		if err := cmp.Or(err, everyErr, lockErr); err != nil {
			return err
		}
		mayCopyKeys := dir.IsRoot() && targetOptions.keyFile != ""
		if runner.WithKeys && !mayCopyKeys {
			return arguments.Errorf("--with-keys needs the directory / and --encryption-key")
		}
		if _, err := transfer.Excluder(runner.Exclude); err != nil {
			return arguments.Errorf("--exclude: %s", err)
		}
		to, err := targetOptions.open(ctx, r, args[1])
		if err != nil {
			return err
		}
		defer to.close()
		to.allowSameCluster = *sameCluster
		runner.Client = c
		runner.Target = to.String()
		runner.Options.Warn = warner(r)
		if os.Getenv("GOGC") == "" { // the heap is mostly an index without pointers, which is cheap to collect
			previous := debug.SetGCPercent(gcPercent)
			defer debug.SetGCPercent(previous)
		}
		if runner.Every == 0 {
			return runOnce(ctx, r, runner, dir, to)
		}
		return repeat(ctx, r, runner.Every, func() error { return runOnce(ctx, r, runner, dir, to) })
	})
	return command
}

const maxLock = 100 * 365 * 24 * time.Hour // the longest retention that S3 allows

// checkInterval checks that d, the value of a flag, lies between a second and most, if the flag was given.
func checkInterval(flag string, d time.Duration, given bool, most time.Duration) error {
	if given && (d < time.Second || d > most) {
		return arguments.Errorf("%s must be between 1s and %dd", flag, most/(24*time.Hour))
	}
	return nil
}

// repeat calls run at the interval every until ctx ends. After a failure, which 'dfs status' shows, it retries
// sooner. It returns an error only if the very first run fails permanently.
func repeat(ctx context.Context, r *subcommand.Run, every time.Duration, run func() error) error {
	backoff := retryAfter
	for first := true; ; first = false {
		next := time.Now().Add(every)
		err := run()
		switch {
		case ctx.Err() != nil:
			return nil
		case err == nil, errors.Is(err, subcommand.ErrReported): // a restore point that omits files counts as success
			backoff = retryAfter
		case first && site.Permanent(err): // refused for its arguments or its key
			return err
		default:
			r.Complain(err)
			next = time.Now().Add(min(backoff, every))
			backoff = min(2*backoff, every)
		}
		debug.FreeOSMemory()
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(time.Until(next)):
		}
	}
}

// runOnce adds one restore point and prints it. It returns subcommand.ErrReported if the point omits something.
func runOnce(ctx context.Context, r *subcommand.Run, runner site.Runner, dir dfs.Path, to *openTarget) (err error) {
	source, err := runner.Client.Stat(ctx, dir.String())
	runner.Dir = cmp.Or(source.Path, dir.String()) // also after an error, because ReportFailure needs it
	if err == nil && !source.IsDir() {
		err = dfs.Errorf(dfs.Invalid, "%s is not a directory", dir)
	}
	if err != nil {
		if site.Permanent(err) { // any other error means that the cluster is unavailable, so a report would fail too
			runner.ReportFailure(ctx, err)
		}
		return err
	}
	// Prepare checks where the target lies, and creates it if the archive is new.
	runner.Prepare = func(ctx context.Context, isNew bool) error {
		if err := checkOffsite(ctx, runner, to); err != nil {
			return err
		}
		if isNew {
			return to.create(ctx)
		}
		return nil
	}
	progress, stop := showProgress(r, "%d files seen, %s sent")
	runner.Options.Progress = progress
	point, err := runner.Run(ctx, to.Archive)
	stop()
	if err != nil {
		return err
	}
	sent := progress.Bytes.Load()
	r.Notice("not in the point: " + strings.Join(point.LeftOut(), "; "))
	asJSON := struct {
		shownPoint
		Sent      int64              `json:"sent_bytes"`
		LeftOut   []string           `json:"left_out"`
		Omissions []archive.Omission `json:"omissions,omitempty"`
	}{newShownPoint(point), sent, point.LeftOut(), point.Omissions}
	err = r.Show(asJSON, "restore point %s: %d files, %s; %s of data sent%s",
		point.ID, point.Files, health.Size(point.Bytes), health.Size(sent), versionsSuffix(point.Versions))
	if incomplete := site.Incomplete(point); incomplete != nil {
		r.Complain(incomplete)
		return cmp.Or(err, subcommand.ErrReported)
	}
	return err
}

func versionsSuffix(count int64) string {
	if count == 0 {
		return ""
	}
	return fmt.Sprintf("; %d noncurrent versions and delete markers", count)
}

// checkOffsite refuses a target that lies in the cluster being copied, unless --allow-same-cluster is given. A
// cluster without a secret, which is for trying things out, only gets a warning. A target inside the copied
// directory is always refused, because the archive would contain itself.
func checkOffsite(ctx context.Context, runner site.Runner, to *openTarget) error {
	if to.locate == nil { // a local directory
		return nil
	}
	targetCluster, targetDir, err := to.locate(ctx)
	if err != nil {
		return err
	}
	if targetCluster == "" || targetCluster != runner.Client.ClusterID() { // another store, or another cluster
		return nil
	}
	insideSource := strings.HasPrefix(targetDir+"/", strings.TrimSuffix(runner.Dir, "/")+"/")
	if insideSource {
		return dfs.Errorf(dfs.Invalid, "%s lies in %s of the same cluster; choose a target at another site, and check AWS_ENDPOINT_URL", to, runner.Dir)
	}
	who, err := admin.New(runner.Client).Whoami(ctx, admin.Current)
	if err != nil {
		return err
	}
	if to.allowSameCluster {
		return nil
	}
	problem := fmt.Sprintf("%s is in the same cluster, and would be lost with it", to)
	if dfs.Mode(who.Mode).HasSecret() {
		return dfs.Errorf(dfs.Invalid, "%s; check AWS_ENDPOINT_URL or the login, or give --allow-same-cluster", problem)
	}
	runner.Options.Warn(problem)
	return nil
}

func forgetCommand(r *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:   "forget DIR TARGET",
		Short: "Remove an off-site copy from 'dfs status'",
		Long: `Remove a copy from 'dfs status' and the metrics. Stop its runner first. The archive stays as it is.
The next run accepts a target that has lost restore points.`,
		Example: `  dfs offsite forget /docs s3://vault/docs`,
		Args:    cobra.ExactArgs(2),
	}
	ifExists := subcommand.IfExists(command, "the copy")
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		dir, err := arguments.RemotePath(args[0])
		if err != nil {
			return err
		}
		target := args[1]
		if target != health.NoOffsiteTarget { // a placeholder that 'dfs status' shows; it cannot be parsed
			to, err := parseLocation(target)
			if err != nil {
				return err
			}
			target = to.String()
		}
		runner := site.Runner{Client: c, Dir: dir.String(), Target: target, Options: offsite.RunOptions{Warn: warner(r)}}
		// Name the directory as runOnce does, by the path that Stat returns, unless the directory is gone.
		if source, err := c.Stat(ctx, runner.Dir); err == nil {
			runner.Dir = source.Path
		}
		changed, err := subcommand.Removed(runner.Forget(ctx), *ifExists)
		if err != nil || !r.JSON {
			return err
		}
		return r.PrintJSON(subcommand.WithChanged(map[string]string{"dir": runner.Dir, "target": runner.Target}, changed))
	})
	return command
}
