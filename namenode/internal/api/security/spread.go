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

// The values of change's parameter endNow.
const (
	endTokensIfNeeded = false
	endTokensNow      = true
)

// change proposes a command, and waits until the reachable NameNodes have applied it. The response lists the daemons
// that were not reached. A command with which the last admin would lock itself out is refused.
//
// A command that takes rights away also ends all chunk access tokens, because a token does not say whose it is.
// Tokens are valid in their own epoch and the next, so the epoch advances by two. DataNodes learn of that with their
// next heartbeat. If endNow is set, the tokens end whatever the command is, and change waits for the DataNodes too.
func (s *Security) change(c *api.Request, command fsm.Command, endNow bool) (result fsm.Result, response protocol.AccessReply, err error) {
	ctx := c.Context()
	if err := s.checkNotLastAdmin(c, command); err != nil {
		return result, response, err
	}
	if result, err = s.State.Propose(ctx, command, c.RequestInfo()); err != nil {
		return result, response, err
	}
	if endNow || takesRights(command) {
		advance := &fsm.AdvanceEpoch{Epoch: s.Guard.Keyring().Policy.Epoch + 2}
		if _, err := s.State.Propose(ctx, advance, fsm.RequestInfo{}); err != nil {
			return result, response, err
		}
	}
	members, err := s.askMembers(ctx)
	for _, m := range members {
		if m.Problem != "" {
			response.Unreached = append(response.Unreached, m.ID)
		}
	}
	if endNow {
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

// changeEverywhere is like change, and also waits until the DataNodes know of the change.
func (s *Security) changeEverywhere(c *api.Request, command fsm.Command) (api.Reply, error) {
	_, response, err := s.change(c, command, endTokensIfNeeded)
	if err != nil {
		return api.Reply{}, err
	}
	response.Unreached = append(response.Unreached, s.awaitNodes(c.Context())...)
	return api.OK(response), nil
}

// askMembers asks all NameNodes for their security mode and their secrets. Each responds once it has applied the log
// as far as this NameNode. The entry of a NameNode that fails to respond has a Problem.
func (s *Security) askMembers(ctx context.Context) ([]protocol.GuardedMember, error) {
	members, err := s.MemberTargets()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	var applied uint64
	s.State.Read(func(state *fsm.State) { applied = state.AppliedIndex() })
	target := protocol.MemberSecurity.Pattern + "?" + protocol.QueryAtLeast + "=" + strconv.FormatUint(applied, 10)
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

// memberSecurity serves the request that askMembers sends.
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

// describeSelf returns this NameNode's security mode and secrets. It calls Guard.Settle, so that the response holds
// for connections that are already open, and after a restart.
func (s *Security) describeSelf() (protocol.GuardedMember, error) {
	tlsIdentity := s.Guard.TLSIdentity()
	self := protocol.GuardedMember{ID: s.Guard.ID, Mode: tlsIdentity.Mode, Believed: tlsIdentity.Believed}
	if tlsIdentity.Mode == dfs.ModeMixed {
		self.Unchecked = s.Guard.Unchecked()
	}
	return self, s.Guard.Settle()
}

// Stamp records the stamp that a DataNode has reported, and returns the current one. A stamp is a version of the
// security settings that DataNodes must know. A DataNode with an outdated stamp enrols again.
func (s *Security) Stamp(node dfs.NodeID, reported string) string {
	s.stamps.Store(node, reported)
	return s.Guard.Keyring().Stamp
}

// awaitNodes waits up to nodeTimeout until every enrolled DataNode that is up has reported the current stamp. It
// returns the DataNodes that have not, including those that are not up.
func (s *Security) awaitNodes(ctx context.Context) (behind []dfs.NodeID) {
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	_ = leader.Every(ctx, nodePoll, func() { // ends only with ctx
		k := s.Guard.Keyring()
		keepWaiting := false // a DataNode that is up is behind
		behind = nil
		s.State.Read(func(state *fsm.State) {
			for _, enrolment := range k.Policy.Nodes {
				node, registered := state.Node(enrolment.ID)
				lockedOut := enrolment.Key == ""
				reported, _ := s.stamps.Load(enrolment.ID)
				if !registered || lockedOut || reported == k.Stamp {
					continue
				}
				behind = append(behind, enrolment.ID)
				if node.Liveness == fsm.Up {
					keepWaiting = true
				}
			}
		})
		if !keepWaiting {
			cancel()
		}
	})
	return behind
}
