package operator

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func adminJoin(run *subcommand.Run) *cobra.Command {
	return &cobra.Command{
		Use:   "join ID [RAFT_ADDR HTTP_URL]",
		Short: "Add a waiting NameNode to the Raft group, or let a server vote again",
		Long: `Add a NameNode that was started with -join to the Raft group. It catches up and then
becomes a voter. The command returns when it is a voter and the leader reaches it at
HTTP_URL, or reports after --timeout what is missing. The group uses the addresses
given here, even if the NameNode advertises others.

A server needs only its name. One that 'dfs admin remove', a recovery or a restore has
put out of the group renames its meta-dir to meta.old-TIME, and becomes a spare. If a
vote is vacant, the command returns when that is taken.`,
		Example: "  dfs admin join host3\n  dfs admin join nn4 10.0.0.4:7000 http://10.0.0.4:8000",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 1 && len(args) != 3 {
				return arguments.Errorf("give the name of a server, or the ID, RAFT_ADDR and HTTP_URL of a NameNode")
			}
			return nil
		},
		RunE: operate(run, func(ctx context.Context, c *admin.Client, args []string) error {
			member, err := parseJoin(args)
			if err != nil {
				return err
			}
			nameOnly := len(args) == 1
			status, err := c.Status(ctx)
			if nameOnly && err != nil { // with addresses, go on: a leader that gives no status may still add a NameNode
				return err
			}
			// A server that was put out of the Raft group rejoins by its name, even if addresses are given.
			server := serverNamed(&status, member.ID)
			keptOut := server != nil && server.Report.KeptOut
			if nameOnly || keptOut {
				return joinServer(ctx, run, c, member.ID)
			}
			return joinNameNode(ctx, run, c, member)
		}),
	}
}

func parseJoin(args []string) (admin.Address, error) {
	id, err := nodeID(args[0])
	if err != nil || len(args) == 1 {
		return admin.Address{ID: id}, err
	}
	raftAddr, err := arguments.Named("RAFT_ADDR", dfs.ParseHostPort, args[1])
	if err != nil {
		return admin.Address{}, err
	}
	url, err := arguments.Named("HTTP_URL", dfs.ParseBaseURL, args[2])
	return admin.Address{ID: id, RaftAddr: raftAddr, URL: url}, err
}

// joinNameNode adds a NameNode to the Raft group, and waits until it is a voter that the leader can reach.
func joinNameNode(ctx context.Context, run *subcommand.Run, c *admin.Client, member admin.Address) error {
	lacking := "" // why the new member does not work yet, for the error after a timeout
	join := func() error {
		err := c.Join(ctx, member)
		if err == nil {
			lacking = "there has been no leader since" // stays only if isWorking is never called
		}
		return err
	}
	isWorking := func(group admin.Group) bool {
		lacking = lacks(group, member.ID)
		return lacking == ""
	}
	done := fmt.Sprintf("%s is a voting member; leader: ", member.ID)
	timeoutMessage := fmt.Sprintf("%s was added, but is not a working member yet", member.ID)
	err := changeMember(ctx, run, c, member.ID, join, isWorking, done, timeoutMessage)
	if lacking != "" && err != nil {
		return dfs.Errorf(dfs.CodeOf(err), "%w: %s; see `dfs admin members`", err, lacking)
	}
	return err
}

// lacks says why a NameNode that was added is not yet a voter that the leader can reach, or returns "" if it is.
func lacks(group admin.Group, id string) string {
	i := slices.IndexFunc(group.Members, func(m admin.Member) bool { return m.ID == id })
	switch {
	case i < 0:
		return "it is no longer in the Raft group"
	// The leader learns a member's version by reaching it. So with a version, Problem can only be about the member's
	// clock, which does not keep it from voting.
	case group.Members[i].Problem != "" && group.Members[i].Version == "":
		return group.Members[i].Problem
	case group.Members[i].Role == admin.RoleNonvoter:
		return "it is still catching up and is not a voter yet, or `dfs status` says what it lacks"
	}
	return ""
}

// serverNamed returns the 'dfs server' with this name, or nil if there is none. A separate DataNode is not a
// server.
func serverNamed(status *health.Status, name string) *health.ServerStatus {
	servers := status.ServerList()
	at := slices.IndexFunc(servers, func(s health.ServerStatus) bool { return s.Name == name && s.DataNode != nil })
	if at < 0 {
		return nil
	}
	isServer := status.Servers || servers[at].DataNode.Server != nil // the cluster consists of servers, or it says so
	if !isServer {
		return nil
	}
	return &servers[at]
}

// joinServer lets a server vote again, and waits until it votes or is a spare, which waits for a vacant vote. It
// repeats the join request, because a leader keeps the request only in memory.
func joinServer(ctx context.Context, run *subcommand.Run, c *admin.Client, name string) error {
	waitCtx, cancel := context.WithTimeout(ctx, run.Timeout)
	defer cancel()
	changed := false
	result := "" // what the server has become, as the rest of a sentence
	for result == "" {
		status, err := c.Status(waitCtx)
		transient := waitCtx.Err() != nil || dfs.Unanswered(err) // the end of waitCtx is reported below
		if err != nil && !transient {
			return err
		}
		server := serverNamed(&status, name)
		switch {
		case err != nil || status.Leader == "": // poll again
		case server == nil:
			return dfs.Errorf(dfs.NotFound, "there is no server %s; a separate NameNode needs its RAFT_ADDR and HTTP_URL", name)
		case server.Votes():
			result = "is a voting member"
		case server.DataNode.Server == nil: // this leader has no report from the server yet: poll again
		case server.Report.KeptOut: // put out by a removal, a recovery or a restore: let it in again
			changed = true
			err := c.Join(waitCtx, admin.Address{ID: name})
			justBecameSpare := dfs.CodeOf(err) == dfs.Invalid
			if err != nil && !justBecameSpare && !dfs.Unanswered(err) {
				return err
			}
		case server.Report.Voters == 0 && server.NameNode == nil:
			return takesNoVote(server)
		case server.NameNode == nil && !hasVacantVote(&status, name):
			result = "is a spare, and takes a vote when one is vacant"
		}
		if result == "" && dfs.Sleep(waitCtx, pollInterval) != nil {
			return dfs.Errorf(dfs.Timeout, "%s does not vote yet; 'dfs status' says why, and this command can be repeated", name)
		}
	}
	group, err := awaitLeader(ctx, run, c)
	if err != nil {
		return err
	}
	return run.Show(subcommand.WithChanged(group, changed), "%s %s; leader: %s", name, result, group.Leader.ID)
}

// hasVacantVote tells whether a spare may be about to get a vote: the Raft group is too small, the leader has invited
// this spare, or the status does not say.
func hasVacantVote(status *health.Status, spare string) bool {
	votes := status.Votes
	return votes == nil || len(status.NameNodes) < votes.Wanted || votes.Invited == spare
}

// takesNoVote returns the error for a server that runs with --voters 0.
func takesNoVote(server *health.ServerStatus) error {
	const undo = "restart it with --voters 3, since it remembers the flag; under systemd, run `dfs server next-start --voters 3 && systemctl restart dfs` there"
	return dfs.Errorf(dfs.Conflict, "%s takes no vote, because it was started with --voters 0; %s", server.Name, undo)
}
