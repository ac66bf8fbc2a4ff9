package nodes

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
	"github.com/dfs-go/dfs-go/internal/rpc/probe"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
	"github.com/dfs-go/dfs-go/namenode/internal/member"
)

// joinCluster adds a NameNode to the Raft group, without a vote until it has caught up. It has two kinds of callers:
//
//   - A server (see members_servers.go) asks for its own NameNode, and sets Limit to the largest size of the group.
//   - An operator sends Limit 0. If the operator names a server that the leader keeps out of the group, that server
//     is only allowed to join again, and does so by itself later.
func (m *Members) joinCluster(c *api.Request) (api.Reply, error) {
	var request protocol.JoinRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	if _, err := dfs.ParseNodeID(string(request.ID)); err != nil {
		return api.Reply{}, err
	}
	c.Subject = string(request.ID)
	l := m.Leading()
	if l == nil {
		return api.Reply{}, api.NotLeader()
	}
	if request.Limit == 0 && l.Votes.Readmit(string(request.ID)) {
		return api.OK(protocol.Empty{}), nil
	}
	if request.RaftAddr == "" && request.URL == "" {
		return api.Reply{}, dfs.Errorf(dfs.Invalid, "%s is no server that is kept out of the Raft group; a separate NameNode needs its Raft address and its URL", request.ID)
	}
	command, err := memberCommand(request.ID, request.RaftAddr, request.URL)
	if err != nil {
		return api.Reply{}, err
	}
	m.Resizing.Lock()
	defer m.Resizing.Unlock()
	if request.Limit > 0 {
		if err := cmp.Or(m.checkNotLeaving(command.ID), m.checkVacancy(command.ID, request.Limit)); err != nil {
			return api.Reply{}, err
		}
	}
	if request.Limit > 0 && mayBeServer(c) {
		return api.OK(protocol.Empty{}), m.joinServer(c.Context(), l, command)
	}
	return api.OK(protocol.Empty{}), m.join(c.Context(), l, command)
}

// join probes a NameNode, records it in the state, and adds it to the Raft group. The caller holds Resizing.
func (m *Members) join(ctx context.Context, l *leader.Leader, command fsm.SeatMember) error {
	joiner, err := m.Raft.Probe(ctx, command.RaftAddr)
	if err != nil {
		return notThere(&command, err)
	}
	if err := l.NameNodes.CheckNotLoopback(command.ID, map[string]string{"-advertise": command.URL, "-raft-advertise": command.RaftAddr}); err != nil {
		return err
	}
	// All members trust the instance that the state records, so it is recorded only after these checks. The joiner
	// must respond at its URL, and its meta-dir must be neither a removed member's nor a copy of a live member's.
	// A process with another ID or of another cluster skips the checks and the record, and Raft.Join refuses it.
	var response probe.Response
	clusterFits := joiner.ClusterID == "" || joiner.ClusterID == m.ClusterID()
	if joiner.ID == command.ID && clusterFits {
		command.Instance = joiner.Instance
		command.Incarnation = fsm.Incarnation(joiner.Incarnation)
		want := probe.Want{ID: command.ID, Role: dfs.RoleNameNode, ClusterID: m.ClusterID(), Instance: joiner.Instance}
		response, err = l.NameNodes.MustReach(ctx, leader.Subject{URL: command.URL, Want: want})
		if err != nil {
			return err
		}
		if err := m.checkJoiner(ctx, protocol.Target{ID: command.ID, URL: command.URL}); err != nil {
			return err
		}
		if err := m.checkSeat(ctx, &command); err != nil {
			return err
		}
		if err := m.RecordMember(ctx, command); err != nil {
			return err
		}
	}
	if err := m.Raft.Join(ctx, command.ID, command.RaftAddr); err != nil {
		return err
	}
	l.NameNodes.Joined(command.ID, response)
	return nil
}

// joinerTimeout is how long a NameNode that wants to join has to describe itself.
const joinerTimeout = 5 * time.Second

// checkJoiner refuses a NameNode with an unencrypted meta-dir, if the cluster requires encryption at rest.
func (m *Members) checkJoiner(ctx context.Context, joiner protocol.Target) error {
	if !m.Machine.Policy().EncryptedAtRest {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, joinerTimeout)
	defer cancel()
	var reply protocol.MemberStatusReply
	if err := m.Peers.Ask(ctx, peer.Request{Route: protocol.MemberStatus, To: joiner}, nil, &reply); err != nil {
		return dfs.Errorf(dfs.Conflict, "%s cannot be added: this cluster requires encryption, and it does not say whether its meta-dir is encrypted: %s", joiner.ID, dfs.MessageOf(err))
	}
	if !reply.NameNode.Encryption.Encrypted() {
		return dfs.Errorf(dfs.Conflict, "%s cannot be added: this cluster requires encryption, and its meta-dir is not encrypted; start it with an empty one and -master-key", joiner.ID)
	}
	return nil
}

