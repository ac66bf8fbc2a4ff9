package namenode

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
)

// selfDialTimeout is how long a new leader waits when it dials its own recorded URL to test it.
const selfDialTimeout = 500 * time.Millisecond

// urlToLeadWith returns the URL that a new leader records for itself. A configured URL always wins. A URL that is only
// guessed from the listening address does not replace the recorded one, with one exception: a group of one has no other
// member to check the recorded URL, so its NameNode dials that URL itself, and uses the guess if the dial fails.
func (n *self) urlToLeadWith(ctx context.Context, l *leader.Leader) string {
	said, guessed := n.member.AdvertisedURL()
	recorded := n.member.RecordedURL(n.config.ID)
	if !guessed || recorded == "" || recorded == said {
		return said
	}
	if members, err := n.group.Members(); err != nil || len(members) > 1 {
		return recorded
	}
	ctx, cancel := context.WithTimeout(ctx, selfDialTimeout)
	defer cancel()
	self := l.Contacts.Itself()
	if _, problem := n.member.Dialer.Dial(ctx, recorded, self.Want); problem == "" {
		return recorded
	}
	return said
}

// contradictions lists how -peers differs from the actual membership. The flag only gives the initial members, and
// has no effect once the group exists.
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
		if url := n.member.RecordedURL(peer.ID); url != "" && url != peer.URL {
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
