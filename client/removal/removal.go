package removal

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// A server is one 'dfs server' process. It runs a DataNode, and also a NameNode if it has a vote in the Raft group. To
// lock it out is to revoke the key of its DataNode; to forget it is to delete the DataNode from the cluster's records.

const (
	poll = 500 * time.Millisecond
	// successorWait is how long the leader gets to invite a server to take the vacant vote.
	successorWait = 10 * time.Second
)

// Removal takes a server out of the cluster. Each step is derived from the cluster's current status, so an
// interrupted removal can be resumed at any point.
type Removal struct {
	Client  *admin.Client
	Name    string            // of the server
	Lose    *int64            // how many chunks may be lost with a dead server; nil for none
	Timeout time.Duration     // how long transient errors are retried
	Tell    func(step string) // gets a line for the user when the step changes
	// WaitDrained blocks until the drain has ended or the server is down, and may show the user why that takes long.
	// If it is nil, the removal polls, and Tell gets the number of chunks that are left.
	WaitDrained func(context.Context) error

	drainBegun   bool      // this removal has started the drain, or has found it running
	lockedOut    bool      // this removal has revoked the DataNode's key
	vacatedAt    time.Time // when this removal took the server's vote; zero if it has not
	votersBefore int       // how many voters there were just before vacatedAt
	votersAfter  []string  // the result of Run
	lastTold     string    // the last text for Tell, which is not repeated
}

// Run removes the server, and returns the names of those that vote afterwards.
func (r *Removal) Run(ctx context.Context) (voters []string, _ error) {
	for progressed := time.Now(); ; {
		done, err := r.step(ctx)
		transient := slices.Contains([]dfs.Code{dfs.Unavailable, dfs.Timeout, dfs.NotLeader, dfs.UnknownOutcome}, dfs.CodeOf(err))
		switch {
		case done: // err is set if there is no such server
			return r.votersAfter, err
		case err == nil:
			progressed = time.Now()
		case !transient || time.Since(progressed) > r.Timeout:
			return nil, err
		}
		if dfs.Sleep(ctx, poll) != nil {
			return nil, ctx.Err()
		}
	}
}

func (r *Removal) tell(text string) {
	if text != r.lastTold {
		r.lastTold = text
		r.Tell(text)
	}
}

// step takes the next step that the status calls for. A live server is drained, removed from the Raft group, and
// locked out; it is forgotten once it counts as down. A dead server skips the drain.
func (r *Removal) step(ctx context.Context) (done bool, err error) {
	status, err := r.Client.Status(ctx)
	if err != nil {
		return false, err
	}
	if status.Leader == "" {
		return false, dfs.Errorf(dfs.Unavailable, "%s cannot be removed while the cluster has no leader; see 'dfs status'", r.Name)
	}
	if err := CheckServers(&status); err != nil {
		return false, err
	}
	servers := status.ServerList()
	at := slices.IndexFunc(servers, func(s health.ServerStatus) bool { return s.Name == r.Name })
	if at < 0 {
		return r.finish(ctx, servers, status.Votes)
	}
	s := &servers[at]
	if err := checkQuorumWithout(s, servers); err != nil {
		return false, err
	}
	node := s.DataNode
	switch {
	case node == nil: // only its NameNode is left
		return false, r.takeVote(ctx, s, servers)
	case node.State == admin.StateDown:
		// If the NameNode has another ID than the server, only the DataNode's record links the two. So the vote must
		// be taken before that record is forgotten.
		if s.NameNode != nil && s.NameNode.ID != s.Name {
			return false, r.takeVote(ctx, s, servers)
		}
		// Otherwise forget first: the leader may refuse that, and the server should then keep its vote.
		return false, r.forget(ctx)
	case node.State == admin.StateSuspect && node.Service != admin.StateDrained:
		r.tell("it does not respond; waiting until it is back or counts as down")
		return false, nil
	case node.Service != admin.StateDrained:
		return false, r.drain(ctx, node)
	case s.NameNode != nil: // drained, and still in the Raft group
		return false, r.takeVote(ctx, s, servers)
	}
	r.tell("locking it out, and waiting until it counts as down")
	return false, r.lockOut(ctx)
}

