package operator

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func adminReaddress(run *subcommand.Run) *cobra.Command {
	return &cobra.Command{
		Use:   "readdress ID [RAFT_ADDR] HTTP_URL",
		Short: "Change the address of a NameNode or DataNode",
		Long: `Change the address of a NameNode or DataNode, after it was started on another host
or port, or under another name. Give RAFT_ADDR for a NameNode only. The leader and
one other daemon probe the new address before anything changes. After that, a
process that still runs at the old address is rejected.`,
		Example: "  dfs admin readdress nn2 10.0.0.12:7000 http://10.0.0.12:8000\n  dfs admin readdress dn3 http://10.0.0.13:9000",
		Args:    cobra.RangeArgs(2, 3),
		RunE: operate(run, func(ctx context.Context, c *admin.Client, args []string) error {
			where, err := parseReaddress(args)
			if err != nil {
				return err
			}
			changed, err := run.Changes(addressState(ctx, c, where.ID), func() error { return c.Readdress(ctx, where) })
			if err != nil {
				return err
			}
			if run.JSON {
				return run.PrintJSON(subcommand.WithChanged(where, changed))
			}
			if where.RaftAddr == "" {
				return run.Say("DataNode %s is at %s now", where.ID, where.URL)
			}
			return run.Say("NameNode %s is at %s and %s now", where.ID, where.URL, where.RaftAddr)
		}),
	}
}

func parseReaddress(args []string) (where admin.Address, err error) {
	if where.ID, err = nodeID(args[0]); err != nil {
		return where, err
	}
	if len(args) == 3 {
		if where.RaftAddr, err = arguments.Named("RAFT_ADDR", dfs.ParseHostPort, args[1]); err != nil {
			return where, err
		}
	}
	where.URL, err = arguments.Named("HTTP_URL", dfs.ParseBaseURL, args[len(args)-1])
	return where, err
}
