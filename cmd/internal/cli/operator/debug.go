package operator

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func debugCommand(run *subcommand.Run, version string) *cobra.Command {
	var cpu time.Duration
	bundle := &cobra.Command{
		Use:   "bundle FILE",
		Short: "Collect logs, metrics, profiles and settings of all daemons",
		Long: `Write a tar.gz with the latest log lines, metrics, profiles, settings and sizes of
every NameNode and DataNode that responds, and with the status, events, members,
DataNodes and fsck of the cluster. FILE "-" is standard output. No leader is needed.
Anything missing is reported, and listed in index.json.

It holds no secret, key or content of a file. It does hold names of files, keys
and machines: review it before you share it.

The exit code is 0 when a bundle was written, and 3 when no NameNode responds.`,
		Example: `  dfs debug bundle dfs-debug.tar.gz
  dfs debug bundle --cpu 10s dfs-debug.tar.gz`,
		Args: cobra.ExactArgs(1),
	}
	bundle.Flags().DurationVar(&cpu, "cpu", 0, "also take a CPU profile of each daemon for this `DURATION`, 1s to 30s")
	bundle.RunE = operate(run, func(ctx context.Context, c *admin.Client, args []string) error {
		if bundle.Flags().Changed("cpu") && (cpu < time.Second || cpu > dfs.MaxProfileTime) {
			return arguments.Errorf("--cpu is %s and must be from 1s to %s", cpu, dfs.MaxProfileTime)
		}
		return debugBundle(ctx, run, c, args[0], BundleOptions{CPU: cpu, Client: version})
	}, subcommand.Unannounced)
	return subcommand.Family("debug", "Collect diagnostics", bundle)
}

// debugBundle writes a bundle to path, and reports what is missing from it.
func debugBundle(ctx context.Context, run *subcommand.Run, c *admin.Client, path string, options BundleOptions) (err error) {
	var index BundleIndex
	write := func(w io.Writer) (err error) {
		index, err = WriteBundle(ctx, c, w, options)
		return err
	}
	piped := isStdout(path) // then nothing but the bundle may go to standard output
	if piped {
		err = write(run.Stdout)
	} else {
		if err := checkOutputFile(path); err != nil {
			return err
		}
		err = client.WriteLocal(ctx, path, 0o600, write)
	}
	switch {
	case dfs.Unanswered(err) && ctx.Err() == nil:
		return subcommand.NoResponse(err)
	case err != nil:
		return err
	case run.JSON && !piped:
		return run.PrintJSON(index)
	}
	for _, gap := range index.Missing {
		run.Notice(fmt.Sprintf("%s is missing: %s", gap.Name, gap.Why))
	}
	if piped {
		return nil
	}
	return run.Say("%s: %d of %d daemons responded", path, len(index.Answered), len(index.Answered)+len(index.Silent))
}
