package operator

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/arguments"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/inquiry"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/verb"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	removalPoll = 500 * time.Millisecond
	// successorWait is how long a server without a vote gets to ask for the vacant one. It may
	// run with --voters 0, which the cluster does not know.
	successorWait = 10 * time.Second
)

// removedRow is a server that was removed, as JSON.
type removedRow struct {
	Name   string   `json:"name"`
	Voters []string `json:"voters"` // the servers that vote now
}

func serverRemove(run *verb.Run) *cobra.Command {
	command := &cobra.Command{
		Use:   "remove NAME",
		Short: "Remove a server, alive or dead",
		Long: `Remove a server. One that is alive is drained first. Its vote goes to a server that
has none. Then it is locked out, which makes it exit, and is forgotten.

The command refuses if the other servers are too few or too full for the chunks, or
would have no quorum. For a dead server it refuses if a chunk has no other replica;
--yes-i-lose with exactly the number of those chunks accepts the loss.

If the command is interrupted, run it again. Until the drain has ended,
'dfs admin undrain NAME' cancels the removal.`,
		Example: "  dfs admin server remove host2",
		Args:    cobra.ExactArgs(1),
	}
	lose := command.Flags().Int64(loseFlag, 0, "accept the loss of this many `CHUNKS` that only the dead server has")
	command.RunE = operate(run, func(ctx context.Context, c *admin.Client, args []string) error {
		name, err := arguments.Named("NAME", dfs.ParseNodeID, args[0])
		if err != nil {
			return err
		}
		if *lose < 0 {
			return arguments.Errorf("--%s cannot be %d: give the number of chunks", loseFlag, *lose)
		}
		r := &removal{Run: run, client: c, name: string(name)}
		if command.Flags().Changed(loseFlag) {
			r.lose = lose
		}
		err = r.carryOut(ctx)
		if ctx.Err() != nil {
			return dfs.Errorf(dfs.Timeout, "the removal of %s was interrupted; run the command again to finish it", name)
		}
		return err
	})
	return command
}

// removal takes a server out of the cluster. Each step follows from what the cluster says, so that
// a removal can be taken up at any point.
type removal struct {
	*verb.Run
	client *admin.Client
	name   string
	lose   *int64

	drained   bool // by this command
	lockedOut bool
	vacated   time.Time // when its vote became vacant
	voters    int       // before that
	told      string
}

func (r *removal) carryOut(ctx context.Context) error {
	for progressed := time.Now(); ; {
		done, err := r.step(ctx)
		passing := inquiry.Silent(err) || dfs.CodeOf(err) == dfs.UnknownOutcome
		switch {
		case done:
			return err
		case err == nil:
			progressed = time.Now()
		case !passing || time.Since(progressed) > r.Timeout:
			return err
		}
		if dfs.Sleep(ctx, removalPoll) != nil {
			return ctx.Err()
		}
	}
}

func (r *removal) tell(text string) {
	if text != r.told {
		r.told = text
		r.Notice(r.name + ": " + text)
	}
}

func (r *removal) step(ctx context.Context) (done bool, err error) {
	status, err := r.client.Status(ctx)
	if err != nil {
		return false, err
	}
	if status.Leader == "" {
		return false, dfs.Errorf(dfs.Unavailable, "%s cannot be removed while the cluster has no leader; see 'dfs status'", r.name)
	}
	if err := checkServers(&status); err != nil {
		return false, err
	}
	servers := status.ServerList()
	at := slices.IndexFunc(servers, func(s health.ServerStatus) bool { return s.Name == r.name })
	if at < 0 {
		return r.finish(ctx, servers)
	}
	s := &servers[at]
	if err := checkQuorumWithout(s, servers); err != nil {
		return false, err
	}
	node := s.DataNode
	switch {
	case node == nil:
		return false, r.takeVote(ctx, s, servers)
	case node.State == admin.StateDown && s.NameNode != nil && s.NameNode.ID != s.Name:
		return false, r.takeVote(ctx, s, servers) // once the DataNode is forgotten, the name would not lead to it
	case node.State == admin.StateDown:
		return false, r.forget(ctx) // first, as the leader may refuse it
	case node.State == admin.StateSuspect && node.Service != admin.StateDrained:
		r.tell("it does not respond; waiting until it is back or counts as down")
		return false, nil
	case node.Service != admin.StateDrained:
		return false, r.drain(ctx, node)
	case s.NameNode != nil:
		return false, r.takeVote(ctx, s, servers)
	}
	r.tell("locking it out, and waiting until it counts as down")
	return false, r.lockOut(ctx)
}

