package raftport

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/wire"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	vouchTimeout  = 2 * time.Second // within handshakeTimeout
	maxVouching   = 4               // strangers that are asked about at once
	strangerFor   = 2 * time.Second // how long a refused node is refused without asking the members again
	maxOfStranger = 64              // strangers that are remembered
)

// vouching finds out whether a node that wants to talk raft is a member that this
// one does not know yet. Raft's own rule is that the configuration of the receiver
// does not matter: the leader may have joined while this node was away, or this
// node may hold a change that was never committed. But then others know it.
//
// So the members that this node knows are asked. Only when none of them can be
// reached is the dialler taken at its word, provided that the same process, of the
// same cluster, responds at the address it gave: all of them may have been replaced.
// A member that has no configuration yet cannot say; while only such members are
// reached, everybody of the cluster is taken for a member.
type vouching struct {
	mu        sync.Mutex
	underWay  int                      // diallers that are being asked about
	strangers map[dfs.NodeID]time.Time // when each was found to be no member
}

// begin starts an inquiry about id, which end must finish. It returns false instead if too many are under way,
// or if id was refused within strangerFor.
func (v *vouching) begin(id dfs.NodeID) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.underWay >= maxVouching || time.Since(v.strangers[id]) < strangerFor {
		return false
	}
	v.underWay++
	return true
}

// end finishes an inquiry. good means that id is a member; otherwise id is remembered as a stranger.
func (v *vouching) end(id dfs.NodeID, good bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.underWay--
	if good {
		delete(v.strangers, id)
		return
	}
	if v.strangers == nil || len(v.strangers) >= maxOfStranger {
		v.strangers = make(map[dfs.NodeID]time.Time)
	}
	v.strangers[id] = time.Now()
}

// vouchFor decides whether a dialler that the configuration lacks is a member.
func (p *Port) vouchFor(ctx context.Context, h wire.Hello) (wire.Status, string) {
	rejection := string(h.ID) + " is not a member of the Raft group that " + string(p.view.ID) + " knows"
	if !p.vouching.begin(h.ID) {
		return wire.StatusStranger, rejection
	}
	others := slices.DeleteFunc(slices.Clone(p.view.Members()), func(m raft.Server) bool { return m.ID == raft.ServerID(p.view.ID) })
	good := p.isVouchedFor(ctx, h, others)
	p.vouching.end(h.ID, good)
	if !good {
		return wire.StatusStranger, rejection
	}
	return wire.StatusOK, ""
}

// isVouchedFor asks the other members about the dialler. One yes admits it, and otherwise one no refuses it. If
// members were reached but none could say, it is admitted. If none was reached, isWhereItSays decides.
func (p *Port) isVouchedFor(ctx context.Context, h wire.Hello, others []raft.Server) bool {
	reached, responded := 0, 0 // members that were reached, and those of them that said no
	responses := make(chan wire.Welcome, len(others))
	for _, m := range others {
		p.spawn(func() {
			w, err := p.probeAbout(ctx, string(m.Address), dfs.NodeID(m.ID), h.ID)
			if err != nil {
				w = wire.Welcome{} // not reached: matches no case below
			}
			responses <- w
		})
	}
	for range others {
		select {
		case w := <-responses:
			switch {
			case w.IsMember:
				return true
			case w.Answers && p.view.Leader() == "" && isAhead(h.Info(), w.Info):
				// This member's log is behind the dialler's. It may have missed the same change of
				// members as this node, so its denial does not count.
			case w.Answers: // it knows the members, and the dialler is none
				reached, responded = reached+1, responded+1
			case w.Info.ID != "": // it has no configuration yet
				reached++
			}
		case <-ctx.Done():
		}
	}
	switch {
	case responded > 0:
		return false
	case reached > 0:
		return true
	}
	return p.isWhereItSays(h)
}

// isWhereItSays dials the address in the greeting, and tells whether the same process responds there.
func (p *Port) isWhereItSays(h wire.Hello) bool {
	if _, err := dfs.ParseHostPort(h.Address); err != nil {
		return false
	}
	found, err := p.whoIsAt(h.Address)
	return err == nil && found.ID == h.ID && found.Ready && found.ClusterID != "" && found.ClusterID == h.Cluster &&
		found.Incarnation.Nonce == h.Incarnation.Nonce
}
