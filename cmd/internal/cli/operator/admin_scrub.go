package operator

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// scrubNoticeInterval is how often --wait says how far a scrub has come.
const scrubNoticeInterval = 5 * time.Second

func adminScrub(run *subcommand.Run) *cobra.Command {
	var wait, stop bool
	command := &cobra.Command{
		Use:   "scrub [NODE|PATH]",
		Short: "Verify the replicas on disk now",
		Long: `Have the DataNodes read replicas from their disks and verify them now: all of the
cluster, those on one DataNode, or those of a file or a tree. Damaged replicas
are quarantined and repaired as usual. A name without a slash is a DataNode
if there is one of that name, and else a path.

Each DataNode reads one chunk at a time. While clients keep it busy, the scrub
gets as much of its time as a repair does. It continues when this command exits
or the leader changes, until it is done, restarted or stopped.

The exit code is 1 when a DataNode could not start, and with --wait when anything
was damaged or could not be checked.`,
		Example: `  dfs admin scrub --wait /photos
  dfs admin scrub host2
  dfs admin scrub --stop`,
		Args: cobra.MaximumNArgs(1),
	}
	command.Flags().BoolVar(&wait, "wait", false, "show the progress, and report what was found")
	command.Flags().BoolVar(&stop, "stop", false, "stop the requested scrubs, on NODE or everywhere")
	command.RunE = operate(run, func(ctx context.Context, c *admin.Client, args []string) error {
		switch {
		case stop && wait:
			return arguments.Errorf("--stop and --wait cannot be used together")
		case stop:
			return stopScrubs(ctx, run, c, args)
		}
		scrub, err := beginScrub(ctx, c, args)
		if err != nil {
			return err
		}
		report := scrub.Report()
		if wait {
			if report, err = scrub.Wait(ctx, scrubProgress(run)); err != nil {
				return dfs.Errorf(dfs.CodeOf(err), "stopped waiting; the DataNodes continue the scrub and log what they find: %w", err)
			}
		}
		if err := printScrub(run, report); err != nil {
			return err
		}
		if !report.Clean {
			return subcommand.ErrReported
		}
		return nil
	})
	return command
}

// beginScrub starts a scrub of the DataNode or the path in args, or of the whole cluster if args is empty. An
// argument without a slash is tried as a DataNode first.
func beginScrub(ctx context.Context, c *admin.Client, args []string) (*admin.Scrub, error) {
	if len(args) == 0 {
		return c.ScrubNodes(ctx)
	}
	path, err := arguments.RemotePath(args[0])
	if err != nil {
		return nil, err
	}
	if strings.Contains(args[0], "/") {
		return c.ScrubPath(ctx, path.String())
	}
	scrub, err := c.ScrubNodes(ctx, args[0])
	if dfs.CodeOf(err) == dfs.NotFound {
		scrub, err = c.ScrubPath(ctx, path.String())
	}
	if dfs.CodeOf(err) == dfs.NotFound {
		err = dfs.Errorf(dfs.NotFound, "there is no DataNode %s, and nothing at %s", args[0], path)
	}
	return scrub, err
}

func scrubProgress(run *subcommand.Run) func(admin.ScrubReport) {
	var last time.Time
	return func(r admin.ScrubReport) {
		if time.Since(last) >= scrubNoticeInterval {
			last = time.Now()
			run.Notice(fmt.Sprintf("%d of %d replicas verified (%s), %d damaged", r.Good+r.Damaged, r.Total, health.Size(r.Bytes), r.Damaged))
		}
	}
}

func printScrub(run *subcommand.Run, r admin.ScrubReport) error {
	if run.JSON {
		return run.PrintJSON(r)
	}
	t := display.NewTable(run.Stdout)
	t.Row("NODE", "REPLICAS", "GOOD", "DAMAGED", "UNCHECKED", "GONE", "READ", "PROBLEM")
	for _, n := range r.Nodes {
		t.Row(n.Node, n.Total, n.Good, n.Damaged, n.Unchecked, n.Gone, health.Size(n.Bytes), n.Problem)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	if len(r.Findings) > 0 {
		t.Row()
		t.Row("CHUNK", "NODE", "FILES", "PROBLEM")
	}
	for _, f := range r.Findings {
		t.Row(f.Chunk, f.Node, strings.Join(f.Files, ","), f.Problem)
	}
	t.Row()
	if err := t.Flush(); err != nil {
		return err
	}
	switch {
	case !r.Done:
		return run.Say("The scrub has started. The DataNodes log what they find, and 'dfs fsck' shows what is not repaired yet.")
	case r.Clean:
		return run.Say("Nothing is damaged: %d good, %s read.", r.Good, health.Size(r.Bytes))
	}
	return run.Say("NOT clean: %d damaged and quarantined, %d not checked. 'dfs fsck' shows the progress of the repair.", r.Damaged, r.Unchecked)
}

// stopScrubs stops the requested scrubs on these DataNodes, or if ids is empty, on all that are not down.
func stopScrubs(ctx context.Context, run *subcommand.Run, c *admin.Client, ids []string) error {
	if len(ids) == 0 {
		nodes, err := c.NodesAs(ctx, admin.Stale)
		if err != nil {
			return err
		}
		for _, n := range nodes {
			if n.State != admin.StateDown {
				ids = append(ids, n.ID)
			}
		}
	}
	return subcommand.Each(ctx, run, ids, func(id string) error {
		if _, err := nodeID(id); err != nil {
			return err
		}
		stopped, err := c.StopScrubs(ctx, id)
		if err != nil {
			return err
		}
		return run.Show(map[string]any{"node": id, "stopped": stopped}, "%s: %d stopped", id, stopped)
	})
}
