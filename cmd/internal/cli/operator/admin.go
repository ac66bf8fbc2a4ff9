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

func (v *verbs) admin() *cobra.Command {
	return verb.Family("admin", "Look after NameNodes, DataNodes, keys and secrets",
		v.adminMembers(), v.adminLeader(), v.adminJoin(), v.adminRemove(), v.adminReaddress(), v.adminTransfer(), v.adminSnapshot(), v.adminBackup(), v.adminKept(),
		v.adminDrain(), v.adminUndrain(), v.adminForget(), v.adminUpgrade(), v.adminEvents(),
		v.adminScrub(), v.adminLocate(), v.adminLogLevel(),
		v.adminKey(), v.adminGrant(), v.adminRevoke(), v.adminNode(), v.adminSecret(), v.adminSecure(),
	)
}

func (v *verbs) adminLeader() *cobra.Command {
	return &cobra.Command{
		Use:     "leader",
		Short:   "Print the ID of the NameNode that leads",
		Long:    "Print the ID of the NameNode that leads. One that believes so itself must be found within --timeout.",
		Example: "  dfs admin leader",
		Args:    cobra.NoArgs,
		RunE: v.operate(func(ctx context.Context, c *admin.Client, _ []string) error {
			return v.untilLed(ctx, c, func(admin.Group) bool { return true }, "", "no NameNode leads")
		}),
	}
}

func (v *verbs) adminJoin() *cobra.Command {
	return &cobra.Command{
		Use:   "join ID RAFT_ADDR HTTP_URL",
		Short: "Let a waiting NameNode into the group",
		Long: `Let a NameNode that was started with -join into the group. It first catches up
and then gets a vote; join returns when it has it and the leader reaches it at
HTTP_URL, or says after --timeout what is missing. The group uses the addresses
that are given here, also when the NameNode itself guesses others.`,
		Example: "  dfs admin join nn4 10.0.0.4:7000 http://10.0.0.4:8000",
		Args:    cobra.ExactArgs(3),
		RunE: v.operate(func(ctx context.Context, c *admin.Client, args []string) error {
			member, err := parseJoin(args)
			if err != nil {
				return err
			}
			if err := c.Join(ctx, member); err != nil {
				return err
			}
			lacking := "no NameNode has led since"
			votes := func(group admin.Group) bool {
				lacking = lacks(group, member.ID)
				return lacking == ""
			}
			err = v.untilLed(ctx, c, votes, fmt.Sprintf("%s is a member with a vote; leader: ", member.ID), fmt.Sprintf("%s was let in, but is not a working member yet", member.ID))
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
		return "it is not in the group any more"
	case group.Members[i].Problem != "" && group.Members[i].Version == "": // with one it was reached, and it is its clock
		return group.Members[i].Problem
	case group.Members[i].Role == admin.RoleNonvoter:
		return "it is still catching up and has no vote"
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

func (v *verbs) adminRemove() *cobra.Command {
	return &cobra.Command{
		Use:   "remove ID",
		Short: "Take a NameNode out of the group",
		Long: `Take a NameNode out of the group, for good: its process ends, and it can only
come back empty, through join. The leader hands leadership over first.`,
		Example: "  dfs admin remove nn2",
		Args:    cobra.ExactArgs(1),
		RunE: v.operate(func(ctx context.Context, c *admin.Client, args []string) error {
			id, err := nodeID(args[0])
			if err != nil {
				return err
			}
			if err := c.RemoveMember(ctx, id); err != nil {
				return err
			}
			gone := func(group admin.Group) bool { return !isMember(group, id) }
			return v.untilLed(ctx, c, gone, fmt.Sprintf("%s is removed; leader: ", id), fmt.Sprintf("%s is still in the group; see `dfs admin members`", id))
		}),
	}
}

func isMember(group admin.Group, id string) bool {
	return slices.ContainsFunc(group.Members, func(m admin.Member) bool { return m.ID == id })
}

func (v *verbs) adminTransfer() *cobra.Command {
	return &cobra.Command{
		Use:     "transfer [ID]",
		Short:   "Hand leadership over",
		Long:    "Hand leadership over to ID, or to any other voter, and print who leads then.",
		Example: "  dfs admin transfer nn2",
		Args:    cobra.MaximumNArgs(1),
		RunE: v.operate(func(ctx context.Context, c *admin.Client, args []string) error {
			var id string
			if len(args) == 1 {
				var err error
				if id, err = nodeID(args[0]); err != nil {
					return err
				}
			}
			before, err := v.leader(ctx, c)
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
			return v.untilLed(ctx, c, moved, "", fmt.Sprintf("%s still leads", before.Leader.ID))
		}),
	}
}

func (v *verbs) leader(ctx context.Context, c *admin.Client) (admin.Group, error) {
	return v.waitLed(ctx, c, func(admin.Group) bool { return true }, "no NameNode leads")
}

// untilLed waits until the group is as wanted, and prints that it is and who
// leads it.
func (v *verbs) untilLed(ctx context.Context, c *admin.Client, wanted func(admin.Group) bool, done, otherwise string) error {
	group, err := v.waitLed(ctx, c, wanted, otherwise)
	if err != nil {
		return err
	}
	if v.JSON {
		return v.PrintJSON(group)
	}
	return v.Say("%s%s", done, group.Leader.ID)
}

// waitLed asks until a NameNode that leads describes the group as wanted.
func (v *verbs) waitLed(ctx context.Context, c *admin.Client, wanted func(admin.Group) bool, otherwise string) (admin.Group, error) {
	ctx, cancel := context.WithTimeout(ctx, v.Timeout)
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
