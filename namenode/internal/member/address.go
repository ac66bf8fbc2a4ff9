package member

import (
	"context"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/probe"
)

// URL is where others reach this NameNode: as it was told itself, or else as
// the group was, or else as it guesses. What the group was told at some time
// counts when it has been looked at in this run.
func (n *Self) URL() (url string) {
	if n.Advertise != "" {
		return n.Advertise
	}
	if url = n.RecordedURL(n.ID); url != "" && n.URLSettled.Load() {
		return url
	}
	return n.ListenURL
}

// AdvertisedURL is what this NameNode says of its URL by itself, and whether nobody
// has told it.
func (n *Self) AdvertisedURL() (url string, guessed bool) {
	if n.Advertise != "" {
		return n.Advertise, false
	}
	return n.ListenURL, true
}

// RecordedURL is what the group knows of a member's URL.
func (n *Self) RecordedURL(id dfs.NodeID) (url string) {
	n.Machine.Read(func(s *fsm.State) {
		if m, ok := s.Member(id); ok && !m.Removed {
			url = m.URL
		}
	})
	return url
}

// URLOf returns a member's base URL: as announced, or as given at the start.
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

// ownSeat is this NameNode as a member that is reached at a base URL.
func (n *Self) ownSeat(url string) fsm.SeatMember {
	return fsm.SeatMember{
		ID: n.ID, Instance: n.Meta.Current().Instance, Incarnation: fsm.Incarnation(n.Incarnation),
		URL: url, RaftAddr: n.Raft.RaftAddr(),
	}
}

// DialRaft sees whether the NameNode that is wanted answers at a Raft address.
func (n *Self) DialRaft(ctx context.Context, addr string, want probe.Want) probe.Problem {
	peer, err := n.Raft.Probe(ctx, addr)
	switch code := dfs.CodeOf(err); {
	case code == dfs.Conflict || code == dfs.WrongCluster:
		return protocol.ReachAnother
	case err != nil:
		return protocol.ReachNobody
	case peer.ID != want.ID || want.Instance != "" && peer.Instance != want.Instance:
		return protocol.ReachAnother
	}
	return ""
}

// GuessedURL is where this NameNode takes itself to be, "" when the operator has told it.
func (n *Self) GuessedURL() string {
	if url, guessed := n.AdvertisedURL(); guessed {
		return url
	}
	return ""
}

// RecordURL has the state know which process this NameNode is, and that it is reached at a URL.
func (n *Self) RecordURL(ctx context.Context, url string) error {
	return n.RecordMember(ctx, n.ownSeat(url))
}

// TakeSeat has the state know which process leads, and where it is.
func (n *Self) TakeSeat(ctx context.Context) error { return n.RecordURL(ctx, n.URL()) }
