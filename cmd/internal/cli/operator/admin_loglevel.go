package operator

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// levelRow is how much one daemon logs, as JSON.
type levelRow struct {
	ID string `json:"id"`
	admin.LogLevel
	Problem string `json:"problem,omitempty"`
}

func adminLogLevel(run *subcommand.Run) *cobra.Command {
	var period time.Duration
	command := &cobra.Command{
		Use:   "log-level [LEVEL] [ID...]",
		Short: "Show or change how much daemons log",
		Long: `Show how much NameNodes and DataNodes log, or change it while they run: all of them,
or those that are named. LEVEL is trace, debug, info, warn or error. At debug a daemon
logs every request. A restart returns to -log-level. No leader is needed.

The exit code is 1 when a daemon does not respond; the others are still changed.`,
		Example: `  dfs admin log-level
  dfs admin log-level debug --for 10m
  dfs admin log-level info nn1 dn2`,
	}
	command.Flags().DurationVar(&period, "for", 0, "revert after this `DURATION`, even if the daemon is unreachable by then")
	command.RunE = operate(run, func(ctx context.Context, c *admin.Client, args []string) error {
		sets := len(args) > 0 && dfs.CheckLogLevel(args[0]) == nil // else all arguments are IDs
		validPeriod := period > 0 && period <= dfs.MaxLogLevelTime
		if command.Flags().Changed("for") && (!sets || !validPeriod) {
			return arguments.Errorf("--for needs a LEVEL, and a time above zero and up to %s", dfs.MaxLogLevelTime)
		}
		// request is sent to each daemon, and returns its level. If a LEVEL is given, it sets that first.
		request := c.LogLevel
		ids := args
		var changed atomic.Bool // on any daemon
		if sets {
			level := args[0]
			ids = args[1:]
			request = func(ctx context.Context, d admin.Server) (result admin.LogLevel, err error) {
				current := func() (any, error) { return c.LogLevel(ctx, d) }
				differs, err := run.Changes(current, func() (err error) {
					result, err = c.SetLogLevel(ctx, d, level, period)
					return err
				})
				if differs {
					changed.Store(true)
				}
				return result, err
			}
		}
		daemons, err := daemonsNamed(ctx, c, ids)
		if err != nil {
			return err
		}
		rows := make([]levelRow, len(daemons))
		var requests errgroup.Group
		requests.SetLimit(16) // daemons at once
		for i, d := range daemons {
			requests.Go(func() (err error) {
				rows[i].ID = d.ID
				if rows[i].LogLevel, err = request(ctx, d); err != nil {
					rows[i].Problem = err.Error()
					return subcommand.ErrReported
				}
				return nil
			})
		}
		failed := requests.Wait()
		if run.JSON {
			var result any = map[string]any{"daemons": rows}
			if sets {
				result = subcommand.WithChanged(result, changed.Load())
			}
			return cmp.Or(run.PrintJSON(result), failed)
		}
		return cmp.Or(printLevels(run, rows), failed)
	})
	return command
}

// daemonsNamed returns the daemons with these IDs, or all daemons if ids is empty.
func daemonsNamed(ctx context.Context, c *admin.Client, ids []string) ([]admin.Server, error) {
	daemons, err := c.Servers(ctx)
	if err != nil || len(ids) == 0 {
		return daemons, err
	}
	for _, id := range ids {
		if !slices.ContainsFunc(daemons, func(d admin.Server) bool { return d.ID == id }) {
			return nil, arguments.Errorf("there is no daemon %q; a LEVEL comes first, and is trace, debug, info, warn or error", id)
		}
	}
	return slices.DeleteFunc(daemons, func(d admin.Server) bool { return !slices.Contains(ids, d.ID) }), nil
}

func printLevels(run *subcommand.Run, rows []levelRow) error {
	t := display.NewTable(run.Stdout)
	t.Row("ID", "LEVEL", "NOTE")
	for _, r := range rows {
		note := r.Problem
		if r.Then != "" {
			note = fmt.Sprintf("back to %s in %s", r.Then, (time.Duration(r.Left) * time.Millisecond).Round(time.Second))
		}
		t.Row(r.ID, r.Level, note)
	}
	return t.Flush()
}
