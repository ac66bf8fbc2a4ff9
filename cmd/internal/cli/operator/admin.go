package operator

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/arguments"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/verb"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const pollInterval = 200 * time.Millisecond

func adminCommand(run *verb.Run) *cobra.Command {
	command := verb.Family("admin", "Manage servers, disks, users and settings")
	verb.AddGroup(command, "Servers and disks",
		adminServer(run), adminDisk(run), adminToken(run), adminRebootCheck(run), adminUpgrade(run), adminDrain(run), adminUndrain(run))
	verb.AddGroup(command, "Users and security",
		adminKey(run), adminGrant(run), adminRevoke(run), adminCredential(run), adminOIDC(run), adminSecret(run), adminEncryption(run))
	verb.AddGroup(command, "Settings", adminConfig(run), adminWebhook(run), adminLogLevel(run))
	verb.AddGroup(command, "Diagnosis", adminEvents(run), adminLocate(run), adminScrub(run))
	verb.AddGroup(command, "Backup and recovery", adminBackup(run), adminKept(run), adminReleaseGarbage(run), adminAcceptClock(run))
	verb.AddUnlisted(command, verb.RaftGroup, adminMembers(run), adminLeader(run), adminTransfer(run), adminSnapshot(run))
	verb.AddUnlisted(command, verb.SeparateDaemons,
		adminJoin(run), adminRemove(run), adminReaddress(run), adminForget(run), adminNode(run), adminSecure(run))
	verb.AddUnlisted(command, verb.Alternatives, adminUpgradeCheck(run))
	return command
}

func adminLeader(run *verb.Run) *cobra.Command {
	return &cobra.Command{
		Use:     "leader",
		Short:   "Print the ID of the leader",
		Long:    "Print the ID of the leader. A NameNode must confirm within --timeout that it is the leader.",
		Example: "  dfs admin leader",
		Args:    cobra.NoArgs,
		RunE: operate(run, func(ctx context.Context, c *admin.Client, _ []string) error {
			return untilLed(ctx, run, c, func(admin.Group) bool { return true }, "there is no leader")
		}),
	}
}

func adminJoin(run *verb.Run) *cobra.Command {
	return &cobra.Command{
		Use:   "join ID RAFT_ADDR HTTP_URL",
		Short: "Add a waiting NameNode to the Raft group",
		Long: `Add a NameNode that was started with -join to the Raft group. It catches up and then
becomes a voter. The command returns when it is a voter and the leader reaches it at
HTTP_URL, or reports after --timeout what is missing. The group uses the addresses
given here, even if the NameNode advertises others.`,
		Example: "  dfs admin join nn4 10.0.0.4:7000 http://10.0.0.4:8000",
		Args:    cobra.ExactArgs(3),
		RunE: operate(run, func(ctx context.Context, c *admin.Client, args []string) error {
			member, err := parseJoin(args)
			if err != nil {
				return err
			}
			lacking := ""
			votes := func(group admin.Group) bool {
				lacking = lacks(group, member.ID)
				return lacking == ""
			}
			join := func() error {
				err := c.Join(ctx, member)
				if err == nil {
					lacking = "there has been no leader since"
				}
				return err
			}
			err = changeMember(ctx, run, c, member.ID, join, votes, fmt.Sprintf("%s is a voting member; leader: ", member.ID), fmt.Sprintf("%s was added, but is not a working member yet", member.ID))
			if lacking != "" && err != nil {
				return dfs.Errorf(dfs.CodeOf(err), "%w: %s; see `dfs admin members`", err, lacking)
			}
			return err
		}),
	}
}

// lacks tells what keeps a NameNode that was let in from being a voter that is
// reached, as the leader knows it; "" for nothing.
func lacks(group admin.Group, id string) string {
	i := slices.IndexFunc(group.Members, func(m admin.Member) bool { return m.ID == id })
	switch {
	case i < 0:
		return "it is no longer in the Raft group"
	case group.Members[i].Problem != "" && group.Members[i].Version == "": // with one it was reached, and it is its clock
		return group.Members[i].Problem
	case group.Members[i].Role == admin.RoleNonvoter:
		return "it is still catching up and is not a voter yet, or `dfs status` says what it lacks"
	}
	return ""
}

