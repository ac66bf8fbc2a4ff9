package operator

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/arguments"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/verb"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// maxKeptListed is how many chunks are listed at most, in memory with --json.
const maxKeptListed = 4 << 20

func adminKept(run *verb.Run) *cobra.Command {
	var remove bool
	var lose int64
	command := &cobra.Command{
		Use:   "kept",
		Short: "List the chunks of lost histories that DataNodes keep",
		Long: `List the chunks that DataNodes hold of histories that were given up, by a restore
or a recovery. They may belong to files that came after the state which was
brought back, so nobody deletes them.

--delete --yes-i-lose N lets them be deleted; N is how many they are.`,
		Example: `  dfs admin kept
  dfs admin kept --delete --yes-i-lose 12`,
		Args: cobra.NoArgs,
	}
	command.Flags().BoolVar(&remove, "delete", false, "have them deleted")
	command.Flags().Int64Var(&lose, "yes-i-lose", -1, "how many chunks are lost by that; must be the exact number")
	command.RunE = operate(run, func(ctx context.Context, c *admin.Client, _ []string) error {
		switch {
		case !remove && command.Flags().Changed(loseFlag):
			return arguments.Errorf("--yes-i-lose goes with --delete")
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
			return run.Say("%d chunks are let go: they are deleted like other orphans", dropped)
		}
		return listKept(ctx, run, c)
	})
	return command
}

// listKept prints all of them, a page at a time.
func listKept(ctx context.Context, run *verb.Run, c *admin.Client) error {
	whole := admin.Kept{Chunks: []admin.KeptChunk{}}
	last, count := "", 0
	for cursor := ""; ; cursor = whole.Cursor {
		page, err := c.Kept(ctx, cursor)
		if err != nil {
			return err
		}
		for _, k := range page.Chunks {
			if k.Chunk <= last {
				return dfs.Errorf(dfs.Internal, "the list of kept chunks does not move on from %s", last)
			}
			last = k.Chunk
		}
		if count += len(page.Chunks); page.Cursor != "" && len(page.Chunks) == 0 || count > maxKeptListed {
			return dfs.Errorf(dfs.Internal, "the list of kept chunks does not end: %d have come", count)
		}
		whole.Total, whole.Droppable, whole.Cursor = page.Total, page.Droppable, page.Cursor
		if run.JSON {
			whole.Chunks = append(whole.Chunks, page.Chunks...)
		} else if err := printKept(run, page.Chunks, cursor == ""); err != nil {
			return err
		}
		if page.Cursor == "" {
			break
		}
	}
	if run.JSON {
		return run.PrintJSON(whole)
	}
	_, err := fmt.Fprintf(run.Stdout, "\n%d chunks are kept aside, %d of them can be let go\n", whole.Total, whole.Droppable)
	return err
}

func printKept(run *verb.Run, chunks []admin.KeptChunk, first bool) error {
	t := display.NewTable(run.Stdout)
	if first {
		t.Row("CHUNK", "DATANODES")
	}
	for _, k := range chunks {
		t.Row(k.Chunk, joinIDs(k.Nodes))
	}
	return t.Flush()
}
