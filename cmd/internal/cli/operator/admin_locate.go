package operator

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func adminLocate(run *subcommand.Run) *cobra.Command {
	var stale bool
	command := &cobra.Command{
		Use:   "locate PATH|CHUNK",
		Short: "Show where the replicas of a file or a chunk are stored",
		Long: `For each chunk of a file or a tree, show which DataNodes hold it, including those that
are down, and in which file on which disk. For a chunk ID (16 hexadecimal digits), also
show the files that use it; write /NAME for a file with such a name.

A replica is held, damaged (in quarantine), absent (its DataNode has not reported the
loss yet), or unknown (its DataNode does not respond). No data is read: use
'dfs admin scrub' for that. --json prints one line for each chunk.`,
		Example: `  dfs admin locate /photos/cat.jpg
  dfs admin locate 00000000000004d2`,
		Args: cobra.ExactArgs(1),
		RunE: operate(run, func(ctx context.Context, c *admin.Client, args []string) error {
			fresh := admin.Current
			if stale {
				fresh = admin.Stale
			}
			if _, err := dfs.ParseChunkID(args[0]); err == nil {
				chunk, err := c.LocateChunk(ctx, args[0], fresh)
				if err != nil {
					return err
				}
				return printChunk(run, chunk)
			}
			return locatePath(ctx, run, c, args[0], fresh)
		}),
	}
	staleFlag(command, &stale)
	return command
}

func locatePath(ctx context.Context, run *subcommand.Run, c *admin.Client, text string, fresh admin.Freshness) error {
	path, err := arguments.RemotePath(text)
	if err != nil {
		return err
	}
	empty := true
	err = c.Locate(ctx, path.String(), fresh, func(chunk admin.Chunk) error {
		empty = false
		return printChunk(run, chunk)
	})
	if err == nil && empty {
		run.Notice(path.String() + " has no chunks")
	}
	return err
}

func printChunk(run *subcommand.Run, chunk admin.Chunk) error {
	if run.JSON {
		return run.PrintLine(chunk)
	}
	lines := []string{fmt.Sprintf("chunk %s: %d bytes, CRC-32C %s", chunk.ID, chunk.Size, chunk.CRC32C)}
	for _, use := range chunk.Files {
		lines = append(lines, fmt.Sprintf("  in %s at byte %d, replication %d", display.Quoted(use.Path), use.Offset, use.Replication))
	}
	switch {
	case chunk.MoreFiles > 0:
		lines = append(lines, fmt.Sprintf("  and in %d more files", chunk.MoreFiles))
	case len(chunk.Files) == 0 && chunk.Code == "":
		lines = append(lines, "  in no file: it belongs to an open upload, or is waiting to be deleted")
	}
	if chunk.Code != "" {
		lines = append(lines, fmt.Sprintf("  a shard of a %s stripe with the parity %s", chunk.Code, strings.Join(chunk.Parity, ", ")))
	}
	if len(chunk.Replicas) == 0 {
		return run.PrintLines(append(lines, "  no DataNode holds it"))
	}
	if err := run.PrintLines(lines); err != nil {
		return err
	}
	t := display.NewTable(run.Stdout)
	t.Row("  NODE", "RACK", "STATE", "REPLICA", "WHERE")
	for _, r := range chunk.Replicas {
		where := r.File + r.Problem // at most one of them is set
		if r.Packed {
			where = fmt.Sprintf("%s at byte %d", r.File, r.Offset)
		}
		t.Row("  "+r.Node, r.Rack, r.NodeState, r.State, where)
	}
	return t.Flush()
}
