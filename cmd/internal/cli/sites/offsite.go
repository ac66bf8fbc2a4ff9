package sites

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/auth/agekey"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/offsite"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

// Offsite returns the family of subcommands for off-site copies.
func Offsite(r *subcommand.Run) *cobra.Command {
	family := subcommand.Family("offsite", "Keep restore points of files at another site",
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
	*p = percent(value)
	inRange := value >= 0 && value <= 100 // false for NaN
	if err != nil || !inRange {
		return errors.New("that is not a percentage from 0 to 100")
	}
	return nil
}

func (p *percent) String() string { return fmt.Sprint(float64(*p)) }

func (p *percent) Type() string { return "percent" }

func addMaxDelete(command *cobra.Command, value *float64) {
	*value = 20 // the default, in percent
	command.Flags().Var((*percent)(value), "max-delete", "refuse if more than this share of the files is gone since the previous point; renames do not count")
}

// shownPoint is a restore point as it is printed.
type shownPoint struct {
	ID    string    `json:"id"`
	Time  time.Time `json:"time"`
	Files int64     `json:"files"`
	Bytes int64     `json:"bytes"`

	Versions int64 `json:"versions,omitempty"`  // noncurrent versions and delete markers
	Omitted  int64 `json:"omitted,omitempty"`   // items that its run could not read
	Keys     bool  `json:"with_keys,omitempty"` // it was taken with --with-keys
}

func newShownPoint(p *archive.Point) shownPoint {
	return shownPoint{p.ID, p.Time, p.Files, p.Bytes, p.Versions, p.Omitted, p.Access != nil}
}

func lsCommand(r *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:     "ls TARGET",
		Short:   "List the restore points, oldest first",
		Example: `  dfs offsite ls s3://vault/dfs`,
		Args:    cobra.ExactArgs(1),
	}
	command.RunE = addTargetFlags(command).with(r, func(ctx context.Context, a *archive.Archive, _ []string) error {
		points := []shownPoint{} // not nil, so that JSON has [] for none
		var unreadable []error
		for p, err := range offsite.Points(ctx, a) {
			switch {
			case err != nil:
				return err
			case p.Damage != nil:
				unreadable = append(unreadable, p.Damage)
			default:
				points = append(points, newShownPoint(p.Point))
				if p.Point.Omitted > 0 {
					r.Notice(fmt.Sprintf("point %s lacks %d items that its run could not read", p.Name, p.Point.Omitted))
				}
			}
		}
		if len(points) == 0 && len(unreadable) > 0 { // probably one cause, such as a wrong key: report it once
			return unreadable[0]
		}
		err := printPoints(r, points)
		for _, damage := range unreadable {
			r.Complain(damage)
		}
		if len(unreadable) > 0 {
			return cmp.Or(err, subcommand.ErrReported)
		}
		return err
	})
	return command
}

func printPoints(r *subcommand.Run, points []shownPoint) error {
	if r.JSON {
		return r.PrintJSON(map[string]any{"points": points})
	}
	t := display.NewTable(r.Stdout)
	t.Row("ID", "TIME", "FILES", "SIZE")
	for _, p := range points {
		t.Row(p.ID, display.Time(p.Time), fmt.Sprint(p.Files), health.Size(p.Bytes))
	}
	return t.Flush()
}

func verifyCommand(r *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:   "verify TARGET",
		Short: "Check that the restore points are whole",
		Long: `Check the manifests of all restore points, and that their packs exist with the right size.
Damage gives exit code 1 and names the files. The next run sends their data again, if the
source still has it; older points stay damaged.

Packs in cold storage, such as GLACIER, are counted, and are no damage. With --read-data,
one that is not thawed gives exit code 1.`,
		Example: `  dfs offsite verify s3://vault/dfs --read-data`,
		Args:    cobra.ExactArgs(1),
	}
	var options offsite.VerifyOptions
	command.Flags().BoolVar(&options.ReadData, "read-data", false, "also download and hash all data")
	command.Flags().StringVar(&options.Point, "point", "", "check only the point whose `ID` begins like this")
	command.RunE = addTargetFlags(command).with(r, func(ctx context.Context, a *archive.Archive, _ []string) error {
		found := []offsite.Damage{}
		options.Warn = warner(r)
		options.Found = func(d offsite.Damage) {
			switch {
			case r.JSON:
				found = append(found, d)
			case d.Path == "": // about an object of the archive, not a file
				_ = r.Say("%s", d.Problem) // Run.Execute reports a failure to print
			default:
				_ = r.Say("%s of point %s has data in %s", display.Quoted(d.Path), d.Point, d.Object) // likewise
			}
		}
		progress, stop := showProgress(r, "%d objects checked, %s read")
		options.Progress = progress
		result, err := offsite.Verify(ctx, a, options)
		stop()
		if err != nil {
			return err
		}
		asJSON := struct {
			offsite.Verified
			Damage []offsite.Damage `json:"damage"`
		}{result, found}
		err = r.Show(asJSON, "%d points, %d pages and %d packs checked: %d damaged objects, %d damaged files%s",
			result.Points, result.Pages, result.Packs, result.Damaged, result.Files, coldSuffix(result))
		if result.Damaged > 0 || result.Unread > 0 {
			return cmp.Or(err, subcommand.ErrReported)
		}
		return err
	})
	return command
}

// coldSuffix returns the end of verify's summary, about packs in cold storage, or "".
func coldSuffix(result offsite.Verified) string {
	switch {
	case result.Unread > 0:
		return fmt.Sprintf("; %d packs in cold storage could not be read", result.Unread)
	case result.Cold > 0:
		return fmt.Sprintf("; %d packs are in cold storage", result.Cold)
	}
	return ""
}

func pruneCommand(r *subcommand.Run) *cobra.Command {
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
		options.Now = time.Now()
		options.Warn = warner(r)
		options.Progress = progress
		result, err := offsite.Prune(ctx, a, options)
		stop()
		verb := "deleted"
		if options.DryRun {
			verb = "would delete"
		}
		if !r.JSON { // list the points even if Prune has failed halfway
			for _, point := range result.Points {
				err = cmp.Or(err, r.Say("%s point %s", verb, point))
			}
		}
		if err != nil {
			return err
		}
		return r.Show(result, "%s %d points and %d other objects (%s); %d points stay, %d objects are still locked",
			verb, len(result.Points), result.Objects, health.Size(result.Bytes), result.Kept, result.Locked)
	})
	return command
}

func keygenCommand(r *subcommand.Run) *cobra.Command {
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
		keptExisting := *ifNotExists && errors.Is(err, fs.ErrExist)
		if keptExisting {
			if _, err := readKey(args[0]); err != nil { // the existing file must hold a usable key
				return err
			}
		} else if err != nil {
			return dfs.Errorf(dfs.Invalid, "%s cannot be created: %s", args[0], display.SystemReason(err))
		}
		r.Notice("keep a copy of " + args[0] + " away from this site: nothing can be restored without it")
		if !r.JSON {
			return nil
		}
		return r.PrintJSON(subcommand.WithChanged(map[string]string{"file": args[0]}, !keptExisting))
	}
	return command
}
