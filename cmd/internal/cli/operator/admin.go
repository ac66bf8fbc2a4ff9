package operator

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const pollInterval = 200 * time.Millisecond

func adminCommand(run *subcommand.Run) *cobra.Command {
	command := subcommand.Family("admin", "Manage servers, disks, users and settings")
	subcommand.AddGroup(command, "Servers and disks",
		adminServer(run), adminDisk(run), adminToken(run), adminRebootCheck(run), adminUpgrade(run), adminDrain(run), adminUndrain(run))
	subcommand.AddGroup(command, "Users and security",
		adminKey(run), adminGrant(run), adminRevoke(run), adminCredential(run), adminOIDC(run), adminSecret(run), adminEncryption(run))
	subcommand.AddGroup(command, "Settings", adminConfig(run), adminWebhook(run), adminLogLevel(run))
	subcommand.AddGroup(command, "Diagnosis", adminEvents(run), adminLocate(run), adminScrub(run))
	subcommand.AddGroup(command, "Backup and recovery", adminBackup(run), adminKept(run), adminReleaseGarbage(run), adminAcceptClock(run))
	subcommand.AddUnlisted(command, subcommand.RaftGroup, adminMembers(run), adminLeader(run), adminTransfer(run), adminSnapshot(run))
	subcommand.AddUnlisted(command, subcommand.SeparateDaemons,
		adminJoin(run), adminRemove(run), adminReaddress(run), adminForget(run), adminNode(run), adminSecure(run))
	subcommand.AddUnlisted(command, subcommand.Alternatives, adminUpgradeCheck(run))
	return command
}

func adminLeader(run *subcommand.Run) *cobra.Command {
	return &cobra.Command{
		Use:     "leader",
		Short:   "Print the ID of the leader",
		Long:    "Print the ID of the leader. A NameNode must confirm within --timeout that it is the leader.",
		Example: "  dfs admin leader",
		Args:    cobra.NoArgs,
		RunE: operate(run, func(ctx context.Context, c *admin.Client, _ []string) error {
			return printLeaderWhen(ctx, run, c, func(admin.Group) bool { return true }, "there is no leader")
		}),
	}
}

// nodeID reads the ID of a daemon from the command line.
func nodeID(text string) (string, error) {
	id, err := arguments.Named("ID", dfs.ParseNodeID, text)
	return string(id), err
}

func adminRemove(run *subcommand.Run) *cobra.Command {
	return &cobra.Command{
		Use:   "remove ID",
		Short: "Remove a NameNode from the Raft group",
		Long: `Remove a NameNode from the Raft group permanently. A separate one exits, and can only join
again with an empty meta-dir. A server goes on without a vote until 'dfs admin join NAME'.
A leader transfers leadership first. If the other voters lack a majority, the command
waits for them up to --timeout.`,
		Example: "  dfs admin remove nn2",
		Args:    cobra.ExactArgs(1),
		RunE: operate(run, func(ctx context.Context, c *admin.Client, args []string) error {
			id, err := nodeID(args[0])
			if err != nil {
				return err
			}
			done := id + " is removed; leader: " // changeMember appends the leader's ID
			if isSpare(ctx, c, id) {
				done = id + " has no vote; leader: "
				run.Notice(id + " is a spare, and still takes the next vacant vote; to keep it from voting, restart it with --voters 0")
			}
			remove := func() error { return c.RemoveMember(ctx, id) }
			gone := func(group admin.Group) bool { return !isMember(group, id) }
			return changeMember(ctx, run, c, id, remove, gone, done, fmt.Sprintf("%s is still in the Raft group; see `dfs admin members`", id))
		}),
	}
}

// isSpare tells whether the server is a spare: it runs no NameNode now, but takes the next vacant Raft vote. It
// returns false if the status cannot be read.
func isSpare(ctx context.Context, c *admin.Client, name string) bool {
	ctx, cancel := context.WithTimeout(ctx, listedTimeout)
	defer cancel()
	status, err := c.Status(ctx)
	if err != nil {
		return false // the removal will meet the same error, and report it
	}
	server := serverNamed(&status, name)
	if server == nil {
		return false
	}
	hasNameNode := server.NameNode != nil || server.Report.NameNode != "" // in the Raft group, or by its own report
	wantsVote := server.Report.Voters > 0
	return !hasNameNode && wantsVote
}

