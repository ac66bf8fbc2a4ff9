package sites

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/cmd/internal/cli/arguments"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/verb"
	"github.com/dfs-go/dfs-go/cmd/internal/offsite"
	"github.com/dfs-go/dfs-go/cmd/internal/offsite/archive"
	"github.com/dfs-go/dfs-go/cmd/internal/offsite/site"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/auth/agekey"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Offsite returns the family of subcommands for off-site copies.
func Offsite(r *verb.Run) *cobra.Command {
	family := verb.Family("offsite", "Keep restore points of files at another site",
		runCommand(r), lsCommand(r), verifyCommand(r), restoreCommand(r), pruneCommand(r), forgetCommand(r), keygenCommand(r))
	family.Long = `Keep consistent, incremental and compressed restore points of a directory in a TARGET:

  s3://BUCKET/PREFIX  with AWS_ENDPOINT_URL, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY
  dfs://LOGIN/PATH    in the cluster of 'dfs login --cluster LOGIN'
  PATH                a local directory

Restoring needs only the target, its credential, and the encryption key if there is one.`
	return family
}

// percent is a flag from 0 to 100.
type percent float64

func (p *percent) Set(text string) error {
	value, err := strconv.ParseFloat(strings.TrimSuffix(text, "%"), 64)
	if *p = percent(value); err != nil || !(value >= 0 && value <= 100) {
		return errors.New("that is not a percentage from 0 to 100")
	}
	return nil
}

func (p *percent) String() string { return fmt.Sprint(float64(*p)) }

func (p *percent) Type() string { return "percent" }

func addMaxDelete(command *cobra.Command, value *float64) {
	*value = 20
	command.Flags().Var((*percent)(value), "max-delete", "refuse if more than this share of the files is gone since the previous point; renames do not count")
}

type shownPoint struct {
	ID    string    `json:"id"`
	Time  time.Time `json:"time"`
	Files int64     `json:"files"`
	Bytes int64     `json:"bytes"`

	Versions int64 `json:"versions,omitempty"`
	Omitted  int64 `json:"omitted,omitempty"`
	Keys     bool  `json:"with_keys,omitempty"`
}

func show(p *archive.Point) shownPoint {
	return shownPoint{p.ID, p.Time, p.Files, p.Bytes, p.Versions, p.Omitted, p.Access != nil}
}

func lsCommand(r *verb.Run) *cobra.Command {
	command := &cobra.Command{
		Use:     "ls TARGET",
		Short:   "List the restore points, oldest first",
		Example: `  dfs offsite ls s3://vault/dfs`,
		Args:    cobra.ExactArgs(1),
	}
	command.RunE = addTargetFlags(command).with(r, func(ctx context.Context, a *archive.Archive, _ []string) error {
		points, unreadable := []shownPoint{}, []error(nil)
		for p, err := range offsite.Points(ctx, a) {
			switch {
			case err != nil:
				return err
			case p.Damage != nil:
				unreadable = append(unreadable, p.Damage)
			default:
				points = append(points, show(p.Point))
				if p.Point.Omitted > 0 {
					r.Notice(fmt.Sprintf("point %s lacks %d items that its run could not read", p.Name, p.Point.Omitted))
				}
			}
		}
		if len(points) == 0 && len(unreadable) > 0 { // as with a wrong key
			return unreadable[0]
		}
		var err error
		if r.JSON {
			err = r.PrintJSON(map[string]any{"points": points})
		} else {
			t := display.NewTable(r.Stdout)
			t.Row("ID", "TIME", "FILES", "SIZE")
			for _, p := range points {
				t.Row(p.ID, display.Time(p.Time), fmt.Sprint(p.Files), health.Size(p.Bytes))
			}
			err = t.Flush()
		}
		for _, damage := range unreadable {
			r.Complain(damage)
			err = cmp.Or(err, verb.ErrReported)
		}
		return err
	})
	return command
}

