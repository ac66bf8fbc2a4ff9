package namenode

import (
	"context"
	"time"

	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
	"github.com/dfs-go/dfs-go/namenode/internal/member"
)

// ledGroup is the group as the duties and the contacts of its leader see it. It is all
// that they know of a NameNode.
type ledGroup struct {
	*member.Proposer
	n *NameNode
}

// AskMembers is part of duties.Members.
func (g ledGroup) AskMembers(ctx context.Context) []protocol.UpgradeMember {
	return g.n.members.Ask(ctx)
}

// Steady is part of duties.Members.
func (g ledGroup) Steady(ctx context.Context, do func() error) error {
	return g.n.group.Steady(ctx, do)
}

// Founding is part of duties.Members.
func (g ledGroup) Founding() bool { return g.n.founding() }

// Progress is part of duties.Members.
func (g ledGroup) Progress() []fsm.MemberProgress {
	progress := g.n.group.Progress()
	members := make([]fsm.MemberProgress, len(progress))
	for i, p := range progress {
		members[i] = fsm.MemberProgress{ID: p.ID, Nonce: p.Incarnation.Nonce, Term: p.Term, Index: p.Index}
	}
	return members
}

// TakeSeat is part of duties.Members.
func (g ledGroup) TakeSeat(ctx context.Context) error {
	return g.n.members.Set(ctx, g.n.ownSeat(g.n.ownURL()))
}

func (g ledGroup) prober() *leader.Prober {
	n := g.n
	return &leader.Prober{ProberConfig: leader.ProberConfig{
		ID: n.config.ID, OwnDataNode: n.config.OwnDataNode, ClusterID: n.clusterID, Itself: n.itself, Read: g.Read,
		Dialer: n.dialer(), DialRaft: n.dialRaft, Logger: n.logger,
		SuspectAfter: n.config.SuspectAfter, UnreachableAfter: n.config.UnreachableAfter, MaxWaiting: api.MaxNodes / 4,
	}}
}

// Members is part of leader.Peers.
func (g ledGroup) Members() ([]cluster.Member, error) { return g.n.group.Members() }

// URLOf is part of leader.Peers.
func (g ledGroup) URLOf(id dfs.NodeID) string { return g.n.urlOf(id) }

// GuessedURL is part of leader.Peers.
func (g ledGroup) GuessedURL() string {
	if url, guessed := g.n.saidURL(); guessed {
		return url
	}
	return ""
}

// CorrectURL is part of leader.Peers.
func (g ledGroup) CorrectURL(ctx context.Context, url string) error {
	return g.n.members.Set(ctx, g.n.ownSeat(url))
}

// HandOver is part of leader.Peers.
func (g ledGroup) HandOver(ctx context.Context, to dfs.NodeID) error {
	now := time.Now()
	g.n.handedOver.Store(&now)
	if to == "" {
		return g.n.group.Yield(ctx)
	}
	return g.n.group.Transfer(ctx, to)
}

// HandedOver is part of leader.Peers.
func (g ledGroup) HandedOver() time.Time {
	if last := g.n.handedOver.Load(); last != nil {
		return *last
	}
	return time.Time{}
}
