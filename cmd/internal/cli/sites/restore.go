package sites

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/offsite"
	"github.com/dfs-go/dfs-go/offsite/archive"
	"github.com/dfs-go/dfs-go/offsite/site"
)

func restoreCommand(r *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:   "restore TARGET DST",
		Short: "Restore a point into a cluster or a local directory, or repair damaged files",
		Long: `Make DST, which is dfs:/path or local, the restore point, or the file or directory that
--path names in it. Every byte is checked, and each file appears whole. Nothing is deleted,
and nothing is replaced without --force. After an interruption, run it again.

In a cluster, what --force replaces goes to the trash. Files for which the free space
leaves no room there are replaced without the trash; the run and --dry-run name them first.

In a cluster it first repairs the files at DST that have lost chunks, from any point that has their
bytes, with their snapshots, versions and hard links. That needs the grant admin. It ends by naming
what is still damaged. --mend-only does nothing else, so it brings back no file that was deleted
or renamed since, and gives exit code 1 if any file stays damaged.

A cluster gets all attributes, replication, quotas and snapshot schedules. With the grant admin
it also gets bucket settings, versions and object locks, and at dfs:/ the keys of the point.
A local directory gets modes, times, ACLs and extended attributes, and owners if you are root.
A file that cannot get one of those, or a hard link, is restored and counts as failed.`,
		Example: `  dfs offsite restore s3://vault/dfs dfs:/
  dfs offsite restore s3://vault/dfs dfs:/ --mend-only --dry-run
  dfs offsite restore /mnt/usb/docs plan.txt --path 2030/plan.txt --point 20300131T12`,
		Args: cobra.ExactArgs(2),
	}
	var options offsite.RestoreOptions
	command.Flags().StringVar(&options.Point, "point", "", "the point whose `ID` begins like this (default: the newest)")
	command.Flags().StringVar(&options.Path, "path", "", "restore only this `PATH`, relative to the archived directory")
	command.Flags().BoolVar(&options.Force, "force", false, "replace files and settings that are in the way")
	command.Flags().BoolVar(&options.MendOnly, "mend-only", false, "only repair the files that have lost chunks; needs the grant admin")
	command.Flags().BoolVarP(&options.DryRun, "dry-run", "n", false, "only print which files would be repaired, restored or replaced")
	cluster := new(site.Destination) // the options for a DST in a cluster
	command.Flags().BoolVar(&cluster.FilesOnly, "files-only", false, "leave out keys, bucket settings, versions, locks and schedules, as for a trial")
	command.Flags().BoolVar(&cluster.AllowWeaker, "allow-weaker", false, "restore storage policies even if their redundancy is lower than that of DST")
	command.Flags().BoolVar(&cluster.Unencrypted, "unencrypted", false, "restore the copy of a cluster that required encryption at rest into one that does not")
	local := new(offsite.Local) // the options for a local DST
	command.Flags().BoolVar(&local.Scope.NoOwner, "no-owner", false, "in a local directory, leave out owners and groups")
	command.Flags().BoolVar(&local.Scope.NoXattrs, "no-xattrs", false, "in a local directory, leave out extended attributes, but not ACLs")
	addReplicationFlag(command, &cluster.Replication, "in a cluster, give all files `N` replicas (default: what they had)")
	command.RunE = addTargetFlags(command).with(r, func(ctx context.Context, a *archive.Archive, args []string) error {
		options.Path = path.Clean(strings.TrimLeft(options.Path, "/"))
		if options.Path == "." { // the whole point
			options.Path = ""
		} else if _, err := dfs.ParsePath(options.Path); err != nil {
			return arguments.Errorf("--path: %s", err)
		}
		dst := args[0] // TARGET is no longer in args
		canMendOnly := strings.HasPrefix(dst, "dfs:") && !options.Force
		if options.MendOnly && !canMendOnly {
			return arguments.Errorf("--mend-only needs a DST in the cluster, such as dfs:/, and does not go with --force")
		}
		cluster.Force = options.Force
		cluster.DryRun = options.DryRun
		local.DryRun = options.DryRun
		to, done, err := destination(r, dst, cluster, local)
		if err != nil {
			return err
		}
		defer done()
		progress, stop := showProgress(r, "%d files restored, %s read")
		options.Progress = progress
		options.Failed = r.Complain
		var planned []plannedFile
		options.Planned = func(action, name string) {
			if r.JSON {
				planned = append(planned, plannedFile{action, name})
			} else {
				_ = r.Say("would %s %s", action, display.Quoted(name)) // Run.Execute reports a failure to print
			}
		}
		warn := warner(r)
		options.Skipping = func(file offsite.SkippedTrash) {
			will := "will"
			if options.DryRun {
				will = "would"
			}
			warn(fmt.Sprintf("%q %s be replaced without the trash: %s", file.Path, will, file.Reason))
		}
		result, err := offsite.Restore(ctx, a, to, options)
		stop()
		if err != nil {
			return err
		}
		return showRestored(r, &options, shownRestore{result, planned})
	})
	return command
}