// checkQuorumWithout refuses, before anything is changed, what the leader would refuse after the drain.
func checkQuorumWithout(s *health.ServerStatus, servers []health.ServerStatus) error {
	if !s.Votes() {
		return nil
	}
	others := 0
	var silent []string
	for _, other := range servers {
		if other.Name == s.Name || !other.Votes() {
			continue
		}
		others++
		if !other.NameNode.Reachable {
			silent = append(silent, other.Name)
		}
	}
	switch {
	case others == 0:
		return dfs.Errorf(dfs.Conflict, "%s cannot be removed: it is the only voter, and the namespace would be lost with it; first add a server that votes", s.Name)
	case others-len(silent) <= others/2:
		return dfs.Errorf(dfs.Conflict, "%s cannot be removed: only %d of the other %d voters respond, which is no quorum; first bring back or remove %s", s.Name, others-len(silent), others, strings.Join(silent, ", "))
	}
	return nil
}

func (r *removal) drain(ctx context.Context, node *health.DataNode) error {
	if node.Service == admin.InService {
		if r.drained {
			return dfs.Errorf(dfs.Conflict, "%s has been put back into service by someone else", r.name)
		}
		if _, err := r.client.DrainChecked(ctx, r.name); err != nil {
			return err
		}
	}
	r.drained = true
	r.tell("draining")
	watch := &drainWatch{Run: r.Run, client: r.client, id: r.name, left: -1}
	for {
		node, done, err := watch.look(ctx)
		if err != nil || done != "" || node.State == admin.StateDown {
			return err
		}
		if dfs.Sleep(ctx, drainPoll) != nil {
			return ctx.Err()
		}
	}
}

func (r *removal) takeVote(ctx context.Context, s *health.ServerStatus, servers []health.ServerStatus) error {
	r.tell("leaving the Raft group")
	if err := r.client.RemoveMember(ctx, s.NameNode.ID); err != nil {
		return err
	}
	r.vacated, r.voters = time.Now(), len(votersOf(servers))
	return nil
}

func (r *removal) forget(ctx context.Context) error {
	r.tell("it is down; forgetting it")
	err := r.client.Forget(ctx, r.name, r.lose)
	if err != nil && !errors.Is(err, client.ErrNotFound) { // the leader forgets a drained one by itself
		return err
	}
	return r.lockOut(ctx)
}

// lockOut revokes the key of the DataNode. That is how the cluster remembers a removal: the server
// cannot register again, gets no vote, and exits.
func (r *removal) lockOut(ctx context.Context) error {
	if r.lockedOut {
		return nil
	}
	_, err := r.client.RevokeNode(ctx, r.name)
	r.lockedOut = err == nil
	return err
}

// finish is the last step, when the cluster lists the server no more.
func (r *removal) finish(ctx context.Context, servers []health.ServerStatus) (done bool, err error) {
	if err := r.lockOut(ctx); errors.Is(err, client.ErrNotFound) {
		if r.vacated.IsZero() { // or else it was a NameNode alone
			return true, dfs.Errorf(dfs.NotFound, "there is no server %s; 'dfs admin server ls' lists them", r.name)
		}
	} else if err != nil {
		return false, err
	}
	voters := votersOf(servers)
	if len(voters) < r.voters && r.expectsSuccessor(servers) {
		r.tell("waiting for another server to take its vote")
		return false, nil
	}
	if r.JSON {
		return true, r.PrintJSON(removedRow{Name: r.name, Voters: voters})
	}
	return true, r.Say("%s is removed; disable it and empty its directories, which hold the secret of the cluster. Voters: %s", r.name, strings.Join(voters, ", "))
}

func (r *removal) expectsSuccessor(servers []health.ServerStatus) bool {
	waited := time.Since(r.vacated)
	return slices.ContainsFunc(servers, func(s health.ServerStatus) bool {
		if s.NameNode != nil {
			return !s.Votes() && s.NameNode.Reachable && waited < successorWait+r.Timeout // it is catching up
		}
		return s.DataNode.State == admin.StateUp && waited < successorWait
	})
}

func votersOf(servers []health.ServerStatus) (names []string) {
	for _, s := range servers {
		if s.Votes() {
			names = append(names, s.Name)
		}
	}
	return names
}
