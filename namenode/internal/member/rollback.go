package member

import (
	"context"
	"fmt"

	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// LatestStatus returns the status of the cluster that this NameNode has gathered last; nil before the first.
func (n *Self) LatestStatus() *health.Status { return n.status.Load() }

// SetStatus replaces the latest status.
func (n *Self) SetStatus(status *health.Status) { n.status.Store(status) }

// Conflicts returns the members that have last reported a conflict with the leader's log; see ConflictWith.
func (n *Self) Conflicts() (ids []string) {
	if status := n.status.Load(); status != nil {
		for _, other := range status.NameNodes {
			if other.Conflict {
				ids = append(ids, other.ID)
			}
		}
	}
	return ids
}

// RolledBack tells whether a member has proof that the cluster has lost acknowledged changes.
func (n *Self) RolledBack() bool {
	status := n.status.Load()
	return status != nil && status.Has(health.RolledBack)
}

// EntryToCompare returns the committed entry to look for in the leader's log, to tell whether the leader was
// rolled back. That is the oldest doubted entry (see Doubts), or else the last committed entry. The last entry
// alone would not do: a rolled-back leader that reuses a term may have appended it.
func (n *Self) EntryToCompare() cluster.EntryID {
	last := n.Raft.LastCommitted() // read first: a doubt is added before a new leader's entries are committed
	if doubted := n.Doubts.All(); len(doubted) > 0 {
		return doubted[0]
	}
	return last
}

// DescribeCommitted returns a committed entry in the form that is sent to other NameNodes.
func (n *Self) DescribeCommitted(entry cluster.EntryID) protocol.LastCommitted {
	return protocol.LastCommitted{Generation: n.Meta.Current().Generation, CommittedIndex: entry.Index, CommittedTerm: entry.Term, CommittedCRC: entry.Checksum}
}

// ConflictWith describes the conflict if this leader lacks an entry that a member has seen committed, and
// otherwise returns "". A conflict proves that a majority was rolled back.
func (n *Self) ConflictWith(ctx context.Context, member dfs.NodeID, seen protocol.LastCommitted) (string, error) {
	entry := cluster.EntryID{Index: seen.CommittedIndex, Term: seen.CommittedTerm, Checksum: seen.CommittedCRC}
	if entry.Index == 0 || !n.lacks(seen.Generation, entry) {
		return "", nil
	}
	// A deposed leader may lack the entry harmlessly. Only a leader that has confirmed its quorum after the request
	// must have all committed entries, so confirm the quorum and look again.
	if err := n.Raft.ReadIndex(ctx); err != nil {
		return "", err
	}
	if !n.lacks(seen.Generation, entry) {
		return "", nil
	}
	return fmt.Sprintf("the leader %s lacks entry %d of term %d, which %s has seen committed", n.ID, entry.Index, entry.Term, member), nil
}

// lacks tells whether this NameNode's log lacks an entry. An entry of another generation, such as one from before a
// restore, cannot be compared, and never counts as lacking.
func (n *Self) lacks(generation uint64, entry cluster.EntryID) bool {
	return generation == n.Meta.Current().Generation && n.Raft.Lacks(entry)
}
