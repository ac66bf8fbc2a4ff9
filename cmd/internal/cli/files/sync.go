package files

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/transfer"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/arguments"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/verb"
)

// remotePrefix marks the sides of a sync that are in the cluster.
const remotePrefix = "dfs:"

func syncCommand(r *verb.Run) *cobra.Command {
	flags := uploadFlags{treeFlags: treeFlags{recursive: true, Options: transfer.Options{Existing: transfer.Overwrite, Preserve: true}}}
	command := &cobra.Command{
		Use:     "sync SRC DST",
		Aliases: []string{"mirror"},
		Short:   "Make one tree like another, and move only what differs",
		Long: `Make DST like SRC, with permissions, times and links. A side in the cluster is
written dfs:/path. Files of the same size and time count as the same; when only the
time differs, their checksums decide. With --json there is a line for each step,
and one with the counts at the end.

` + filterHelp,
		Example: `  dfs sync photos dfs:/photos
  dfs sync --delete --dry-run dfs:/photos photos
  dfs sync dfs:/photos/.snapshot/monday dfs:/old`,
		Args: cobra.ExactArgs(2),
	}
	command.Flags().BoolVar(&flags.Delete, "delete", false, "delete what SRC does not have: into the trash of the cluster, locally for good")
	command.Flags().BoolVarP(&flags.Checksum, "checksum", "c", false, "compare checksums also when size and time are the same")
	command.ValidArgsFunction = completeMixed(r, func(_ int, typed string) bool { return strings.HasPrefix(typed, remotePrefix) })
	return uploading(r, command, &flags, func(ctx context.Context, c *client.Client, args []string) error {
		from, fromCluster := strings.CutPrefix(args[0], remotePrefix)
		to, toCluster := strings.CutPrefix(args[1], remotePrefix)
		move := transfer.CopyTree
		switch {
		case from == "" || to == "" || !fromCluster && !toCluster:
			return arguments.Errorf("both sides need a path, and one must be in the cluster: write it like dfs:/photos")
		case !fromCluster:
			move = transfer.UploadTree
		case !toCluster:
			move = transfer.DownloadTree
		}
		return moveTree(ctx, r, c, move, from, to, &flags.treeFlags)
	})
}
