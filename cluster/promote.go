package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	promoteInterval = 500 * time.Millisecond
	promoteWithin   = 64 // entries behind the leader that count as caught up
	promoteLooks    = 2  // in a row at which a member must have caught up
)

// promoteNonvoters gives a vote to each member that has caught up. One that has
// not would only make it harder to find a majority.
func (m *membershipChanges) promoteNonvoters(ctx context.Context) {
	var caughtUp map[raft.ServerID]int
	for dfs.Sleep(ctx, promoteInterval) == nil {
		caughtUp = m.promoteCaughtUp(ctx, caughtUp)
	}
}

// promoteCaughtUp looks once at all members without a vote. before says at how
// many looks in a row each of them was found to have caught up; the new counts
// are returned.
func (m *membershipChanges) promoteCaughtUp(ctx context.Context, before map[raft.ServerID]int) map[raft.ServerID]int {
	now := make(map[raft.ServerID]int)
	for _, s := range m.state.servers() {
		if s.Suffrage == raft.Voter || !m.hasCaughtUp(ctx, s) {
			continue
		}
		now[s.ID] = before[s.ID] + 1
		if now[s.ID] >= promoteLooks {
			m.promote(ctx, s)
		}
	}
	return now
}

// hasCaughtUp tells whether the node follows this leader and holds nearly all of
// the log. One that does not take part yet has another term, and a vote would
// raise the quorum by somebody who never answers.
func (m *membershipChanges) hasCaughtUp(ctx context.Context, s raft.Server) bool {
	info, err := m.port.Probe(ctx, string(s.Address), dfs.NodeID(s.ID))
	behind := min(info.AppliedIndex, info.LastIndex)+promoteWithin < m.raft.CommitIndex()
	return err == nil && info.Term == m.raft.CurrentTerm() && info.LastIndex > 0 && !behind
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
