package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/member"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Transfer hands the leadership to another voter, or when id is empty to the most
// up-to-date one that can be reached, one with room on its disk if there is any. It returns when this node no longer
// leads.
func (l *leadership) Transfer(ctx context.Context, id dfs.NodeID) error {
	if l.raft.State() != raft.Leader {
		return dfs.Errorf(dfs.NotLeader, "this NameNode is not the leader")
	}
	if id == l.state.id {
		return nil
	}
	target, err := l.successor(ctx, id)
	if err != nil {
		return err
	}
	l.timeouts.refresh() // raft gives the successor one election timeout
	err = l.life.await(ctx, func() raft.Future { return l.raft.LeadershipTransferToServer(target.ID, target.Address) })
	for err == nil && l.raft.State() == raft.Leader {
		if dfs.Sleep(ctx, 5*time.Millisecond) != nil { // raft answers just before it steps down
			err = ctx.Err()
		}
	}
	if err != nil && l.raft.State() == raft.Leader {
		return dfs.Errorf(dfs.Unavailable, "%s did not take over the leadership; try again%w", target.ID, dfs.Private(err, ""))
	}
	return nil
}

// successor finds the voter to hand over to.
func (l *leadership) successor(ctx context.Context, id dfs.NodeID) (raft.Server, error) {
	voters := l.state.otherVoters("")
	if id != "" {
		i := slices.IndexFunc(voters, func(s raft.Server) bool { return s.ID == raft.ServerID(id) })
		if i < 0 {
			return raft.Server{}, dfs.Errorf(dfs.NotFound, "%s is not a voting member of the Raft group", id)
		}
		return voters[i], nil
	}
	answers := l.port.ProbeAll(ctx, voters)
	best := -1
	for i, answer := range answers {
		if answer.Err == nil && (best < 0 || better(answer.Info, answers[best].Info)) {
			best = i
		}
	}
	if best < 0 {
		return raft.Server{}, dfs.Errorf(dfs.Unavailable, "there is no other voting member that is reachable and could become the leader")
	}
	return voters[best], nil
}

// better tells whether one member is to be preferred to another as leader.
func better(one, other member.Info) bool {
	if one.Full != other.Full {
		return other.Full
	}
	return one.LastIndex > other.LastIndex
}

// resign makes the change of leadership quick for everybody else.
func (l *leadership) resign(ctx context.Context, timeout time.Duration) {
	if l.raft.State() != raft.Leader || len(l.state.otherVoters("")) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := l.Transfer(ctx, ""); err != nil {
		l.logger.Warn("stopping without transferring leadership", "error", err)
	}
}
