package operator

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const nodesAtATime = 16 // DataNodes that are probed in parallel

func nodesCommand(run *subcommand.Run) *cobra.Command {
	var stale, disks bool
	command := &cobra.Command{
		Use:   "nodes",
		Short: "Show the DataNodes",
		Long: `Show the DataNodes: their state, their usage, and their last heartbeat. A DataNode
needs attention if it is unresponsive and not drained, is unreachable, or rejects
writes for a reason other than being full. The reason is shown in parentheses:
full, inodes (none left), quota, read_only, silent (its disk is unresponsive),
broken, or reading (it has just started).

A disk that has failed or is missing is named below the table. It does not change
the exit code while its DataNode has another that works, but 'dfs status' then exits 1.

` + staleHelp + "\n\n" + exitHelp,
		Example: "  dfs nodes\n  dfs nodes --disks\n  dfs nodes --json",
		Args:    cobra.NoArgs,
		RunE: operate(run, func(ctx context.Context, c *admin.Client, _ []string) error {
			if disks {
				return listDisks(ctx, run, c)
			}
			nodes, noLeader, err := subcommand.AskStatus(ctx, run, c, stale, c.NodesAs)
			if err != nil {
				return err
			}
			slices.SortFunc(nodes, func(a, b admin.Node) int { return strings.Compare(a.ID, b.ID) })
			status := statusIfAny(ctx, c)
			problems := problemsOfNodes(ctx, c, nodes, status.Servers)
			rows := withFailedDisks(nodes, &status)
			if run.JSON {
				err = run.PrintJSON(map[string][]nodeRow{"nodes": rows})
			} else {
				notes := slices.Concat(warnIfOpen(ctx, c), problems, diskLines(rows), subcommand.AdminNote(ctx, c, problems))
				err = printNodes(run, nodes, notes)
			}
			if err == nil && (noLeader || len(problems) > 0) {
				return subcommand.ErrReported
			}
			return err
		}, subcommand.Unannounced),
	}
	staleFlag(command, &stale)
	command.Flags().BoolVar(&disks, "disks", false, "show each data directory instead: its kind, usage, and progress of loading and scrubbing")
	command.MarkFlagsMutuallyExclusive("stale", "disks")
	return command
}

// statusIfAny returns the cluster's status, or the zero status if that cannot be read: the list of DataNodes is
// worth having without it.
func statusIfAny(ctx context.Context, c *admin.Client) health.Status {
	ctx, cancel := context.WithTimeout(ctx, subcommand.StatusTimeout)
	defer cancel()
	status, err := c.Status(ctx)
	if err != nil {
		return health.Status{}
	}
	return status
}

// nodeRow is a DataNode as --json shows it.
type nodeRow struct {
	admin.Node
	FailedDisks []health.Disk `json:"failed_disks,omitempty"`
}

func withFailedDisks(nodes []admin.Node, status *health.Status) []nodeRow {
	failed := make(map[string][]health.Disk)
	for _, n := range status.DataNodes {
		for _, disk := range n.Disks {
			if disk.Fault() != "" {
				failed[n.ID] = append(failed[n.ID], disk)
			}
		}
	}
	rows := make([]nodeRow, len(nodes))
	for i, n := range nodes {
		rows[i] = nodeRow{Node: n, FailedDisks: failed[n.ID]}
	}
	return rows
}

func diskLines(rows []nodeRow) (lines []string) {
	for _, row := range rows {
		for _, disk := range row.FailedDisks {
			lines = append(lines, fmt.Sprintf("%s: the disk of %s %s; 'dfs status' says what to do", row.ID, disk.Dir, disk.Fault()))
		}
	}
	return lines
}

func printNodes(run *subcommand.Run, nodes []admin.Node, notes []string) error {
	now := time.Now()
	t := display.NewTable(run.Stdout)
	t.Row("ID", "STATE", "WRITABLE", "USED", "FREE", "CAPACITY", "CHUNKS", "HEARTBEAT", "VERSION", "RACK", "URL")
	for _, n := range nodes {
		t.Row(n.ID, stateAndService(n), writable(n), health.Size(n.Used), health.Size(n.Free), health.Size(n.Capacity),
			n.Chunks, display.Age(n.LastHeartbeat, now), n.Version, n.Rack, n.URL)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	return run.PrintLines(notes)
}

// problemsOfNodes returns a sentence for each DataNode that needs attention. If servers is set, the advice names
// the commands for 'dfs server' instead of those for separate daemons.
func problemsOfNodes(ctx context.Context, c *admin.Client, nodes []admin.Node, servers bool) []string {
	advice := "forget it with 'dfs admin forget" // the ID and the closing quote are added below
	if servers {
		advice = "remove it with 'dfs admin server remove"
	}
	problems := make([]string, len(nodes))
	var probes errgroup.Group
	probes.SetLimit(nodesAtATime)
	for i, n := range nodes {
		switch {
		case n.State == admin.StateDown && n.Service == admin.StateDrained: // drained and shut down on purpose
		case n.State == admin.StateDown && n.Healed:
			problems[i] = fmt.Sprintf("%s is down, and its chunks are fully re-replicated: start it again, or %s %s'", n.ID, advice, n.ID)
		case n.State == admin.StateDown:
			problems[i] = fmt.Sprintf("%s is down, and its chunks are not fully re-replicated yet: start it again, or replace it", n.ID)
		case n.State == admin.StateSuspect:
			problems[i] = fmt.Sprintf("%s has been unresponsive for a few seconds: check that it is running and reachable", n.ID)
		case n.Problem != "":
			problems[i] = fmt.Sprintf("%s: %s", n.ID, n.Problem)
		case !n.Writable && n.URL != "":
			probes.Go(func() error {
				// A DataNode that is merely full passes this check, and needs no attention.
				if err := c.CheckDataNode(ctx, n.URL); err != nil {
					problems[i] = fmt.Sprintf("%s rejects writes: %s", n.ID, dfs.MessageOf(err))
				}
				return nil
			})
		}
	}
	_ = probes.Wait() // failures are recorded in problems
	return slices.DeleteFunc(problems, func(problem string) bool { return problem == "" })
}

// stateAndService returns the STATE cell of a DataNode, like "down,draining". It adds the drain state unless the
// state says the same, and "healed" if the DataNode is down and its chunks are fully replicated elsewhere.
func stateAndService(n admin.Node) string {
	text := n.State
	outOfService := n.Service != "" && n.Service != admin.InService // draining or drained
	if outOfService && n.State != n.Service {
		text += "," + n.Service
	}
	if n.Healed && n.Service != admin.StateDrained { // "drained" says as much already
		text += "," + admin.StateHealed
	}
	return text
}

// writable says whether a node takes chunks, and in a word why not.
func writable(n admin.Node) string {
	if n.Writable || n.Reason == "" {
		return yesNo(n.Writable)
	}
	return "no (" + n.Reason + ")"
}

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}
