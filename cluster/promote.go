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

// promoteNonvoters runs until ctx ends. It gives a vote to each member that is fit, and has applied all that this
// leader had applied one promoteInterval earlier. Any other voter would only make it harder to find a majority.
func (m *membershipChanges) promoteNonvoters(ctx context.Context) {
	for {
		applied := m.machine.lastCommand.Load()
		if dfs.Sleep(ctx, promoteInterval) != nil {
			return
		}
		for _, s := range m.state.servers() {
			if s.Suffrage == raft.Voter || m.holdsBack(dfs.NodeID(s.ID)) {
				continue
			}
			if m.mayVote(ctx, s, applied) {
				m.promote(ctx, s)
			}
		}
	}
}

// mayVote probes s, and tells whether it follows this leader, is fit, and has applied the log up to applied.
func (m *membershipChanges) mayVote(ctx context.Context, s raft.Server, applied uint64) bool {
	info, err := m.port.Probe(ctx, string(s.Address), dfs.NodeID(s.ID))
	if err != nil {
		return false
	}
	followsThisLeader := info.Term == m.raft.CurrentTerm() && info.LastIndex > 0
	if !followsThisLeader {
		return false // its vote would raise the quorum without adding a voter that responds
	}
	if info.Facts == nil { // a version that reports none only has to be nearly up to date
		return min(info.AppliedIndex, info.LastIndex)+promoteWithin >= m.raft.CommitIndex()
	}
	needs := m.eligibility.needs()
	needs.Applied = max(needs.Applied, applied)
	return needs.Lack(asEligibilityMember(info)) == eligibility.Nothing
}

func (m *membershipChanges) promote(ctx context.Context, s raft.Server) {
	err := m.change(ctx, func(c membership) (startChange, error) {
		current, listed := c.find(s.ID)
		unchanged := listed && current.Suffrage != raft.Voter && current.Address == s.Address
		if !unchanged {
			return nil, nil // it was removed, promoted or moved since the probe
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