// lockedOut tells whether the key of a DataNode was revoked.
func (m *Members) lockedOut(id dfs.NodeID) bool {
	enrolment, known := m.Machine.Policy().Node(id)
	return known && enrolment.Key == ""
}

// checkNotLeaving refuses a server whose DataNode is locked out, draining or drained. Such a server is on its way out
// of the cluster, and must not take a vacant place in the Raft group.
func (m *Members) checkNotLeaving(id dfs.NodeID) (err error) {
	if m.lockedOut(id) {
		return dfs.Errorf(dfs.Conflict, "%s gets no vote, as it is locked out", id)
	}
	m.State.Read(func(s *fsm.State) {
		node, listed := s.Node(id)
		if listed && node.Service != fsm.InService {
			err = dfs.Errorf(dfs.Conflict, "%s gets no vote while it is %s", id, leader.ServiceOf(node.Service))
		}
	})
	return err
}

// checkVacancy refuses a new member of a group that has limit members already.
func (m *Members) checkVacancy(id dfs.NodeID, limit int) error {
	members, err := m.Raft.Members()
	if err != nil {
		return err
	}
	if len(members) >= limit && !hasMember(members, id) {
		return dfs.Errorf(dfs.Conflict, "%s is not added, as the Raft group has %d members already", id, len(members))
	}
	return nil
}

func hasMember(members []cluster.Member, id dfs.NodeID) bool {
	return slices.ContainsFunc(members, func(m cluster.Member) bool { return m.ID == id })
}

// checkSurplus refuses a removal that would leave fewer than keep members.
func (m *Members) checkSurplus(ctx context.Context, id dfs.NodeID, keep int) error {
	if err := m.State.ReadIndex(ctx); err != nil {
		return err
	}
	members, err := m.Raft.Members()
	if err != nil {
		return err
	}
	if hasMember(members, id) && len(members) <= keep {
		return dfs.Errorf(dfs.Conflict, "%s is not removed, as the Raft group has only %d members", id, len(members))
	}
	return nil
}

// notThere returns the error for a joining NameNode whose probe has failed. If nothing responds, the error is marked
// as final, because retries would not help.
func notThere(joiner *fsm.SeatMember, err error) error {
	switch code := dfs.CodeOf(err); code {
	case dfs.Unavailable:
		return member.Final{Err: dfs.Errorf(code, "%s cannot be added, as no NameNode responds at %s: open that port, or correct its address; if it is a separate NameNode, start it with -join first, secured or open like the others%w", joiner.ID, joiner.RaftAddr, dfs.Private(err, ""))}
	case dfs.Unauthenticated:
		return dfs.Errorf(dfs.WrongCluster, "%s cannot be added: the process at %s has another secret; give it the secret file of the other NameNodes%w", joiner.ID, joiner.RaftAddr, dfs.Private(err, ""))
	case dfs.WrongCluster:
		return dfs.Errorf(code, "%s cannot be added: the process at %s belongs to another cluster; start it with a new meta-dir%w", joiner.ID, joiner.RaftAddr, dfs.Private(err, ""))
	default:
		return dfs.Errorf(code, "%s cannot be added: the process at %s refuses the request; the logs of both say why%w", joiner.ID, joiner.RaftAddr, dfs.Private(err, ""))
	}
}

// removeMember removes a NameNode for good. If that NameNode is the leader itself, Raft.Remove hands the leadership
// over, and the caller is sent to the new leader.
func (m *Members) removeMember(c *api.Request) (api.Reply, error) {
	var request protocol.MemberRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	id, err := dfs.ParseNodeID(string(request.ID))
	if err != nil {
		return api.Reply{}, err
	}
	c.Subject = string(id)
	m.Resizing.Lock()
	defer m.Resizing.Unlock()
	if request.Keep > 0 { // the caller wants at least so many members to remain
		if err := m.checkSurplus(c.Context(), id, request.Keep); err != nil {
			return api.Reply{}, err
		}
	}
	err = m.Raft.Remove(c.Context(), id)
	// A NameNode that the state lists and Raft does not is no error: the request is a retry, or it cleans
	// up after an unfinished removal or join.
	onlyInState := dfs.CodeOf(err) == dfs.NotFound && m.recorded(id)
	if err != nil && !onlyInState {
		return api.Reply{}, err
	}
	if _, err := m.State.Propose(c.Context(), &fsm.RemoveMember{ID: id}, c.RequestInfo()); err != nil {
		return api.Reply{}, err
	}
	m.Logger.Info("NameNode removed", "id", id)
	return api.OK(protocol.Empty{}), nil
}

