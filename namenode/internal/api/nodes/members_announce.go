package nodes

import (
	"cmp"
	"context"
	"fmt"

	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/probe"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
)

// announce takes note of where a member is, and refuses one that comes back
// without its memory.
func (m *Members) announce(c *api.Request) (api.Reply, error) {
	var request protocol.AnnounceRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	command, err := memberCommand(request.ID, request.RaftAddr, request.URL)
	if err := cmp.Or(c.SpeaksFor(request.ID), err); err != nil {
		return api.Reply{}, err
	}
	command.Instance = request.Instance
	command.Incarnation = fsm.Incarnation{Count: request.Incarnation, Nonce: request.Nonce}
	if !dfs.IsRandomHex(request.Instance) {
		return api.Reply{}, dfs.Errorf(dfs.Invalid, "the instance of a NameNode is 32 hexadecimal digits")
	}
	if request.Nonce == 0 {
		return api.Reply{}, dfs.Errorf(dfs.Invalid, "a NameNode must announce the nonce of its process")
	}
	var known cluster.Member
	err = m.State.Confirmed(c.Context(), func() (err error) {
		known, err = m.memberOrWhyNot(&request)
		return err
	})
	if code := dfs.CodeOf(err); err != nil && code != dfs.Forbidden && code != dfs.Conflict {
		return api.Reply{}, err
	}
	// Also one that is no member may hold the proof: a rolled-back majority may have replaced it, or never heard of it.
	if conflict, err := m.ConflictWith(c.Context(), request.ID, request.LastCommitted); err != nil || conflict != "" {
		return api.OK(protocol.AnnounceReply{Conflict: conflict}), err
	}
	if err != nil {
		return api.Reply{}, err
	}
	request.RaftAddr = m.announcedRaftAddr(c.Context(), &request, known.RaftAddr)
	command.RaftAddr = request.RaftAddr
	if err := m.checkSeat(c.Context(), &command); err != nil {
		return api.Reply{}, err
	}
	var wrongURL error
	if command.URL, wrongURL = m.announcedURL(c.Context(), &request); wrongURL != nil && command.URL == "" {
		return api.Reply{}, wrongURL
	}
	if err := m.RecordMember(c.Context(), command); err != nil {
		return api.Reply{}, err
	}
	if known.RaftAddr != request.RaftAddr {
		m.Logger.Info("NameNode has moved", "id", request.ID, "from", known.RaftAddr, "to", request.RaftAddr)
		err := m.Raft.UpdateAddress(c.Context(), request.ID, request.RaftAddr)
		if dfs.CodeOf(err) == dfs.Conflict { // with another change; the member asks again
			return api.Reply{}, dfs.Errorf(dfs.Unavailable, "the address of %s could not be changed: %w", request.ID, err)
		}
		if err != nil {
			return api.Reply{}, err
		}
	}
	if wrongURL != nil {
		return api.Reply{}, wrongURL
	}
	return api.OK(protocol.AnnounceReply{}), nil
}

// announcedRaftAddr returns where peers are to dial a member that announces
// itself: where it says, unless it only guesses and answers where it is known.
func (m *Members) announcedRaftAddr(ctx context.Context, request *protocol.AnnounceRequest, known string) string {
	if !request.GuessedRaftAddr || known == request.RaftAddr {
		return request.RaftAddr
	}
	found, err := m.Raft.Probe(ctx, known)
	if err == nil && found.ID == request.ID && found.Incarnation.Nonce == request.Nonce {
		return known
	}
	return request.RaftAddr
}

