package operator

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/arguments"
)

const loseFlag = "yes-i-lose"

// forgottenRow is a DataNode that was forgotten, as JSON.
type forgottenRow struct {
	ID   string `json:"id"`
	Lose *int64 `json:"lose,omitempty"`
}

func adminForget(run *subcommand.Run) *cobra.Command {
	lose := int64(0)
	command := &cobra.Command{
		Use:   "forget NODE",
		Short: "Remove a permanently lost DataNode from the cluster",
		Long: `Remove a permanently lost DataNode from the cluster. It must be down, and every chunk
of a file must have a live replica elsewhere. Otherwise the command reports how many
chunks would be lost, and dfs fsck lists them; --yes-i-lose with exactly that number
accepts the loss.

If the DataNode is started again anyway, it registers as a new one, with its chunks.`,
		Example: "  dfs admin forget dn2\n  dfs admin forget --yes-i-lose 3 dn2",
		Args:    cobra.ExactArgs(1),
	}
	command.Flags().Int64Var(&lose, loseFlag, 0, "accept the loss of this many `CHUNKS` that have no other replica")
	ifExists := subcommand.IfExists(command, "the DataNode")
	command.RunE = operate(run, func(ctx context.Context, c *admin.Client, args []string) error {
		id, err := nodeID(args[0])
		if err != nil {
			return err
		}
		if lose < 0 {
			return arguments.Errorf("--%s cannot be %d: give the number of chunks", loseFlag, lose)
		}
		var agreed *int64 // nil without --yes-i-lose, which makes Forget stricter than a count of 0 does
		if command.Flags().Changed(loseFlag) {
			agreed = &lose
		}
		sentence := fmt.Sprintf("%s is forgotten", id)
		if lose > 0 {
			sentence += fmt.Sprintf(", and with it %s that no other DataNode had", chunks(lose))
		}
		changed, err := subcommand.Removed(c.Forget(ctx, id, agreed), *ifExists)
		if err != nil {
			return err
		}
		if run.JSON {
			return run.PrintJSON(subcommand.WithChanged(forgottenRow{ID: id, Lose: agreed}, changed))
		}
		return run.Say("%s", sentence)
	})
	return command
}
