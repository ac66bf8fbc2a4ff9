package operator

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
)

func fsckCommand(run *subcommand.Run) *cobra.Command {
	var stale bool
	command := &cobra.Command{
		Use:   "fsck",
		Short: "Check the replication of all files",
		Long: `Check the replication of all files: how many chunks are under-replicated, how many
cannot be read at all, and what the cluster is doing about each. It names the snapshots
and versions that have a missing chunk.

The exit code is 0 only if every file has all its replicas where they should be.
Excess replicas, chunks on draining DataNodes, and orphans (left by deleted files
and abandoned uploads) are counted, but are harmless.

` + staleHelp + "\n\n" + exitHelp,
		Example: `  dfs fsck
  dfs fsck --json | jq .under_replicated`,
		Args: cobra.NoArgs,
		RunE: operate(run, func(ctx context.Context, c *admin.Client, _ []string) error {
			report, noLeader, err := subcommand.AskStatus(ctx, run, c, stale, c.FsckAs)
			if err != nil {
				return err
			}
			if err := printFsck(run, report); err != nil {
				return err
			}
			if noLeader || !report.Healthy || report.Missing > 0 {
				return subcommand.ErrReported
			}
			return nil
		}, subcommand.Unannounced),
	}
	staleFlag(command, &stale)
	return command
}

func printFsck(run *subcommand.Run, report admin.Report) error {
	if run.JSON {
		return run.PrintJSON(report)
	}
	t := display.NewTable(run.Stdout)
	for _, total := range []struct {
		name  string
		count int64
	}{
		{"files", report.Files},
		{"chunks", report.Chunks},
		{"under-replicated", report.UnderReplicated},
		{"missing", report.Missing},
		{"corrupt", report.Corrupt},
		{"misplaced", report.Misplaced},
		{"draining", report.Draining},
		{"over-replicated", report.OverReplicated},
		{"orphaned replicas", report.Orphaned},
		{"miscounted", report.Miscounted},
		{"retained", report.KeptAside},
		{"active copies", report.Repairing},
	} {
		t.Row(total.name, total.count)
	}
	if report.Margin != nil { // how many more DataNodes may be lost; nil without chunks
		t.Row("margin", *report.Margin)
	}
	if report.DiskMargin != nil { // only where a server may hold two shards of a stripe
		t.Row("margin in disks", *report.DiskMargin)
		t.Row("pairs on one disk", report.SharedPairs)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	if err := printProblems(run, report); err != nil {
		return err
	}
	printDamaged(run, report)
	if len(report.Unreported) > 0 {
		fmt.Fprintf(run.Stdout, "\nThe cluster was restored or recovered, and these DataNodes have not confirmed what they hold yet, so the margin may be lower: %s. Start those that are stopped, and run dfs fsck again in half a minute.\n", strings.Join(report.Unreported, ", "))
	}
	if len(report.PairsUnchecked) > 0 {
		fmt.Fprintf(run.Stdout, "\nThese DataNodes have not told this NameNode yet whether their pairs of shards are on different disks, so the margin in disks is only that in servers: %s. They tell only the leader, soon after each start and change of disks.\n", strings.Join(report.PairsUnchecked, ", "))
	}
	if report.KeptAside > 0 {
		fmt.Fprintln(run.Stdout, "\nRetained chunks may belong to files written after the restored state: see `dfs admin kept`.")
	}
	if report.Miscounted > 0 {
		fmt.Fprintln(run.Stdout, "\nThe reference counts of some chunks are wrong, which is a bug: delete nothing, take `dfs admin backup`, and report it.")
	}
	if report.Open {
		fmt.Fprintln(run.Stdout, "\n"+openWarning)
	}
	verdict := "healthy"
	if !report.Healthy {
		verdict = "NOT healthy"
	}
	_, err := fmt.Fprintf(run.Stdout, "\n%s\n", verdict)
	return err
}

func printProblems(run *subcommand.Run, report admin.Report) error {
	if len(report.Problems) == 0 {
		return nil
	}
	fmt.Fprintln(run.Stdout)
	t := display.NewTable(run.Stdout)
	t.Row("PROBLEM", "CHUNK", "WANTED", "LIVE", "LOST", "FILES", "ACTION")
	for _, p := range report.Problems {
		t.Row(p.Kind, p.Chunk, p.Wanted, joinIDs(p.Live), joinIDs(p.Lost), strings.Join(p.Files, ","), p.Action)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	if !report.Truncated {
		return nil
	}
	_, err := fmt.Fprintf(run.Stdout, "There are more; the %d worst are listed.\n", len(report.Problems))
	return err
}

func printDamaged(run *subcommand.Run, report admin.Report) {
	names := slices.Concat(report.DamagedSnapshots, report.DamagedVersions)
	if len(names) == 0 {
		return
	}
	fmt.Fprintln(run.Stdout, "\nThese snapshots and versions have missing chunks. Delete them only if no server, disk or off-site copy can bring the chunks back:")
	for _, name := range names {
		fmt.Fprintln(run.Stdout, "  "+display.Quoted(name))
	}
	if report.MoreDamaged {
		fmt.Fprintln(run.Stdout, "There are more.")
	}
}

func joinIDs[ID ~string](ids []ID) string {
	texts := make([]string, len(ids))
	for i, id := range ids {
		texts[i] = string(id)
	}
	return strings.Join(texts, ",")
}