// checkQuorumWithout returns an error if the other voters would have no quorum without s. The leader checks this too,
// but only when the vote is taken, after the drain.
func checkQuorumWithout(s *health.ServerStatus, servers []health.ServerStatus) error {
	if !s.Votes() {
		return nil
	}
	others := 0
	var unresponsive []string
	for _, other := range servers {
		if other.Name == s.Name || !other.Votes() {
			continue
		}
		others++
		if !other.NameNode.Reachable {
			unresponsive = append(unresponsive, other.Name)
		}
	}
	responding := others - len(unresponsive)
	switch {
	case others == 0:
		return dfs.Errorf(dfs.Conflict, "%s cannot be removed: it is the only voter, and the namespace would be lost with it; first add a server that votes", s.Name)
	case responding <= others/2:
		return dfs.Errorf(dfs.Conflict, "%s cannot be removed: only %d of the other %d voters respond, which is no quorum; first bring back or remove %s", s.Name, responding, others, strings.Join(unresponsive, ", "))
	}
	return nil
}

// drain begins the drain, unless it is running, and waits for it or reports its progress.
func (r *Removal) drain(ctx context.Context, node *health.DataNode) error {
	if node.Service == admin.InService {
		if r.drainBegun {
			return dfs.Errorf(dfs.Conflict, "%s has been put back into service by someone else", r.Name)
		}
		if _, err := r.Client.DrainChecked(ctx, r.Name); err != nil {
			return err
		}
	}
	r.drainBegun = true
	if r.WaitDrained == nil {
		r.tell(fmt.Sprintf("draining; chunks left: %d", node.Chunks))
		return nil
	}
	r.tell("draining")
	return r.WaitDrained(ctx)
}

// takeVote removes the server's NameNode from the Raft group.
func (r *Removal) takeVote(ctx context.Context, s *health.ServerStatus, servers []health.ServerStatus) error {
	r.tell("leaving the Raft group")
	if err := r.Client.RemoveMember(ctx, s.NameNode.ID); err != nil {
		return err
	}
	r.vacatedAt = time.Now()
	r.votersBefore = len(votersOf(servers))
	return nil
}

// forget deletes the record of a DataNode that is down, and locks the DataNode out.
func (r *Removal) forget(ctx context.Context) error {
	r.tell("it is down; forgetting it")
	err := r.Client.Forget(ctx, r.Name, r.Lose)
	if err != nil && !errors.Is(err, client.ErrNotFound) { // the leader forgets a drained DataNode by itself
		return err
	}
	return r.lockOut(ctx)
}

// lockOut revokes the key of the DataNode. That is how the cluster remembers a removal: the server
// cannot register again, gets no vote, and exits.
func (r *Removal) lockOut(ctx context.Context) error {
	if r.lockedOut {
		return nil
	}
	_, err := r.Client.RevokeNode(ctx, r.Name)
	r.lockedOut = err == nil
	return err
}

// finish is the last step, when the cluster no longer lists the server. It makes sure that the server is locked out,
// and waits a while for another server to take the vacant vote.
func (r *Removal) finish(ctx context.Context, servers []health.ServerStatus, votes *health.Votes) (done bool, err error) {
	switch err := r.lockOut(ctx); {
	case errors.Is(err, client.ErrNotFound): // no DataNode has the name
		if r.vacatedAt.IsZero() { // nor has this removal found a NameNode with it
			return true, dfs.Errorf(dfs.NotFound, "there is no server %s; 'dfs admin server ls' lists them", r.Name)
		}
	case err != nil:
		return false, err
	}
	voters := votersOf(servers)
	if len(voters) < r.votersBefore && r.expectsSuccessor(servers, votes) {
		r.tell("waiting for another server to take its vote")
		return false, nil
	}
	r.votersAfter = voters
	return true, nil
}

// expectsSuccessor tells whether to keep waiting for another server to take the vacant vote. A server that is
// invited or catching up gets longer than one that is merely up.
func (r *Removal) expectsSuccessor(servers []health.ServerStatus, votes *health.Votes) bool {
	waited := time.Since(r.vacatedAt)
	return slices.ContainsFunc(servers, func(s health.ServerStatus) bool {
		if s.NameNode != nil {
			catchingUp := !s.Votes() && s.NameNode.Reachable
			return catchingUp && waited < successorWait+r.Timeout
		}
		if votes != nil && votes.Invited == s.Name {
			return waited < successorWait+r.Timeout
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

// CheckServers refuses a cluster whose NameNodes and DataNodes run as separate daemons, not in 'dfs server'.
func CheckServers(status *health.Status) error {
	if status.Servers || slices.ContainsFunc(status.DataNodes, func(n health.DataNode) bool { return n.Server != nil }) {
		return nil
	}
	return dfs.Errorf(dfs.Conflict, "this cluster is not run by 'dfs server'; 'dfs nodes' and 'dfs admin members' list its daemons")
}
