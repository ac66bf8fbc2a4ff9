package operator

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// snapshotRow is the snapshot of one member, as JSON.
type snapshotRow struct {
	ID    string `json:"id"`
	Index uint64 `json:"index"`
	Error string `json:"error,omitempty"`
}

func adminSnapshot(run *subcommand.Run) *cobra.Command {
	return &cobra.Command{
		Use:   "snapshot",
		Short: "Make every NameNode take a Raft snapshot now",
		Long: `Make every NameNode take a snapshot now, and print the log index that each
snapshot covers. files.json and nodes.json in each meta-dir then hold every
change acknowledged before. It waits up to --timeout for each NameNode; allow
ten seconds for each million files.`,
		Example: "  dfs admin snapshot",
		Args:    cobra.NoArgs,
		RunE: operate(run, func(ctx context.Context, c *admin.Client, _ []string) error {
			group, err := c.Leader(ctx)
			if err != nil {
				return err
			}
			// The leader has applied all that was acknowledged; its snapshot comes
			// first, and the others wait until they have caught up with it.
			slices.SortStableFunc(group.Members, func(x, y admin.Member) int { return leaderFirst(x) - leaderFirst(y) })
			var rows []snapshotRow
			var failure error
			atLeast := uint64(0) // the log index that a member must have applied before its snapshot
			for _, member := range group.Members {
				row := snapshotRow{ID: member.ID}
				row.Index, err = c.Snapshot(ctx, member.URL, atLeast)
				atLeast = max(atLeast, row.Index)
				if err != nil {
					row.Error = err.Error()
					run.Complain(dfs.Errorf(dfs.CodeOf(err), "%s: %w", member.ID, err))
					failure = subcommand.ErrReported
				}
				rows = append(rows, row)
			}
			if err := printSnapshots(run, rows); err != nil {
				return err
			}
			return failure
		}),
	}
}

// leaderFirst is a sort key that puts the leader first.
func leaderFirst(m admin.Member) int {
	if m.Role == admin.RoleLeader {
		return 0
	}
	return 1
}

func printSnapshots(run *subcommand.Run, rows []snapshotRow) error {
	if run.JSON {
		return run.PrintJSON(map[string][]snapshotRow{"members": rows})
	}
	t := display.NewTable(run.Stdout)
	t.Row("ID", "INDEX")
	for _, row := range rows {
		if row.Error == "" {
			t.Row(row.ID, row.Index)
		}
	}
	return t.Flush()
}
