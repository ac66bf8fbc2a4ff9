package namenode

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/rpc/probe"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
)

// selfDialTimeout is how long a new leader waits to see whether an address of
// its own that it has not been told is right.
const selfDialTimeout = 500 * time.Millisecond

// ownURL is where others reach this NameNode: as it was told itself, or else as
// the group was, or else as it guesses. What the group was told at some time
// counts when it has been looked at in this run.
func (n *self) ownURL() (url string) {
	if n.config.Advertise != "" {
		return n.config.Advertise
	}
	if url = n.recordedURL(n.config.ID); url != "" && n.urlSettled.Load() {
		return url
	}
	return n.guessedURL
}

// saidURL is what this NameNode says of its URL by itself, and whether nobody
// has told it.
func (n *self) saidURL() (url string, guessed bool) {
	if n.config.Advertise != "" {
		return n.config.Advertise, false
	}
	return n.guessedURL, true
}

// itself is this NameNode as others should see it.
func (n *self) itself() leader.Subject {
	return leader.Subject{URL: n.ownURL(), Want: probe.Want{
		ID: n.config.ID, Role: dfs.RoleNameNode, Instance: n.meta.Current().Instance, Nonce: n.incarnation.Nonce,
	}}
}

// recordedURL is what the group knows of a member's URL.
func (n *self) recordedURL(id dfs.NodeID) (url string) {
	n.machine.Read(func(s *fsm.State) {
		if m, ok := s.Member(id); ok && !m.Removed {
			url = m.URL
		}
	})
	return url
}

// urlToLeadWith is what a new leader records as its URL. What an operator told
// the group stays. Only in a group of one, which nobody else could judge, it is
// given up when this NameNode does not answer there any more.
func (n *self) urlToLeadWith(ctx context.Context) string {
	said, guessed := n.saidURL()
	recorded := n.recordedURL(n.config.ID)
	if !guessed || recorded == "" || recorded == said {
		return said
	}
	if members, err := n.group.Members(); err != nil || len(members) > 1 {
		return recorded
	}
	ctx, cancel := context.WithTimeout(ctx, selfDialTimeout)
	defer cancel()
	self := n.itself()
	if _, problem := n.dialer().Dial(ctx, recorded, self.Want); problem == "" {
		return recorded
	}
	return said
}

// contradictions tells how -peers differs from what the group knows: it is what
// a group begins with, and no longer counts once there is one.
func (n *self) contradictions() (differences []string) {
	if len(n.config.Peers) == 0 {
		return nil
	}
	members, err := n.group.Members()
	if err != nil {
		return nil
	}
	for _, peer := range n.config.Peers {
		i := slices.IndexFunc(members, func(m cluster.Member) bool { return m.ID == peer.ID })
		switch {
		case i < 0:
			differences = append(differences, fmt.Sprintf("%s is not a member", peer.ID))
			continue
		case members[i].RaftAddr != peer.RaftAddr:
			differences = append(differences, fmt.Sprintf("the Raft address of %s is %s, not %s", peer.ID, members[i].RaftAddr, peer.RaftAddr))
		}
		if url := n.recordedURL(peer.ID); url != "" && url != peer.URL {
			differences = append(differences, fmt.Sprintf("the URL of %s is %s, not %s", peer.ID, url, peer.URL))
		}
	}
	for _, m := range members {
		if !slices.ContainsFunc(n.config.Peers, func(p cluster.Peer) bool { return p.ID == m.ID }) {
			differences = append(differences, fmt.Sprintf("%s is a member, too", m.ID))
		}
	}
	return differences
}

// reportContradictions logs what -peers has wrong.
func (n *self) reportContradictions() {
	if differences := n.contradictions(); len(differences) > 0 {
		n.logger.Warn("-peers contradicts the membership of the Raft group, which takes precedence; correct it", "differences", strings.Join(differences, "; "))
	}
}
