package security

import (
	"context"
	"strconv"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
)

const (
	memberTimeout = 3 * time.Second // for a NameNode to apply a change
	nodeTimeout   = 8 * time.Second // for a DataNode to report, enrol and report again
	nodePoll      = 20 * time.Millisecond
)

// change carries a command out, and waits until the NameNodes know it that can be reached. A command
// that takes rights away also ends all access tokens, since an access token does not say whose it is. The DataNodes
// learn of that with their next heartbeat; with now, it waits for them too.
func (s *Security) change(c *api.Request, command fsm.Command, now bool) (result fsm.Result, response protocol.AccessReply, err error) {
	ctx := c.Context()
	if err := s.checkNotLastAdmin(c, command); err != nil {
		return result, response, err
	}
	if result, err = s.State.Propose(ctx, command, c.RequestInfo()); err != nil {
		return result, response, err
	}
	if now || takesRights(command) {
		if _, err := s.State.Propose(ctx, &fsm.AdvanceEpoch{Epoch: s.Guard.Keyring().Policy.Epoch + 2}, fsm.RequestInfo{}); err != nil {
			return result, response, err
		}
	}
	members, err := s.askMembers(ctx)
	for _, m := range members {
		if m.Problem != "" {
			response.Unreached = append(response.Unreached, m.ID)
		}
	}
	if now {
		response.Unreached = append(response.Unreached, s.awaitNodes(ctx)...)
	}
	return result, response, err
}

func takesRights(command fsm.Command) bool {
	switch c := command.(type) {
	case *fsm.RemoveKey, *fsm.RenewKey, *fsm.RemoveProvider, *fsm.SetUnixUser:
		return true
	case *fsm.DisableKey:
		return c.Disabled
	case *fsm.ChangeGrants:
		return len(c.Revoked) > 0
	case *fsm.ChangeRule:
		return c.Revoke
	}
	return false
}

// changeEverywhere is change for what DataNodes have to know, too.
func (s *Security) changeEverywhere(c *api.Request, command fsm.Command) (api.Reply, error) {
	_, response, err := s.change(c, command, false)
	if err != nil {
		return api.Reply{}, err
	}
	response.Unreached = append(response.Unreached, s.awaitNodes(c.Context())...)
	return api.OK(response), nil
}

// askMembers asks all NameNodes how they guard themselves, once they have applied as much
// as this one.
func (s *Security) askMembers(ctx context.Context) ([]protocol.GuardedMember, error) {
	members, err := s.MemberTargets()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	target := protocol.MemberSecurity.Pattern + "?" + protocol.QueryAtLeast + "="
	s.State.Read(func(state *fsm.State) { target += strconv.FormatUint(state.AppliedIndex(), 10) })
	responses := make([]protocol.GuardedMember, len(members))
	var asking sync.WaitGroup
	for i, member := range members {
		asking.Go(func() {
			var err error
			if member.ID == s.Guard.ID {
				responses[i], err = s.describeSelf()
			} else {
				err = s.Peers.Ask(ctx, peer.Request{Route: protocol.MemberSecurity, To: member, Target: target}, nil, &responses[i])
			}
			if err != nil {
				responses[i] = protocol.GuardedMember{ID: member.ID, Problem: dfs.MessageOf(err)}
			}
		})
	}
	asking.Wait()
	return responses, nil
}

func (s *Security) memberSecurity(c *api.Request) (api.Reply, error) {
	index, err := c.Index(protocol.QueryAtLeast)
	if err != nil {
		return api.Reply{}, err
	}
	ctx, cancel := context.WithTimeout(c.Context(), memberTimeout)
	defer cancel()
	if err := s.WaitApplied(ctx, index); err != nil {
		return api.Reply{}, err
	}
	response, err := s.describeSelf()
	return api.OK(response), err
}

// describeSelf says only what holds for all connections, and after a restart.
func (s *Security) describeSelf() (protocol.GuardedMember, error) {
	tlsIdentity := s.Guard.TLSIdentity()
	self := protocol.GuardedMember{ID: s.Guard.ID, Mode: tlsIdentity.Mode, Believed: tlsIdentity.Believed}
	if tlsIdentity.Mode == dfs.ModeMixed {
		self.Unchecked = s.Guard.Unchecked()
	}
	return self, s.Guard.Settle()
}

// Stamp notes by which enrolment a DataNode works, and returns the one that is current.
func (s *Security) Stamp(node dfs.NodeID, its string) string {
	s.stamps.Store(node, its)
	return s.Guard.Keyring().Stamp
}

// awaitNodes waits until the enrolled DataNodes that are up work by the current keyring,
// and returns those that do not, up or not.
func (s *Security) awaitNodes(ctx context.Context) (behind []dfs.NodeID) {
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	_ = leader.Every(ctx, nodePoll, func() { // ends only with ctx
		k, awaited := s.Guard.Keyring(), false
		behind = nil
		s.State.Read(func(state *fsm.State) {
			for _, e := range k.Policy.Nodes {
				node, registered := state.Node(e.ID)
				if its, _ := s.stamps.Load(e.ID); registered && e.Key != "" && its != k.Stamp {
					behind, awaited = append(behind, e.ID), awaited || node.Liveness == fsm.Up
				}
			}
		})
		if !awaited {
			cancel()
		}
	})
	return behind
}
