package raftport

import (
	"context"
	"net"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/internal/seat"
	"github.com/dfs-go/dfs-go/cluster/member"
	"github.com/dfs-go/dfs-go/cluster/wire"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Dial opens a connection for raft. It greets the other side, and checks that it may act as the member it claims to be.
func (p *Port) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(p.ctx, timeout)
	defer cancel()
	addr := string(address)
	knewCluster := p.view.Self().ClusterID != ""
	request := dialRequest{kind: wire.KindRaft, expected: p.view.memberAt(addr)}
	conn, w, err := p.dial(ctx, addr, request)
	// A node without a cluster ID is refused, but can learn the ID from the rejection (see introduce). Then try again.
	if err != nil && !knewCluster && p.view.Self().ClusterID != "" {
		conn, w, err = p.dial(ctx, addr, request)
	}
	if err == nil {
		err = p.checkSeat(ctx, conn, w.Info, addr)
	}
	if err != nil {
		p.RecordRejection(addr, err)
		return nil, err
	}
	if p.view.Connected != nil {
		p.view.Connected(w.Info)
	}
	return newOutgoing(conn), nil
}

// checkSeat admits the process that has responded at addr to its seat. It closes conn and returns an error instead
// if the process runs too old a version, or may not act as the member it claims to be.
func (p *Port) checkSeat(ctx context.Context, conn *trackedConn, info member.Info, addr string) error {
	if err := p.view.checkFloor(info); err != nil {
		conn.Close()
		return err
	}
	p.connections.setPeer(conn, info.ID, info.Incarnation.Nonce)
	atConfiguredAddress := p.Seats.Address(info.ID) == addr
	verdict, reason := p.Seats.Admit(ctx, seat.Claim{Info: info, There: atConfiguredAddress})
	if verdict == wire.StatusOK {
		return nil
	}
	conn.Close()
	return dfs.Errorf(verdict.Code(), "%s: this node refuses it: %s", addr, reason)
}

// dialRequest says why a node is dialled, and which node is expected.
type dialRequest struct {
	kind     wire.Kind
	expected dfs.NodeID // "" when it is not known who is there
	about    dfs.NodeID // a node whose membership the other side is asked to confirm; "" for none
}

// dial connects to addr, or to where its member has moved, and performs the handshake. A rejection is an error.
func (p *Port) dial(ctx context.Context, addr string, request dialRequest) (*trackedConn, wire.Welcome, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	currentAddr := p.moved.resolve(listing{request.expected, addr})
	conn, err := p.connect(ctx, currentAddr)
	if err != nil {
		return nil, wire.Welcome{}, err
	}
	// Close the connection when ctx ends, whatever the handshake waits for.
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	w, err := p.introduce(conn, request)
	if err == nil {
		err = p.checkPeer(conn, w.Info.ID)
	}
	closedByCtx := !stop()
	if closedByCtx && err == nil {
		err = dfs.Errorf(dfs.Unavailable, "the NameNode at %s does not respond: %w", addr, ctx.Err())
	}
	if err != nil {
		conn.Close()
		return nil, wire.Welcome{}, dfs.Errorf(dfs.CodeOf(err), "%s: %w", addr, err)
	}
	return conn, w, nil
}

// introduce performs the dialling side of the handshake. A rejection is returned as an error, and is also reported
// to Config.Learn or Config.Outcast if it tells this node something about itself.
func (p *Port) introduce(conn net.Conn, request dialRequest) (wire.Welcome, error) {
	me := p.view.Self()
	h := wire.Hello{
		Kind: request.kind, Cluster: me.ClusterID, ID: me.ID, Instance: me.Instance, Expected: request.expected,
		PeersDigest: me.PeersDigest, Term: me.Term, LastIndex: me.LastIndex, Standing: me.Standing,
		About: request.about, Address: string(p.address),
	}
	if _, err := conn.Write(h.Marshal()); err != nil {
		return wire.Welcome{}, dfs.Errorf(dfs.Unavailable, "the connection broke: %w", err)
	}
	body, err := wire.ReadFrame(conn)
	if err != nil {
		return wire.Welcome{}, err
	}
	w, err := wire.ParseWelcome(body)
	if err != nil {
		return wire.Welcome{}, err
	}
	if w.Status == wire.StatusOK {
		return w, nil
	}
	err = dfs.Errorf(w.Status.Code(), "refused: %s", w.Reason)
	switch w.Status {
	case wire.StatusWrongCluster:
		// A node without a cluster ID adopts that of the member that it meant to reach.
		reachedExpected := request.expected != "" && w.Info.ID == request.expected
		if me.ClusterID == "" && reachedExpected && w.Info.ClusterID != "" {
			p.learn(w.Info.ClusterID)
		}
	case wire.StatusSuperseded, wire.StatusForgetful: // this process may not act as its member
		p.outcast(err)
	case wire.StatusGeneration:
		if w.Info.Generation > me.Generation { // a restore or recovery has replaced this node's history
			p.outcast(err)
		}
	}
	return wire.Welcome{}, err
}
