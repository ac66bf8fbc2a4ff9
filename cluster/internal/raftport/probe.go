package raftport

import (
	"context"
	"math"
	"sync"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/internal/seat"
	"github.com/dfs-go/dfs-go/cluster/member"
	"github.com/dfs-go/dfs-go/cluster/wire"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/network"
)

// Response is what a member says when it is asked who it is.
type Response struct {
	Info member.Info
	Err  error
}

// ProbeAll probes all members concurrently, and returns their responses in the same order.
func (p *Port) ProbeAll(ctx context.Context, members []raft.Server) []Response {
	responses := make([]Response, len(members))
	var tasks sync.WaitGroup
	for i, m := range members {
		tasks.Go(func() { responses[i].Info, responses[i].Err = p.Probe(ctx, string(m.Address), dfs.NodeID(m.ID)) })
	}
	tasks.Wait()
	return responses
}

// Probe asks who is at addr, and waits no longer than ProbeTimeout. If expected is not empty, any other node refuses
// the probe. A member that responds at its configured address claims its seat.
func (p *Port) Probe(ctx context.Context, addr string, expected dfs.NodeID) (member.Info, error) {
	ctx, cancel := context.WithTimeout(ctx, ProbeTimeout)
	defer cancel()
	w, err := p.probeAbout(ctx, addr, expected, "")
	return w.Info, err
}

// probeAbout asks who is at addr, and reports the response to p.Seats. Unless about is empty, it also asks whether
// that node is a member of the group.
func (p *Port) probeAbout(ctx context.Context, addr string, expected, about dfs.NodeID) (wire.Welcome, error) {
	conn, w, err := p.dial(ctx, addr, dialRequest{kind: wire.KindProbe, expected: expected, about: about})
	if err != nil {
		return wire.Welcome{}, err
	}
	conn.Close()
	// A node of a later generation (after a restore or a recovery) has no seat in this node's group.
	if w.Info.Generation <= p.view.Self().Generation {
		p.Seats.Meet(w.Info, addr)
	}
	return w, nil
}

// whoIsAt asks who is at addr. Unlike Probe it reports nothing to p.Seats, which calls it to verify a claim.
func (p *Port) whoIsAt(addr string) (member.Info, error) {
	ctx, cancel := context.WithTimeout(p.ctx, seat.DialBackTimeout)
	defer cancel()
	conn, w, err := p.dial(ctx, addr, dialRequest{kind: wire.KindProbe})
	if err != nil {
		return member.Info{}, err
	}
	conn.Close()
	return w.Info, nil
}

// Ask asks which node is at the Raft port addr, on behalf of the member id, which is not running. The code
// Unavailable means that nothing responds there; any other error is a rejection by something that does.
func Ask(ctx context.Context, id dfs.NodeID, addr string) (member.Info, error) {
	v := noView()
	v.Self = func() member.Info { return member.Info{ID: id, Standing: placeholderStanding()} }
	p := New(Config{Network: network.FromContext(ctx), View: v, Logger: hclog.NewNullLogger()})
	defer p.cancel()
	w, err := p.probeAbout(ctx, addr, "", "") // any node may respond, and no membership is asked about
	return w.Info, err
}

// placeholderStanding returns a valid member.Standing that describes no real process. It supports every feature level.
func placeholderStanding() member.Standing {
	return member.Standing{Incarnation: member.Incarnation{Nonce: 1}, Levels: member.Levels{Min: 1, Max: math.MaxUint64}, Level: 1}
}