type plannedFile struct {
	Action string `json:"action"` // restore; replace; or rewrite, for a file that equals the archived one
	Path   string `json:"path"`
}

type shownRestore struct {
	offsite.Restored
	Planned []plannedFile `json:"planned,omitempty"`
}

// showRestored prints the result of a restore. It returns subcommand.ErrReported if a file failed, or if
// --mend-only has left a file damaged.
func showRestored(r *subcommand.Run, options *offsite.RestoreOptions, result shownRestore) (err error) {
	mendVerb, wouldBe, stayVerb := "mended", "", "is still"
	if options.DryRun {
		mendVerb, wouldBe, stayVerb = "would mend", "would be ", "would stay"
	}
	if !r.JSON {
		for _, name := range result.Mended {
			err = cmp.Or(err, r.Say("%s %s", mendVerb, display.Quoted(name)))
		}
	}
	if !options.MendOnly {
		r.Notice("not restored: " + strings.Join(result.LeftOut, "; "))
	}
	for _, file := range result.Damaged {
		r.Complain(dfs.Errorf(dfs.Corrupt, "%.300q %s damaged: %s", file.Path, stayVerb, file.Reason))
	}
	for _, snapshot := range result.DamagedSnapshots {
		r.Complain(dfs.Errorf(dfs.Corrupt, "the snapshot %q %s damaged", snapshot, stayVerb))
	}
	if len(result.Damaged) > 0 {
		warner(r)("delete nothing while a server or a disk is away: its chunks count as lost until it is back; see 'dfs status'")
	}
	mendSummary := fmt.Sprintf("%d files %smended, %d still damaged", len(result.Mended), wouldBe, len(result.Damaged))
	restoreSummary := fmt.Sprintf("point %s: %d files %srestored (%s), %d already there, %d failed%s",
		result.Point, result.Files, wouldBe, health.Size(result.Bytes), result.Present, result.Failed,
		versionsSuffix(result.Versions))
	var summary string
	switch {
	case options.MendOnly:
		summary = mendSummary
	case len(result.Mended)+len(result.Damaged) > 0:
		summary = restoreSummary + "; " + mendSummary
	default:
		summary = restoreSummary
	}
	err = cmp.Or(err, r.Show(result, "%s", summary))
	mendFailed := options.MendOnly && len(result.Damaged) > 0
	if result.Failed > 0 || mendFailed {
		return cmp.Or(err, subcommand.ErrReported)
	}
	return err
}

// destination returns where to restore to, for the argument DST in text. The parameters cluster and local hold the
// flags for the two kinds of DST; it fills in and returns the one that applies. The caller must call done.
func destination(r *subcommand.Run, text string, cluster *site.Destination, local *offsite.Local) (to offsite.Destination, done func(), err error) {
	if first, _, _ := strings.Cut(text, "/"); !strings.Contains(first, ":") { // no scheme: a local path
		local.Path = text
		local.Warn = warner(r)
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