func parseJoin(args []string) (admin.Address, error) {
	id, err := nodeID(args[0])
	if err != nil {
		return admin.Address{}, err
	}
	raftAddr, err := arguments.Named("RAFT_ADDR", dfs.ParseHostPort, args[1])
	if err != nil {
		return admin.Address{}, err
	}
	url, err := arguments.Named("HTTP_URL", dfs.ParseBaseURL, args[2])
	return admin.Address{ID: id, RaftAddr: raftAddr, URL: url}, err
}

// nodeID reads the ID of a daemon from the command line.
func nodeID(text string) (string, error) {
	id, err := arguments.Named("ID", dfs.ParseNodeID, text)
	return string(id), err
}

func adminRemove(run *verb.Run) *cobra.Command {
	return &cobra.Command{
		Use:   "remove ID",
		Short: "Remove a NameNode from the Raft group",
		Long: `Remove a NameNode from the Raft group permanently. Its process exits, and it can only
join again with an empty meta-dir. A leader transfers leadership first.`,
		Example: "  dfs admin remove nn2",
		Args:    cobra.ExactArgs(1),
		RunE: operate(run, func(ctx context.Context, c *admin.Client, args []string) error {
			id, err := nodeID(args[0])
			if err != nil {
				return err
			}
			remove := func() error { return c.RemoveMember(ctx, id) }
			gone := func(group admin.Group) bool { return !isMember(group, id) }
			return changeMember(ctx, run, c, id, remove, gone, fmt.Sprintf("%s is removed; leader: ", id), fmt.Sprintf("%s is still in the Raft group; see `dfs admin members`", id))
		}),
	}
}

func isMember(group admin.Group, id string) bool {
	return slices.ContainsFunc(group.Members, func(m admin.Member) bool { return m.ID == id })
}

func adminTransfer(run *verb.Run) *cobra.Command {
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
			moved := func(group admin.Group) bool {
				if id != "" {
					return group.Leader.ID == id
				}
				return group.Leader.ID != before.Leader.ID
			}
			return untilLed(ctx, run, c, moved, fmt.Sprintf("%s is still the leader", before.Leader.ID))
		}),
	}
}

func awaitLeader(ctx context.Context, run *verb.Run, c *admin.Client) (admin.Group, error) {
	return waitLed(ctx, run, c, func(admin.Group) bool { return true }, "there is no leader")
}

// changeMember adds or removes a NameNode, waits until the group is as wanted, and prints that it is
// and who leads it.
func changeMember(ctx context.Context, run *verb.Run, c *admin.Client, id string, change func() error, wanted func(admin.Group) bool, done, otherwise string) error {
	var group admin.Group
	changed, err := run.Changes(addressState(ctx, c, id), func() (err error) {
		if err := change(); err != nil {
			return err
		}
		group, err = waitLed(ctx, run, c, wanted, otherwise)
		return err
	})
	if err != nil {
		return err
	}
	if run.JSON {
		return run.PrintJSON(verb.WithChanged(group, changed))
	}
	return run.Say("%s%s", done, group.Leader.ID)
}

// untilLed waits until the group is as wanted, and prints who leads it.
func untilLed(ctx context.Context, run *verb.Run, c *admin.Client, wanted func(admin.Group) bool, otherwise string) error {
	group, err := waitLed(ctx, run, c, wanted, otherwise)
	if err != nil {
		return err
	}
	if run.JSON {
		return run.PrintJSON(group)
	}
	return run.Say("%s", group.Leader.ID)
}

// waitLed asks until a NameNode that leads describes the group as wanted.
func waitLed(ctx context.Context, run *verb.Run, c *admin.Client, wanted func(admin.Group) bool, otherwise string) (admin.Group, error) {
	ctx, cancel := context.WithTimeout(ctx, run.Timeout)
	defer cancel()
	for {
		group, _, err := c.Members(ctx)
		if err == nil && group.Leader != nil && group.Leader.ID == group.NodeID && wanted(group) {
			return group, nil
		}
		select {
		case <-ctx.Done():
			if err != nil {
				return group, dfs.Errorf(dfs.CodeOf(err), "%s: %w", otherwise, err)
			}
			return group, dfs.Errorf(dfs.Timeout, "%s", otherwise)
		case <-time.After(pollInterval):
		}
	}
}
