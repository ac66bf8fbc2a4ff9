package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/eligibility"
)

const (
	promoteInterval = 500 * time.Millisecond
	promoteWithin   = 64 // entries that a member which reports no facts may be behind
)

// promoteNonvoters gives a vote to each member that is fit, and has applied all that this leader had
// at its previous look. Any other would only make it harder to find a majority.
func (m *membershipChanges) promoteNonvoters(ctx context.Context) {
	for {
		applied := m.machine.lastCommand.Load()
		if dfs.Sleep(ctx, promoteInterval) != nil {
			return
		}
		for _, s := range m.state.servers() {
			if s.Suffrage != raft.Voter && !m.holdsBack(dfs.NodeID(s.ID)) && m.mayVote(ctx, s, applied) {
				m.promote(ctx, s)
			}
		}
	}
}

// mayVote tells whether the node follows this leader and is fit. A node that does not take part yet has another
// term. Giving it a vote would raise the quorum without adding a voter that responds.
func (m *membershipChanges) mayVote(ctx context.Context, s raft.Server, applied uint64) bool {
	info, err := m.port.Probe(ctx, string(s.Address), dfs.NodeID(s.ID))
	if err != nil || info.Term != m.raft.CurrentTerm() || info.LastIndex == 0 {
		return false
	}
	if info.Facts == nil {
		return min(info.AppliedIndex, info.LastIndex)+promoteWithin >= m.raft.CommitIndex()
	}
	needs := m.eligibility.needs()
	needs.Applied = max(needs.Applied, applied)
	return needs.Lack(evaluated(info)) == eligibility.Nothing
}

func (m *membershipChanges) promote(ctx context.Context, s raft.Server) {
	err := m.change(ctx, func(c membership) (begin, error) {
		now, ok := c.find(s.ID)
		if !ok || now.Suffrage == raft.Voter || now.Address != s.Address {
			return nil, nil // changed since
		}
		return func() raft.Future { return m.raft.AddVoter(s.ID, s.Address, c.index, changeTimeout) }, nil
	})
	switch {
	case err == nil:
		m.logger.Info("a new member has caught up and votes from now on", "node", s.ID)
	case !errors.Is(err, context.Canceled):
		m.logger.Warn("cannot give a vote to a member that has caught up", "node", s.ID, "error", err)
	}
}
