package files

import (
	"context"
	"path"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/transfer"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func syncCommand(r *subcommand.Run) *cobra.Command {
	flags := uploadFlags{mirror: true, recursive: true, Existing: transfer.Overwrite, Preserve: true}
	command := &cobra.Command{
		Use:     "sync SRC DST",
		Aliases: []string{"mirror"},
		Short:   "Make one tree like another, and copy only what differs",
		Long: `Make DST like SRC, with modes, times, ACLs, extended attributes, holes and links.
Root also keeps owners. A file that cannot get one of those is copied, and counts as failed.
Write a path in the cluster as dfs:/path. A directory SRC becomes DST, with or without a trailing slash.
A file SRC goes into DST if that is a directory or ends in a slash.

Files of the same size and time count as equal. If only the time differs, SHA-256
decides. What sync replaces or deletes in the cluster goes to the trash; local files
are gone for good. Deletion comes last, and is skipped after an error. Sockets and files
that vanish are reported and skipped. A download fails for a device.

` + filterHelp,
		Example: `  dfs sync photos dfs:/photos
  dfs sync --delete --dry-run dfs:/photos photos
  dfs sync --delete --max-delete 100 --exclude-from skip.txt --bwlimit 5M ~ dfs:/home/alice
  dfs sync dfs:/photos/.snapshot/monday dfs:/old`,
		Args: cobra.ExactArgs(2),
	}
	f := command.Flags()
	f.BoolVar(&flags.Delete, "delete", false, "delete what SRC does not have")
	f.Var(countFlag{&flags.MaxDelete}, "max-delete", "delete nothing, and fail, if more than `N` files would be deleted")
	f.BoolVar(&flags.AllowEmptySource, "allow-empty-source", false, "let --delete empty DST when SRC has no files")
	f.BoolVar(&flags.IgnoreErrors, "ignore-errors", false, "let --delete work even after errors")
	f.BoolVar(&flags.Permanent, "permanent", false, "replace and delete in the cluster without using the trash")
	f.BoolVarP(&flags.Checksum, "checksum", "c", false, "compare by SHA-256 even if size and time are the same")
	f.BoolVarP(&flags.IgnoreTimes, "ignore-times", "I", false, "copy every file, without comparing it")
	f.Var((*arguments.Bandwidth)(&flags.BandwidthLimit), "bwlimit", "average `RATE` per second, like 500K or 1.5M; a bare number is KiB, and 0 no limit")
	flags.filters.addScope(command, &flags.Filter)
	command.ValidArgsFunction = completeSides(r)
	return uploading(r, command, &flags, func(ctx context.Context, c *client.Client, args []string) error {
		from, to, isDir, err := parseSides(ctx, c, args)
		switch {
		case err != nil:
			return err
		case isDir && !flags.recursive: // the user has given --recursive=false
			return needsRecursion(from.typed)
		case isDir && flags.Delete && flags.Files == nil: // --delete without --files-from
			if err := refuseAmbiguous(ctx, c, from, to); err != nil {
				return err
			}
		}
		if from.Remote && (f.Changed("replication") || f.Changed("chunk-size")) {
			r.Notice("--replication and --chunk-size apply only to uploads, and are ignored")
		}
		flags.RecurseFiles = f.Changed("recursive") && flags.recursive // only an explicit -r applies to --files-from
		run := transfer.CopyTree
		if !from.Remote {
			run = transfer.UploadTree
		} else if !to.Remote {
			run = transfer.DownloadTree
		}
		return transferTree(ctx, r, c, run, from.Path, to.Path, &flags.treeFlags)
	})
}

func completeSides(r *subcommand.Run) cobra.CompletionFunc {
	return completeMixed(r, func(_ int, typed string) bool { return strings.HasPrefix(typed, remotePrefix) })
}

// refuseAmbiguous stops "sync --delete dfs:/photos ~/". To rsync that means ~/photos, but here it would delete
// everything else in the home directory. It refuses only if DST alone ends in a slash, the two directories have
// different names, and both have visible entries but none in common.
func refuseAmbiguous(ctx context.Context, c *client.Client, from, to side) error {
	onlyDstHasSlash := to.slash && !from.slash
	if !onlyDstHasSlash || from.name() == to.name() {
		return nil
	}
	inTarget, err := to.visibleNames(ctx, c)
	if err != nil || len(inTarget) == 0 {
		return err
	}
	inSource, err := from.visibleNames(ctx, c)
	if err != nil || len(inSource) == 0 { // the transfer itself refuses an empty source; see AllowEmptySource
		return err
	}
	for name := range inSource {
		if inTarget[name] {
			return nil
		}
	}
	return dfs.Errorf(dfs.Invalid, "%s has no name in common with %s, so --delete would delete all that is in it; write SRC as %s/ if you mean that, or DST as %s",
		to.typed, from.typed, from.typed, path.Join(to.typed, from.name()))
}

// countFlag is a flag that takes a number from 0 up. It sets a *int64, which stays nil if the flag is not given.
type countFlag struct{ value **int64 }

func (f countFlag) Type() string   { return "int" }
func (f countFlag) String() string { return "" }

func (f countFlag) Set(text string) error {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < 0 {
		return arguments.Errorf("it must be a whole number, 0 or more")
	}
	*f.value = &n
	return nil
}