func isMember(group admin.Group, id string) bool {
	return slices.ContainsFunc(group.Members, func(m admin.Member) bool { return m.ID == id })
}

func adminTransfer(run *subcommand.Run) *cobra.Command {
	return &cobra.Command{
		Use:   "transfer [ID]",
		Short: "Transfer leadership",
		Long: `Transfer leadership to ID, or to any other voter, and print the new leader. It goes only
to a voter that is fit to lead; a refusal says what the others lack.`,
		Example: "  dfs admin transfer nn2",
		Args:    cobra.MaximumNArgs(1),
		RunE: operate(run, func(ctx context.Context, c *admin.Client, args []string) error {
			var id string
			if len(args) == 1 {
				var err error
				if id, err = nodeID(args[0]); err != nil {
					return err
				}
			}
			before, err := awaitLeader(ctx, run, c)
			if err != nil {
				return err
			}
			if err := c.Transfer(ctx, id); err != nil {
				return err
			}
			moved := func(group admin.Group) bool { // to the named voter, or else to any other
				if id != "" {
					return group.Leader.ID == id
				}
				return group.Leader.ID != before.Leader.ID
			}
			return printLeaderWhen(ctx, run, c, moved, fmt.Sprintf("%s is still the leader", before.Leader.ID))
		}),
	}
}

// awaitLeader waits until there is a leader, and returns the Raft group as that leader describes it.
func awaitLeader(ctx context.Context, run *subcommand.Run, c *admin.Client) (admin.Group, error) {
	return awaitGroup(ctx, run, c, func(admin.Group) bool { return true }, "there is no leader")
}

// changeMember runs change, which adds or removes the NameNode id, and waits until the Raft group satisfies ready.
// It then prints the text done, followed by the ID of the leader. After --timeout it fails with timeoutMessage.
func changeMember(ctx context.Context, run *subcommand.Run, c *admin.Client, id string, change func() error, ready func(admin.Group) bool, done, timeoutMessage string) error {
	var group admin.Group
	changed, err := run.Changes(addressState(ctx, c, id), func() (err error) {
		if err := change(); err != nil {
			return err
		}
		group, err = awaitGroup(ctx, run, c, ready, timeoutMessage)
		return err
	})
	if err != nil {
		return err
	}
	if run.JSON {
		return run.PrintJSON(subcommand.WithChanged(group, changed))
	}
	return run.Say("%s%s", done, group.Leader.ID)
}

// printLeaderWhen waits like awaitGroup, and then prints the ID of the leader.
func printLeaderWhen(ctx context.Context, run *subcommand.Run, c *admin.Client, ready func(admin.Group) bool, timeoutMessage string) error {
	group, err := awaitGroup(ctx, run, c, ready, timeoutMessage)
	if err != nil {
		return err
	}
	if run.JSON {
		return run.PrintJSON(group)
	}
	return run.Say("%s", group.Leader.ID)
}

// awaitGroup polls until the leader itself describes a Raft group that satisfies ready. After --timeout it fails
// with timeoutMessage.
func awaitGroup(ctx context.Context, run *subcommand.Run, c *admin.Client, ready func(admin.Group) bool, timeoutMessage string) (admin.Group, error) {
	ctx, cancel := context.WithTimeout(ctx, run.Timeout)
	defer cancel()
	for {
		group, _, err := c.Members(ctx)
		if err == nil && group.Leads() && ready(group) {
			return group, nil
		}
		select {
		case <-ctx.Done():
			if err != nil {
				return group, dfs.Errorf(dfs.CodeOf(err), "%s: %w", timeoutMessage, err)
			}
			return group, dfs.Errorf(dfs.Timeout, "%s", timeoutMessage)
		case <-time.After(pollInterval):
		}
	}
}
