package operator

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/client/removal"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// removedRow is a server that was removed, as JSON.
type removedRow struct {
	Name   string   `json:"name"`
	Voters []string `json:"voters"` // the servers that vote now
}

func serverRemove(run *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:   "remove NAME",
		Short: "Remove a server, alive or dead",
		Long: `Remove a server. One that is alive is drained first. Its vote goes to a server that
has none. Then its key is revoked, which makes it exit, and it leaves all lists.

The command refuses if the other servers are too few or too full for the chunks, or
would have no quorum. For a dead server it refuses if a chunk has no other replica;
--yes-i-lose with exactly the number of those chunks accepts the loss.

If the command is interrupted, run it again. Until the drain has ended,
'dfs admin undrain NAME' cancels the removal.`,
		Example: "  dfs admin server remove host2",
		Args:    cobra.ExactArgs(1),
	}
	lose := command.Flags().Int64(loseFlag, 0, "accept the loss of this many `CHUNKS` that only the dead server has")
	ifExists := subcommand.IfExists(command, "the server")
	command.RunE = operate(run, func(ctx context.Context, c *admin.Client, args []string) error {
		name, err := arguments.Named("NAME", dfs.ParseNodeID, args[0])
		if err != nil {
			return err
		}
		if *lose < 0 {
			return arguments.Errorf("--%s cannot be %d: give the number of chunks", loseFlag, *lose)
		}
		task := removal.Removal{
			Client: c, Name: string(name), Timeout: run.Timeout,
			Tell:        func(step string) { run.Notice(string(name) + ": " + step) },
			WaitDrained: func(ctx context.Context) error { return watchDrain(ctx, run, c, string(name)) },
		}
		if command.Flags().Changed(loseFlag) { // else Lose stays nil, which accepts no loss
			task.Lose = lose
		}
		var voters []string
		changed, err := run.Changes(addressState(ctx, c, task.Name), func() (err error) {
			voters, err = task.Run(ctx)
			if *ifExists && dfs.CodeOf(err) == dfs.NotFound {
				voters, err = currentVoters(ctx, c)
			}
			return err
		})
		switch {
		case ctx.Err() != nil:
			return dfs.Errorf(dfs.Timeout, "the removal of %s was interrupted; run the command again to finish it", name)
		case err != nil:
			return err
		case run.JSON:
			return run.PrintJSON(subcommand.WithChanged(removedRow{Name: task.Name, Voters: voters}, changed))
		}
		return run.Say("%s is removed; disable it and empty its directories, which hold the secret of the cluster. Voters: %s", name, strings.Join(voters, ", "))
	})
	return command
}

func currentVoters(ctx context.Context, c *admin.Client) (names []string, _ error) {
	status, err := c.Status(ctx)
	for _, server := range status.ServerList() {
		if server.Votes() {
			names = append(names, server.Name)
		}
	}
	return names, err
}

// watchDrain prints the progress of a drain, until the drain has ended or its DataNode is down.
func watchDrain(ctx context.Context, run *subcommand.Run, c *admin.Client, id string) error {
	watch := &drainWatch{Run: run, client: c, id: id, chunksLeft: notPolled}
	for {
		node, done, err := watch.poll(ctx)
		if err != nil {
			return err
		}
		if done != "" || node.State == admin.StateDown {
			return nil
		}
		if dfs.Sleep(ctx, drainPoll) != nil {
			return ctx.Err()
		}
	}
}