func verifyCommand(r *verb.Run) *cobra.Command {
	command := &cobra.Command{
		Use:   "verify TARGET",
		Short: "Check that the restore points are whole",
		Long: `Check the manifests of all restore points, and that their packs exist with the right size.
Damage gives exit code 1 and names the files. The next run sends their data again, if the
source still has it; older points stay damaged.`,
		Example: `  dfs offsite verify s3://vault/dfs --read-data`,
		Args:    cobra.ExactArgs(1),
	}
	var options offsite.VerifyOptions
	command.Flags().BoolVar(&options.ReadData, "read-data", false, "also download and hash all data")
	command.Flags().StringVar(&options.Point, "point", "", "check only the point whose `ID` begins like this")
	command.RunE = addTargetFlags(command).with(r, func(ctx context.Context, a *archive.Archive, _ []string) error {
		found := []offsite.Damage{}
		options.Warn, options.Found = warner(r), func(d offsite.Damage) {
			switch {
			case r.JSON:
				found = append(found, d)
			case d.Path == "":
				_ = r.Say("%s", d.Problem) // the run fails by itself when its output does
			default:
				_ = r.Say("%s of point %s has data in %s", display.Quoted(d.Path), d.Point, d.Object) // likewise
			}
		}
		progress, stop := showProgress(r, "%d objects checked, %s read")
		options.Progress = progress
		result, err := offsite.Verify(ctx, a, options)
		if stop(); err != nil {
			return err
		}
		err = r.Show(struct {
			offsite.Verified
			Damage []offsite.Damage `json:"damage"`
		}{result, found}, "%d points, %d pages and %d packs checked: %d damaged objects, %d damaged files", result.Points, result.Pages, result.Packs, result.Damaged, result.Files)
		if result.Damaged > 0 {
			return cmp.Or(err, verb.ErrReported)
		}
		return err
	})
	return command
}

func restoreCommand(r *verb.Run) *cobra.Command {
	command := &cobra.Command{
		Use:   "restore TARGET DST",
		Short: "Restore a point into a cluster or a local directory",
		Long: `Make DST, which is dfs:/path or local, the restore point, or the file or directory that
--path names in it. Every byte is checked, and each file appears whole. Nothing is deleted,
and nothing is replaced without --force. After an interruption, run it again.

A cluster gets all attributes, replication, quotas and snapshot schedules. With the grant admin
it also gets bucket settings, versions and object locks, and at dfs:/ the keys of the point.
A local directory gets mode and time, and the owner if you are root.`,
		Example: `  dfs offsite restore s3://vault/dfs dfs:/
  dfs offsite restore /mnt/usb/docs plan.txt --path 2030/plan.txt --point 20300131T12`,
		Args: cobra.ExactArgs(2),
	}
	var options offsite.RestoreOptions
	command.Flags().StringVar(&options.Point, "point", "", "the point whose `ID` begins like this (default: the newest)")
	command.Flags().StringVar(&options.Path, "path", "", "restore only this `PATH`, relative to the archived directory")
	command.Flags().BoolVar(&options.Force, "force", false, "replace files and settings that are in the way")
	cluster := new(site.Destination)
	command.Flags().BoolVar(&cluster.FilesOnly, "files-only", false, "leave out keys, bucket settings, versions, locks and schedules, as for a trial")
	command.Flags().BoolVar(&cluster.AllowWeaker, "allow-weaker", false, "restore storage policies even if their redundancy is lower than that of DST")
	addReplicationFlag(command, &cluster.Replication, "in a cluster, give all files `N` replicas (default: what they had)")
	command.RunE = addTargetFlags(command).with(r, func(ctx context.Context, a *archive.Archive, args []string) error {
		if options.Path = path.Clean(strings.TrimLeft(options.Path, "/")); options.Path == "." {
			options.Path = ""
		} else if _, err := dfs.ParsePath(options.Path); err != nil {
			return arguments.Errorf("--path: %s", err)
		}
		cluster.Force = options.Force
		to, done, err := destination(r, args[0], cluster)
		if err != nil {
			return err
		}
		defer done()
		progress, stop := showProgress(r, "%d files restored, %s read")
		options.Progress, options.Failed = progress, r.Complain
		result, err := offsite.Restore(ctx, a, to, options)
		if stop(); err != nil {
			return err
		}
		r.Notice("not restored: " + strings.Join(result.LeftOut, "; "))
		err = r.Show(result, "point %s: %d files restored (%s), %d already there, %d failed%s", result.Point, result.Files, health.Size(result.Bytes), result.Present, result.Failed, andVersions(result.Versions))
		if result.Failed > 0 {
			return cmp.Or(err, verb.ErrReported)
		}
		return err
	})
	return command
}