// recorded tells whether the state has a record of a NameNode, even as removed.
func (m *Members) recorded(id dfs.NodeID) (known bool) {
	m.State.Read(func(s *fsm.State) { _, known = s.Member(id) })
	return known
}

// transferLead hands the leadership to the voter that the request names, or to another one if it names none.
func (m *Members) transferLead(c *api.Request) (api.Reply, error) {
	var request protocol.MemberRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	if request.ID != "" {
		if _, err := dfs.ParseNodeID(string(request.ID)); err != nil {
			return api.Reply{}, err
		}
		c.Subject = string(request.ID)
	}
	if err := m.Raft.Transfer(c.Context(), request.ID); err != nil {
		return api.Reply{}, err
	}
	return api.OK(protocol.Empty{}), nil
}

// readdress records the new address that an operator gives for a daemon, once the daemon was reached there. A
// request with a Raft address is for a NameNode, and one without is for a DataNode.
func (m *Members) readdress(c *api.Request) (api.Reply, error) {
	l := m.Leading()
	if l == nil {
		return api.Reply{}, api.NotLeader()
	}
	var request protocol.ReaddressRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	var err error
	if request.ID, err = dfs.ParseNodeID(string(request.ID)); err != nil {
		return api.Reply{}, err
	}
	c.Subject = string(request.ID)
	if request.URL, err = dfs.ParseBaseURL(request.URL); err != nil {
		return api.Reply{}, err
	}
	if request.RaftAddr == "" {
		err = m.Table.readdress(c.Context(), &request)
	} else {
		err = m.readdressMember(c.Context(), l, &request)
	}
	if err != nil {
		return api.Reply{}, err
	}
	return api.OK(protocol.Empty{}), nil
}

// readdressMember checks that a NameNode responds at its new addresses, and records them in Raft and in the state.
func (m *Members) readdressMember(ctx context.Context, l *leader.Leader, request *protocol.ReaddressRequest) error {
	command, err := memberCommand(request.ID, request.RaftAddr, request.URL)
	if err != nil {
		return err
	}
	err = m.State.Confirmed(ctx, func() error {
		_, found, err := m.FindMember(command.ID)
		if err == nil && !found {
			return dfs.Errorf(dfs.NotFound, "%s is not a NameNode of the Raft group; a DataNode is moved by its URL alone: dfs admin readdress %s URL", command.ID, command.ID)
		}
		return err
	})
	if err != nil {
		return err
	}
	if err := l.NameNodes.CheckNotLoopback(command.ID, map[string]string{"-advertise": command.URL, "-raft-advertise": command.RaftAddr}); err != nil {
		return err
	}
	var record fsm.Member
	m.State.Read(func(s *fsm.State) { record, _ = s.Member(command.ID) })
	subject := leader.Subject{URL: command.URL, RaftAddr: command.RaftAddr, Want: probe.Want{
		ID: command.ID, Role: dfs.RoleNameNode, ClusterID: m.ClusterID(), Instance: record.Instance,
	}}
	response, err := l.NameNodes.MustReach(ctx, subject)
	if err != nil {
		return err
	}
	// On the operator's order, the process that has responded takes over the member's ID, even from a live process
	// at the old address.
	incarnation := cluster.Incarnation{Count: response.Incarnation, Nonce: response.Nonce}
	if err := m.Raft.TakeSeat(ctx, command.ID, response.Instance, incarnation, command.RaftAddr); err != nil {
		return err
	}
	if err := m.Raft.UpdateAddress(ctx, command.ID, command.RaftAddr); err != nil {
		return err
	}
	// A NameNode that has not announced itself yet has no recorded instance.
	command.Instance = cmp.Or(record.Instance, response.Instance)
	command.Incarnation = fsm.Incarnation(incarnation)
	command.Ordered = true // the state then accepts even an earlier incarnation
	if err := m.RecordMember(ctx, command); err != nil {
		return err
	}
	l.NameNodes.Joined(command.ID, response)
	m.Logger.Info("NameNode was readdressed", "id", command.ID, "raft", command.RaftAddr, "url", command.URL)
	return nil
}
