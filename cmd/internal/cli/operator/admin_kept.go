package operator

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// maxKeptListed bounds how many chunks are listed, because --json collects them all in memory.
const maxKeptListed = 4 << 20

func adminKept(run *subcommand.Run) *cobra.Command {
	var remove bool
	var lose int64
	command := &cobra.Command{
		Use:   "kept",
		Short: "List the chunks retained after a restore or a recovery",
		Long: `List chunks that the restored or recovered namespace does not reference. They may
belong to files written after the restored state, so they are not deleted
automatically.

--delete --yes-i-lose N deletes them; N is their number.`,
		Example: `  dfs admin kept
  dfs admin kept --delete --yes-i-lose 12`,
		Args: cobra.NoArgs,
	}
	command.Flags().BoolVar(&remove, "delete", false, "delete them")
	command.Flags().Int64Var(&lose, "yes-i-lose", -1, "the exact number of chunks that --delete removes")
	command.RunE = operate(run, func(ctx context.Context, c *admin.Client, _ []string) error {
		switch {
		case !remove && command.Flags().Changed(loseFlag):
			return arguments.Errorf("--yes-i-lose needs --delete")
		case remove && lose < 0:
			return arguments.Errorf("--delete needs --yes-i-lose N, with the number of chunks that `dfs admin kept` lists")
		case remove:
			dropped, err := c.DropKept(ctx, lose)
			if err != nil {
				return err
			}
			if run.JSON {
				return run.PrintJSON(map[string]int64{"dropped": dropped})
			}
			return run.Say("%d chunks are released and will be deleted like other orphans", dropped)
		}
		return listKept(ctx, run, c)
	})
	return command
}

// listKept prints all retained chunks, a page at a time. It fails if the pages do not advance or do not end.
func listKept(ctx context.Context, run *subcommand.Run, c *admin.Client) error {
	all := admin.Kept{Chunks: []admin.KeptChunk{}} // the totals, and with --json all chunks
	last := ""                                     // the last chunk ID; the IDs must ascend
	count := 0
	for cursor := ""; ; cursor = all.Cursor {
		page, err := c.Kept(ctx, cursor)
		if err != nil {
			return err
		}
		for _, k := range page.Chunks {
			if k.Chunk <= last {
				return dfs.Errorf(dfs.Internal, "the list of retained chunks does not advance from %s", last)
			}
			last = k.Chunk
		}
		count += len(page.Chunks)
		emptyButNotLast := len(page.Chunks) == 0 && page.Cursor != ""
		if emptyButNotLast || count > maxKeptListed {
			return dfs.Errorf(dfs.Internal, "the list of retained chunks does not end: %d received", count)
		}
		all.Total, all.Droppable, all.Cursor = page.Total, page.Droppable, page.Cursor
		if run.JSON {
			all.Chunks = append(all.Chunks, page.Chunks...)
		} else if err := printKept(run, page.Chunks, cursor == ""); err != nil {
			return err
		}
		if page.Cursor == "" {
			break
		}
	}
	if run.JSON {
		return run.PrintJSON(all)
	}
	_, err := fmt.Fprintf(run.Stdout, "\n%d chunks are retained, %d of them can be deleted\n", all.Total, all.Droppable)
	return err
}

func printKept(run *subcommand.Run, chunks []admin.KeptChunk, firstPage bool) error {
	t := display.NewTable(run.Stdout)
	if firstPage {
		t.Row("CHUNK", "DATANODES")
	}
	for _, k := range chunks {
		t.Row(k.Chunk, joinIDs(k.Nodes))
	}
	return t.Flush()
}
