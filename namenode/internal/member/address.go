package member

import (
	"context"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/probe"
)

// URL returns where others reach this NameNode. The first of these applies: the URL that the operator has given;
// the URL in the replicated state, once this process has checked it (URLSettled); the URL guessed from the
// listener.
func (n *Self) URL() string {
	if n.Advertise != "" {
		return n.Advertise
	}
	if url := n.RecordedURL(n.ID); url != "" && n.URLSettled.Load() {
		return url
	}
	return n.ListenURL
}

// AdvertisedURL returns this NameNode's URL without consulting the replicated state. guessed is true if the
// operator has given none.
func (n *Self) AdvertisedURL() (url string, guessed bool) {
	if n.Advertise != "" {
		return n.Advertise, false
	}
	return n.ListenURL, true
}

// RecordedURL returns a member's URL from the replicated state, or "" if the member is unknown or was removed.
func (n *Self) RecordedURL(id dfs.NodeID) (url string) {
	n.Machine.Read(func(s *fsm.State) {
		if m, ok := s.Member(id); ok && !m.Removed {
			url = m.URL
		}
	})
	return url
}

// URLOf returns a member's base URL: the recorded one, or else the one in InitialPeers. It returns "" for none.
func (n *Self) URLOf(id dfs.NodeID) (url string) {
	if id == n.ID {
		return n.URL()
	}
	url = n.RecordedURL(id)
	for _, peer := range n.InitialPeers {
		if url == "" && peer.ID == id {
			url = peer.URL
		}
	}
	return url
}

// ownSeat returns the command that records this process as the one that acts as this member, at a base URL. A
// member's "seat" is its place in the Raft group, which one process holds at a time.
func (n *Self) ownSeat(url string) fsm.SeatMember {
	return fsm.SeatMember{
		ID: n.ID, Instance: n.Meta.Current().Instance, Incarnation: fsm.Incarnation(n.Incarnation),
		URL: url, RaftAddr: n.Raft.RaftAddr(),
	}
}

// DialRaft checks whether the wanted NameNode responds at a Raft address. It returns "" if it does.
func (n *Self) DialRaft(ctx context.Context, addr string, want probe.Want) probe.Problem {
	peer, err := n.Raft.Probe(ctx, addr)
	otherInstance := want.Instance != "" && peer.Instance != want.Instance
	switch code := dfs.CodeOf(err); {
	case code == dfs.Conflict || code == dfs.WrongCluster: // a process responds, but of another identity or cluster
		return protocol.ReachAnother
	case err != nil:
		return protocol.ReachNobody
	case peer.ID != want.ID || otherInstance:
		return protocol.ReachAnother
	}
	return ""
}

// GuessedURL returns the URL guessed from the listener, or "" if the operator has given a URL.
func (n *Self) GuessedURL() string {
	if url, guessed := n.AdvertisedURL(); guessed {
		return url
	}
	return ""
}

// RecordURL records in the replicated state that this process acts as this member, and is reached at a URL.
func (n *Self) RecordURL(ctx context.Context, url string) error {
	return n.RecordMember(ctx, n.ownSeat(url))
}

// TakeSeat is RecordURL with the current URL, so that the state knows which process leads, and where it is.
func (n *Self) TakeSeat(ctx context.Context) error { return n.RecordURL(ctx, n.URL()) }