// announcedURL returns where a member that announces itself is to be reached,
// and why that is not where it says. One that comes back without its memory is
// left to the state, which refuses it.
func (m *Members) announcedURL(ctx context.Context, request *protocol.AnnounceRequest) (string, error) {
	l := m.Leading()
	if l == nil {
		return "", api.NotLeader()
	}
	var record fsm.Member
	m.State.Read(func(s *fsm.State) { record, _ = s.Member(request.ID) })
	if record.Removed || record.Instance != "" && record.Instance != request.Instance {
		return request.URL, nil
	}
	if request.RaftAddr != record.RaftAddr {
		err := l.NameNodes.CheckNotLoopback(request.ID, map[string]string{"-raft-advertise": request.RaftAddr})
		if err != nil {
			return "", err
		}
	}
	return m.urlOfMember(ctx, l, request, record.URL)
}

// memberOrWhyNot finds the member that announces itself. Forbidden, that it was
// removed, makes its process end for good, so only a removal that is in the
// state counts, not one that may still fail.
func (m *Members) memberOrWhyNot(request *protocol.AnnounceRequest) (cluster.Member, error) {
	known, found, err := m.FindMember(request.ID)
	if err != nil || found {
		return known, err
	}
	var record fsm.Member
	var recorded bool
	m.State.Read(func(s *fsm.State) { record, recorded = s.Member(request.ID) })
	invite := fmt.Sprintf("a server joins by itself; for a separate NameNode, add it with 'dfs admin join %s %s %s'", request.ID, request.RaftAddr, request.URL)
	switch {
	case recorded && record.Removed && record.Instance != "" && record.Instance != request.Instance:
		// It waits to be let in again, and somebody who does not know of the
		// removal yet, or had something left to send, has talked to it.
		return known, dfs.Errorf(dfs.Unavailable, "NameNode %s was removed from the Raft group and has a new meta-dir now; %s", request.ID, invite)
	case recorded && record.Removed:
		return known, dfs.Errorf(dfs.Forbidden, "NameNode %s was removed from the Raft group", request.ID)
	case recorded:
		return known, dfs.Errorf(dfs.Unavailable, "NameNode %s is just joining or leaving the Raft group", request.ID)
	}
	return known, dfs.Errorf(dfs.Conflict, "NameNode %s is not a member of this Raft group; %s", request.ID, invite)
}

// memberCommand parses what is said of a NameNode.
func memberCommand(id dfs.NodeID, raftAddr, url string) (command fsm.SeatMember, err error) {
	if command.ID, err = dfs.ParseNodeID(string(id)); err != nil {
		return command, err
	}
	if command.RaftAddr, err = dfs.ParseHostPort(raftAddr); err != nil {
		return command, err
	}
	command.URL, err = dfs.ParseBaseURL(url)
	return command, err
}

// urlOfMember judges the URL that a member announces. What was recorded stays
// when it is the same, or when the member only guesses and answers where it
// is recorded. Any other must be reached by this leader and one more.
func (m *Members) urlOfMember(ctx context.Context, l *leader.Leader, request *protocol.AnnounceRequest, recorded string) (string, error) {
	if recorded == request.URL {
		return recorded, nil
	}
	want := probe.Want{ID: request.ID, Role: dfs.RoleNameNode, ClusterID: m.ClusterID(), Instance: request.Instance, Nonce: request.Nonce}
	if request.GuessedURL && recorded != "" {
		if _, problem := l.NameNodes.Dial(ctx, leader.Subject{URL: recorded, Want: want}); problem == "" {
			return recorded, nil
		}
	}
	if err := l.NameNodes.CheckNotLoopback(request.ID, map[string]string{"-advertise": request.URL}); err != nil {
		return recorded, err
	}
	if recorded == "" && !request.GuessedURL {
		return request.URL, nil // the first word of a member, as in -peers of all: the tasks look after it
	}
	seen, _ := l.NameNodes.See(ctx, leader.Subject{URL: request.URL, Want: want})
	if !seen.Admits() {
		return recorded, dfs.Errorf(dfs.Unreachable, "NameNode %s advertises %s, but %s; set -advertise to a URL that all NameNodes, DataNodes and clients reach (on a server, --advertise to such a host)", request.ID, request.URL, seen.Problem(request.URL))
	}
	return request.URL, nil
}
