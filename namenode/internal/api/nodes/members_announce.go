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

// announce records the addresses that a member of the Raft group reports for itself. It refuses a member that comes
// back without the state that it had, such as with an empty meta-dir.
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
	known, conflict, err := m.checkMember(c.Context(), &request)
	if err != nil {
		return api.Reply{}, err
	}
	if conflict != "" {
		return api.OK(protocol.AnnounceReply{Conflict: conflict}), nil
	}
	request.RaftAddr = m.announcedRaftAddr(c.Context(), &request, known.RaftAddr)
	command.RaftAddr = request.RaftAddr
	// Refuse a copy of the meta-dir, or an old process: only one process may act as the member.
	if err := m.checkSeat(c.Context(), &command); err != nil {
		return api.Reply{}, err
	}
	// If the announced URL is refused, the member is recorded with its earlier URL, and gets the error at the end.
	var wrongURL error
	command.URL, wrongURL = m.announcedURL(c.Context(), &request)
	if wrongURL != nil && command.URL == "" { // there is no earlier URL to fall back on
		return api.Reply{}, wrongURL
	}
	if err := m.RecordMember(c.Context(), command); err != nil {
		return api.Reply{}, err
	}
	if known.RaftAddr != request.RaftAddr {
		m.Logger.Info("NameNode has moved", "id", request.ID, "from", known.RaftAddr, "to", request.RaftAddr)
		err := m.Raft.UpdateAddress(c.Context(), request.ID, request.RaftAddr)
		if dfs.CodeOf(err) == dfs.Conflict { // another change is under way; the member asks again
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

// checkMember returns the member that announces itself, or an error if the sender is no member. If the sender has
// seen an entry committed that this leader lacks, a majority was rolled back. checkMember then returns a description
// of that conflict instead, even for a sender that is no member: the rolled-back majority may have replaced the
// sender, or never heard of it.
func (m *Members) checkMember(ctx context.Context, request *protocol.AnnounceRequest) (known cluster.Member, conflict string, err error) {
	memberErr := m.State.Confirmed(ctx, func() (err error) {
		known, err = m.memberOrWhyNot(request)
		return err
	})
	code := dfs.CodeOf(memberErr)
	noMember := code == dfs.Forbidden || code == dfs.Conflict
	if memberErr != nil && !noMember {
		return known, "", memberErr
	}
	conflict, err = m.ConflictWith(ctx, request.ID, request.LastCommitted)
	if err != nil || conflict != "" {
		return known, conflict, err
	}
	return known, "", memberErr
}

// announcedRaftAddr returns the Raft address to record for a member. That is the announced address, unless the
// member has only guessed it and still responds at the known one.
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

// announcedURL returns the URL to record for a member. An error says why the announced URL is refused; the URL is
// then the one recorded earlier, or "". A member that was removed or has another meta-dir is not checked here, but
// left to the state machine, which refuses it.
func (m *Members) announcedURL(ctx context.Context, request *protocol.AnnounceRequest) (string, error) {
	l := m.Leading()
	if l == nil {
		return "", api.NotLeader()
	}
	var record fsm.Member
	m.State.Read(func(s *fsm.State) { record, _ = s.Member(request.ID) })
	if record.Removed || hasOtherMetaDir(&record, request) {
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

// hasOtherMetaDir tells whether a NameNode announces itself with another meta-dir than the one in its record.
func hasOtherMetaDir(record *fsm.Member, request *protocol.AnnounceRequest) bool {
	return record.Instance != "" && record.Instance != request.Instance
}

// memberOrWhyNot returns the member that announces itself, or an error that says why it is no member. dfs.Forbidden
// makes its process exit for good. So that code is returned only for a removal that is in the state, and not for one
// that may still fail.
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
	case recorded && record.Removed && hasOtherMetaDir(&record, request):
		// The NameNode waits to be added again. It announces itself because a peer has contacted it
		// that did not know of the removal yet, or had something left to send.
		return known, dfs.Errorf(dfs.Unavailable, "NameNode %s was removed from the Raft group and has a new meta-dir now; %s", request.ID, invite)
	case recorded && record.Removed:
		return known, dfs.Errorf(dfs.Forbidden, "NameNode %s was removed from the Raft group", request.ID)
	case recorded:
		return known, dfs.Errorf(dfs.Unavailable, "NameNode %s is just joining or leaving the Raft group", request.ID)
	}
	return known, dfs.Errorf(dfs.Conflict, "NameNode %s is not a member of this Raft group; %s", request.ID, invite)
}

// memberCommand validates the ID and the addresses of a NameNode, and returns the command that records them.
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

// urlOfMember chooses between the announced and the recorded URL of a member. The recorded URL stays if the member
// has only guessed the new one and still responds at the recorded one. A changed or guessed URL must be reached by
// this leader and by one more daemon. With an error, urlOfMember returns the recorded URL.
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
		return request.URL, nil // a first, configured URL is trusted like -peers; background tasks probe it later
	}
	seen, _ := l.NameNodes.See(ctx, leader.Subject{URL: request.URL, Want: want})
	if !seen.Admits() {
		return recorded, dfs.Errorf(dfs.Unreachable, "NameNode %s advertises %s, but %s; set -advertise to a URL that all NameNodes, DataNodes and clients reach (on a server, --advertise to such a host)", request.ID, request.URL, seen.Problem(request.URL))
	}
	return request.URL, nil
}
