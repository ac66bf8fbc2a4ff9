package operator

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const upgradeHelp = `The feature level of the cluster says which formats it writes. It stays as it is during an
upgrade, so servers can still be downgraded. Once all NameNodes run the new
version, it is raised after the setting finalize-after (a day by default), or by
'dfs admin upgrade finalize'. After that, no server can be downgraded.

The exit code is 0 if there is nothing to do, 1 if some daemons are not upgraded or
the upgrade must be finalized, and 3 if no NameNode responds.`

func adminUpgrade(run *subcommand.Run) *cobra.Command {
	command := subcommand.Family("upgrade", "Show and finish an upgrade")
	command.Long = command.Short + ".\n\n" + upgradeHelp
	command.AddCommand(&cobra.Command{
		Use:     "status",
		Short:   "Show the versions of all daemons, and whether a downgrade is possible",
		Long:    "Show the versions of all daemons, and whether a downgrade is possible.\n\n" + upgradeHelp,
		Example: "  dfs admin upgrade status",
		Args:    cobra.NoArgs,
		RunE: operate(run, func(ctx context.Context, c *admin.Client, _ []string) error {
			const finalize = false
			return showUpgrade(ctx, run, c, finalize)
		}, subcommand.Unannounced),
	}, &cobra.Command{
		Use:     "finalize",
		Short:   "Raise the feature level, which rules out a downgrade",
		Long:    "Raise the feature level as far as all NameNodes allow, or report what prevents\nthat. You cannot downgrade afterwards.\n\n" + upgradeHelp,
		Example: "  dfs admin upgrade finalize",
		Args:    cobra.NoArgs,
		RunE: operate(run, func(ctx context.Context, c *admin.Client, _ []string) error {
			const finalize = true
			return showUpgrade(ctx, run, c, finalize)
		}, subcommand.Unannounced),
	})
	return command
}

// showUpgrade prints how far the upgrade has come. If finalize is set, it first raises the feature level. It returns
// ErrReported if the operator has something left to do.
func showUpgrade(ctx context.Context, run *subcommand.Run, c *admin.Client, finalize bool) error {
	var changed bool
	// WhileLed gives up before --timeout if there is no leader.
	reply, err := subcommand.WhileLed(ctx, c, func(ctx context.Context) (reply admin.Upgrade, err error) {
		if !finalize {
			return c.Upgrade(ctx)
		}
		level := func() (any, error) {
			upgrade, err := c.Upgrade(ctx)
			return upgrade.Level, err
		}
		changed, err = run.Changes(level, func() (err error) {
			reply, err = c.Finalize(ctx)
			return err
		})
		return reply, err
	})
	switch {
	case dfs.CodeOf(err) == dfs.UnknownOutcome || dfs.Unanswered(err):
		return subcommand.NoResponse(err)
	case err != nil:
		return err
	}
	reply.Obstacle = obstacle(reply)
	switch {
	case run.JSON && finalize:
		err = run.PrintJSON(subcommand.WithChanged(reply, changed))
	case run.JSON:
		err = run.PrintJSON(reply)
	default:
		err = printUpgrade(run, reply)
	}
	if err == nil && !upgraded(reply) {
		return subcommand.ErrReported
	}
	return err
}

// obstacle says why the feature level cannot be raised, or returns "". A leader that runs an earlier version knows
// no higher level, and so reports no obstacle. If another member does support a higher level, obstacle names the
// members that are still to be upgraded.
func obstacle(reply admin.Upgrade) string {
	if reply.Obstacle != "" {
		return reply.Obstacle
	}
	// Next is the highest level that all members support.
	anyIsNewer := slices.ContainsFunc(reply.Members, func(m admin.Daemon) bool { return m.MaxLevel > reply.Next })
	if !anyIsNewer {
		return ""
	}
	var obstacles []string
	for _, m := range reply.Members {
		if m.MaxLevel <= reply.Level {
			obstacles = append(obstacles, fmt.Sprintf("%s runs version %s: upgrade it", m.ID, m.Version))
		}
	}
	return strings.Join(obstacles, "; ")
}

// upgraded tells whether the operator has nothing left to do: all daemons are upgraded, and the feature level is
// raised or the leader will raise it by itself.
func upgraded(reply admin.Upgrade) bool {
	automatic := reply.FinalizeIn >= 0 // the leader will raise the level by itself
	mustFinalize := reply.Next > reply.Level && !automatic
	if reply.Obstacle != "" || mustFinalize {
		return false
	}
	return len(outdatedDataNodes(reply)) == 0
}

// outdatedDataNodes returns the DataNodes that have responded and are still to be upgraded.
func outdatedDataNodes(reply admin.Upgrade) (names []string) {
	for _, node := range reply.DataNodes {
		if node.Problem == "" && node.MaxLevel < reply.Next {
			names = append(names, string(node.ID))
		}
	}
	return names
}

func printUpgrade(run *subcommand.Run, reply admin.Upgrade) error {
	t := display.NewTable(run.Stdout)
	t.Row("ID", "ROLE", "VERSION", "LEVELS", "PROBLEM")
	for _, daemons := range []struct {
		role dfs.Role
		all  []admin.Daemon
	}{{dfs.RoleNameNode, reply.Members}, {dfs.RoleDataNode, reply.DataNodes}} {
		for _, m := range daemons.all {
			version, levels := m.Version, fmt.Sprintf("%d to %d", m.MinLevel, m.MaxLevel)
			switch {
			case m.Problem != "":
				version, levels = "", ""
			case version == "":
				version = "an earlier one"
			}
			t.Row(m.ID, daemons.role, version, levels, m.Problem)
		}
	}
	if err := t.Flush(); err != nil {
		return err
	}
	return run.PrintLines(upgradeLines(reply))
}

func upgradeLines(reply admin.Upgrade) []string {
	var lines []string
	switch {
	case reply.Obstacle != "":
		lines = append(lines, fmt.Sprintf("The cluster is at feature level %d and stays there: %s.", reply.Level, reply.Obstacle))
	case reply.Next <= reply.Level: // Next is the highest level that all members support
		lines = append(lines, fmt.Sprintf("The cluster is at feature level %d, the highest; NameNodes that do not support it cannot join.", reply.Level))
	case reply.FinalizeIn < 0: // it is not raised automatically
		lines = append(lines, fmt.Sprintf("The cluster is at feature level %d and all NameNodes support level %d: you can downgrade until 'dfs admin upgrade finalize'.", reply.Level, reply.Next))
	default:
		left := (time.Duration(reply.FinalizeIn) * time.Millisecond).Round(time.Second)
		lines = append(lines, fmt.Sprintf("The cluster is at feature level %d and all NameNodes support level %d: you can downgrade for another %s, or until 'dfs admin upgrade finalize'.", reply.Level, reply.Next, left))
	}
	for _, id := range outdatedDataNodes(reply) {
		lines = append(lines, fmt.Sprintf("%s runs an earlier version: upgrade it.", id))
	}
	return lines
}
