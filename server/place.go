package server

import (
	"context"
	"fmt"
	"slices"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
	"github.com/dfs-go/dfs-go/server/internal/entry"
)

// A server's place in its cluster: its name, its address, and whether the cluster still accepts it.

// chooseIDs names a new server. A hostname must be reserved first, because a clone of the machine may choose it at
// the same moment. The loser is named by its address.
func (s *serverSetup) chooseIDs(ctx context.Context, found *entry.Cluster) error {
	r := s.record
	machine := entry.Machine{
		Self: s.plan.self, DataURL: s.plan.dataNode.Self, Asked: dfs.NodeID(s.flags.id), NameNodeID: r.NameNodeID, DataNodeID: r.DataNodeID,
	}
	if !slices.Contains(s.flags.peers, s.plan.self) { // the servers of --peers name each other by their addresses
		machine.Hostname = s.machine.Hostname()
	}
	name, err := found.NameOf(machine)
	if err == nil && name.Contested && found.Leader != nil {
		var reserved bool
		reserved, err = found.Reserve(ctx, name.DataNodeID, s.plan.self.URL())
		if err == nil && !reserved {
			machine.Hostname = ""
			name, err = found.NameOf(machine)
		}
	}
	r.NameNodeID, r.DataNodeID, r.Replaces = name.NameNodeID, name.DataNodeID, name.Replaces
	return err
}

// checkAddress refuses a later start if a port is taken, or if the machine has lost its advertised IP address.
func (s *serverSetup) checkAddress(ctx context.Context) error {
	if err := entry.CheckFree(ctx, s.plan.ports); err != nil {
		return err
	}
	if !entry.IsForeignIP(s.record.Host) {
		return nil
	}
	// No interface has the address, but it may still lead to this machine, through NAT.
	secrets, err := credential.ReadSecrets(s.secretFile())
	if err != nil {
		return err
	}
	if entry.CheckReached(ctx, s.plan.ports, secrets, nil) == nil {
		return nil
	}
	return fmt.Errorf("this machine no longer has the address %s, at which its cluster knows it; give that back, or start once with --advertise and the new one (%s?); "+
		"if other servers have new addresses too, list them all with --peers", s.record.Host, entry.DefaultHost())
}

// addressHint returns advice on changed addresses, for the log while the cluster does not respond.
func (s *server) addressHint() string {
	if entry.IsForeignIP(s.plan.self.Host) {
		return fmt.Sprintf("%s is not an address of this machine; if it has a new one, restart it with --advertise", s.plan.self.Host)
	}
	return "if addresses have changed, restart with this server's new one in --advertise, and those of all voters in --peers"
}

// checkAccepted tells whether the cluster accepts this process as the server of its name. Until it does, the server
// must not ask to join the Raft group. checkAccepted also advances the replacement of an earlier server of that
// name, and ends a server that was removed or whose name belongs to another.
func (s *server) checkAccepted(ctx context.Context, group admin.Group) (bool, error) {
	standing := s.dataNode.Load().Standing() // what the leader has said to its heartbeats
	switch {
	case standing.Refused:
		return false, s.handleRejection(ctx, string(standing.Key))
	case standing.Accepted && s.record.Replaces:
		return false, s.replaceNameNode(ctx, group)
	}
	return standing.Accepted, nil
}

// lastReplicas goes with all advice to empty a data directory.
const lastReplicas = "if 'dfs fsck' names lost files, KEEP its data directories, which may hold their last replicas, and join with them as --data-dir (docs/runbooks/machines.md)"

// handleRejection handles a DataNode that the leader rejects because another key is enrolled under its name. It
// ends the server with advice if the name belongs to a running server elsewhere, or if this server was removed. If
// this server is to replace a lost one at the same address, it calls replaceDataNode.
func (s *server) handleRejection(ctx context.Context, key string) error {
	operator, name := admin.New(s.client), string(s.record.DataNodeID)
	security, err := operator.Security(ctx)
	if err != nil {
		return err
	}
	at := slices.IndexFunc(security.DataNodes, func(n admin.GuardedNode) bool { return n.ID == name })
	if at < 0 || security.DataNodes[at].Key == key { // it is rejected for something else than its key
		return nil // the DataNode logs the reason
	}
	nodes, err := operator.Nodes(ctx)
	if err != nil {
		return err
	}
	var listed *admin.Node // the DataNode that has this name in the cluster; nil for none
	if i := slices.IndexFunc(nodes, func(n admin.Node) bool { return n.ID == name }); i >= 0 {
		listed = &nodes[i]
	}
	lockedOut := security.DataNodes[at].LockedOut
	elsewhere := listed != nil && !peer.SameAddress(listed.URL, s.plan.dataNode.Self)
	runsElsewhere := elsewhere && listed.State != admin.StateDown
	forgottenOrDrained := listed == nil || listed.Service == admin.StateDrained
	switch {
	case runsElsewhere && !lockedOut: // a running server has the name
		s.end(fmt.Errorf("the name %s belongs to the server at %s; %s; otherwise, to add this machine, empty %s and its data directories, and join with another --id", name, dfs.HostOf(listed.URL), lastReplicas, s.dir.Path))
	case s.record.Replaces && !elsewhere:
		return s.replaceDataNode(ctx, listed, key)
	case lockedOut && forgottenOrDrained: // an operator has removed this server
		s.end(fmt.Errorf("the server %s was removed from its cluster; %s; otherwise disable it, and empty %s, which holds the secret, and its data directories; after that it can join again", name, lastReplicas, s.dir.Path))
	}
	return nil
}

// replaceDataNode has the cluster forget old, the DataNode of the lost server, and accept this server's key. old is
// nil if it is forgotten already. The leader refuses while old still reports, or holds the last replica of a chunk.
func (s *server) replaceDataNode(ctx context.Context, old *admin.Node, key string) error {
	operator, name := admin.New(s.client), string(s.record.DataNodeID)
	if old != nil && old.State != admin.StateDown {
		return dfs.Errorf(dfs.Unavailable, "this server replaces the earlier %s once that counts as down", name)
	}
	if old != nil {
		if err := operator.Forget(ctx, name, nil); err != nil {
			return fmt.Errorf("this server waits for 'dfs admin forget %s' before it replaces the earlier one: %w", name, err)
		}
	}
	if _, err := operator.AllowNode(ctx, name, key); err != nil {
		return err
	}
	s.logger.Info("this server replaces an earlier one of its name", "id", name)
	return nil
}

// replaceNameNode completes the replacement of a lost server: it takes that server's NameNode, if any, out of the Raft
// group, and clears Record.Replaces.
func (s *server) replaceNameNode(ctx context.Context, group admin.Group) error {
	for _, m := range group.Members {
		// If this server runs a NameNode, the member of its name is that NameNode, and must stay.
		if m.ID != string(s.record.NameNodeID) || s.voter.hasNameNode() {
			continue
		}
		operator := admin.New(s.client)
		if operator.ViewOf(ctx, m).Err == nil {
			return fmt.Errorf("the NameNode %s, which this server replaces, still responds at %s; stop it", m.ID, m.URL)
		}
		if err := operator.RemoveMember(ctx, m.ID); err != nil {
			return err
		}
	}
	updated := *s.record
	updated.Replaces = false
	if err := s.dir.Save(&updated); err != nil {
		return err
	}
	*s.record = updated
	return nil
}
