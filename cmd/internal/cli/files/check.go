package files

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/transfer"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
)

func checkCommand(r *subcommand.Run) *cobra.Command {
	var options transfer.CompareOptions
	var filters filterFlags
	command := &cobra.Command{
		Use:   "check SRC DST",
		Short: "Compare two trees by SHA-256",
		Long: `Compare the names, types, link targets and content of two trees, and change nothing.
SRC and DST are written as for sync. Files of equal size are read in full on both sides.

Modes, ACLs, extended attributes and hard links count too, and so do owners where sync
keeps them. Times do not. An upload without --preserve has none of those, and differs
only if its source is private.

Each difference is a line with its path in DST: "differ", "missing" (only SRC has it)
or "extra" (only DST has it). --verbose and --json say what differs. The exit code is
0 only if all was read and is equal.

` + filterHelp,
		Example: `  dfs check photos dfs:/photos
  dfs check --one-way --exclude '*.tmp' photos dfs:/photos/.snapshot/monday`,
		Args:              cobra.ExactArgs(2),
		ValidArgsFunction: completeSides(r),
	}
	command.Flags().BoolVar(&options.OneWay, "one-way", false, "ignore what only DST has")
	command.Flags().BoolVarP(&options.RecurseFiles, "recursive", "r", false, "directories in --files-from stand for all that is below them")
	contentOnly := command.Flags().Bool("content-only", false, "compare only names, types, link targets and content")
	addKept(command, &options.NoOwner, &options.NoXattrs, &options.HardLinks) // the metadata to compare
	filters.addPatterns(command)
	filters.addScope(command, &options.Filter)
	command.PreRunE = func(*cobra.Command, []string) error { return filters.load(command, &options.Filter) }
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		from, to, _, err := parseSides(ctx, c, args)
		if err != nil {
			return err
		}
		options.Metadata = !*contentOnly
		if *contentOnly {
			options.HardLinks = false
		}
		var steps []transfer.Step
		options.Report = func(s transfer.Step) { steps = append(steps, s) }
		result, err := transfer.Compare(ctx, c, from.Location, to.Location, options)
		printErr := showDifferences(r, steps) // also after a failure: what was found until then
		if err != nil || printErr != nil {
			return errors.Join(err, printErr)
		}
		if r.JSON {
			if err := r.PrintLine(result); err != nil {
				return err
			}
		}
		counts := fmt.Sprintf("%d same, %d differ, %d missing, %d extra, %d failed", result.Same, result.Differ, result.Missing, result.Extra, result.Failed)
		if !result.Equal() {
			return errors.New(counts)
		}
		if !r.JSON {
			r.Notice(counts)
		}
		return nil
	})
	return command
}

// showDifferences prints the results of a comparison sorted by path, so that the output of two runs is
// comparable. The steps that have an error are reported last.
func showDifferences(r *subcommand.Run, steps []transfer.Step) error {
	slices.SortStableFunc(steps, func(a, b transfer.Step) int { return strings.Compare(a.Path, b.Path) })
	for _, s := range steps {
		var err error
		if r.Verbose && s.What != "" { // What says in which respect they differ
			err = r.Show(stepOf(s), "%s %s (%s)", s.Action, display.Quoted(s.Path), s.What)
		} else if r.JSON || s.Err == nil {
			err = showStep(r, stepOf(s))
		}
		if err != nil {
			return err
		}
	}
	tellTroubles(r, slices.DeleteFunc(steps, func(s transfer.Step) bool { return s.Err == nil }))
	return nil
}