func destination(r *verb.Run, text string, cluster *site.Destination) (to offsite.Destination, done func(), err error) {
	if first, _, _ := strings.Cut(text, "/"); !strings.Contains(first, ":") {
		local := &offsite.Local{Path: text, Warn: warner(r)}
		return local, local.Close, nil
	}
	if !strings.HasPrefix(text, "dfs:/") || strings.HasPrefix(text, "dfs://") {
		return nil, nil, arguments.Errorf("DST is dfs:/path, in the cluster that --cluster or --namenodes names, or a local path")
	}
	dir, err := arguments.RemotePath(text)
	if err != nil {
		return nil, nil, err
	}
	c, err := r.Client()
	if err != nil {
		return nil, nil, err
	}
	cluster.Client = c
	cluster.Path = dir.String()
	cluster.Warn = warner(r)
	return cluster, c.Close, nil
}

func pruneCommand(r *verb.Run) *cobra.Command {
	command := &cobra.Command{
		Use:   "prune TARGET",
		Short: "Delete old restore points, and the data that only they use",
		Long: `Delete old restore points, and then the data that no point uses and is a week old. The newest
point always stays, and so does what is locked. A point's age counts from when the target
stored it. If the archive was copied there, --keep-monthly goes by when each point was taken.

Run it on another machine and with another key than 'dfs offsite run', so that whoever takes
over the source cannot delete. It is safe beside a run.`,
		Example: `  dfs offsite prune s3://vault/dfs --dry-run
  dfs offsite prune s3://vault/dfs --keep-within 90d --keep-monthly 24`,
		Args: cobra.ExactArgs(1),
	}
	var options offsite.PruneOptions
	flags := command.Flags()
	flags.DurationVar(&options.KeepWithin, "keep-within", 30*24*time.Hour, "keep all points up to this age")
	flags.IntVar(&options.KeepMonthly, "keep-monthly", 12, "keep the first point of each of the last `N` months that have one")
	flags.BoolVarP(&options.DryRun, "dry-run", "n", false, "only print what would be deleted, ignoring object locks")
	addMaxDelete(command, &options.MaxDelete)
	command.RunE = addTargetFlags(command).with(r, func(ctx context.Context, a *archive.Archive, _ []string) error {
		if options.KeepWithin < 0 || options.KeepMonthly < 0 {
			return arguments.Errorf("--keep-within and --keep-monthly cannot be negative")
		}
		progress, stop := showProgress(r, "%d objects done, %s read")
		options.Now, options.Warn, options.Progress = time.Now(), warner(r), progress
		result, err := offsite.Prune(ctx, a, options)
		stop()
		did := "deleted"
		if options.DryRun {
			did = "would delete"
		}
		for i := 0; i < len(result.Points) && !r.JSON; i++ {
			err = cmp.Or(err, r.Say("%s point %s", did, result.Points[i]))
		}
		if err != nil {
			return err
		}
		return r.Show(result, "%s %d points and %d other objects (%s); %d points stay, %d objects are still locked",
			did, len(result.Points), result.Objects, health.Size(result.Bytes), result.Kept, result.Locked)
	})
	return command
}

func keygenCommand(r *verb.Run) *cobra.Command {
	command := &cobra.Command{
		Use:     "keygen FILE",
		Short:   "Create a key for --encryption-key",
		Long:    `Write a new age key to FILE, which must not exist. A key from age-keygen works as well.`,
		Example: `  dfs offsite keygen offsite.key`,
		Args:    cobra.ExactArgs(1),
	}
	ifNotExists := command.Flags().Bool("if-not-exists", false, "succeed if FILE has a key already, and keep that one")
	command.RunE = func(_ *cobra.Command, args []string) error {
		key, err := archive.NewKey()
		if err != nil {
			return err
		}
		err = agekey.Create(args[0], key)
		exists := *ifNotExists && errors.Is(err, fs.ErrExist)
		if exists {
			if _, err := readKey(args[0]); err != nil {
				return err
			}
		} else if err != nil {
			return dfs.Errorf(dfs.Invalid, "%s cannot be created: %s", args[0], display.SystemReason(err))
		}
		r.Notice("keep a copy of " + args[0] + " away from this site: nothing can be restored without it")
		if !r.JSON {
			return nil
		}
		return r.PrintJSON(verb.WithChanged(map[string]string{"file": args[0]}, !exists))
	}
	return command
}
