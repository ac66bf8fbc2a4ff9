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
	vouchTimeout      = 2 * time.Second // within handshakeTimeout
	maxVouching       = 4               // diallers that are asked about at once
	strangerTTL       = 2 * time.Second // how long a refused node is refused without asking the members again
	maxKnownStrangers = 64              // refused nodes that are remembered
)

// vouching limits the inquiries about diallers that this node's configuration lacks.
//
// Such a dialler may still be a member: it may have joined while this node was away, or this node may hold a change
// of members that was never committed. Other members then know the dialler, so this node asks them to vouch for it.
// isVouchedFor has the rules.
type vouching struct {
	mu        sync.Mutex
	underWay  int                      // diallers that are being asked about
	strangers map[dfs.NodeID]time.Time // when each was found to be no member
}

// begin starts an inquiry about id, which end must finish. It returns false instead if too many are under way,
// or if id was refused within strangerTTL.
func (v *vouching) begin(id dfs.NodeID) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.underWay >= maxVouching || time.Since(v.strangers[id]) < strangerTTL {
		return false
	}
	v.underWay++
	return true
}

// end finishes an inquiry. Unless id is a member, it is remembered as a stranger.
func (v *vouching) end(id dfs.NodeID, isMember bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.underWay--
	if isMember {
		delete(v.strangers, id)
		return
	}
	if v.strangers == nil || len(v.strangers) >= maxKnownStrangers {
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
	isMember := p.isVouchedFor(ctx, h, others)
	p.vouching.end(h.ID, isMember)
	if !isMember {
		return wire.StatusStranger, rejection
	}
	return wire.StatusOK, ""
}

// isVouchedFor asks the other members whether the dialler is a member. The first of these rules that applies decides:
//
//   - If a member confirms it, the dialler is admitted.
//   - If a member denies it, the dialler is refused.
//   - If only members without a configuration were reached, which cannot tell, the dialler is admitted.
//   - If no member was reached, all of them may have been replaced. The dialler is admitted if it responds at the
//     address that it gave.
func (p *Port) isVouchedFor(ctx context.Context, h wire.Hello, others []raft.Server) bool {
	responded := 0    // members that have responded with a denial
	unconfigured := 0 // members that have no configuration yet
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
			case w.Answers: // the member has a configuration, and the dialler is not in it
				responded++
			case w.Info.ID != "": // the member was reached, but cannot tell
				unconfigured++
			}
		case <-ctx.Done():
		}
	}
	switch {
	case responded > 0:
		return false
	case unconfigured > 0:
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
	if err != nil {
		return false
	}
	sameCluster := found.ClusterID != "" && found.ClusterID == h.Cluster
	sameProcess := found.ID == h.ID && found.Incarnation.Nonce == h.Incarnation.Nonce
	return sameCluster && sameProcess && found.Ready
}
