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

// Dial opens a connection for raft.
func (p *Port) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(p.ctx, timeout)
	defer cancel()
	addr := string(address)
	knewCluster := p.view.Self().ClusterID != ""
	q := dialRequest{kind: wire.KindRaft, expected: p.view.memberAt(addr)}
	conn, w, err := p.dial(ctx, addr, q)
	if err != nil && !knewCluster && p.view.Self().ClusterID != "" { // the rejection has supplied the cluster ID
		conn, w, err = p.dial(ctx, addr, q)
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

// checkSeat closes a connection to a process that is too old, or may not act as the member it
// says it is.
func (p *Port) checkSeat(ctx context.Context, conn *trackedConn, info member.Info, addr string) error {
	if err := p.view.checkFloor(info); err != nil {
		conn.Close()
		return err
	}
	p.connections.belongsTo(conn, info.ID, info.Incarnation.Nonce)
	verdict, reason := p.Seats.Admit(ctx, seat.Claim{Info: info, There: p.Seats.Address(info.ID) == addr})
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
	about    dfs.NodeID // asks the other side whether this node is a member; "" for no such request
}

// dial connects and greets.
func (p *Port) dial(ctx context.Context, addr string, q dialRequest) (*trackedConn, wire.Welcome, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	conn, err := p.connect(ctx, p.moved.resolve(listing{q.expected, addr}))
	if err != nil {
		return nil, wire.Welcome{}, err
	}
	// Close the connection when ctx ends, whatever the handshake waits for.
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	w, err := p.introduce(conn, q)
	if err == nil {
		err = p.checkPeer(conn, w.Info.ID)
	}
	if !stop() && err == nil {
		err = dfs.Errorf(dfs.Unavailable, "the NameNode at %s does not respond: %w", addr, ctx.Err())
	}
	if err != nil {
		conn.Close()
		return nil, wire.Welcome{}, dfs.Errorf(dfs.CodeOf(err), "%s: %w", addr, err)
	}
	return conn, w, nil
}

// introduce performs the dialling side of the handshake.
func (p *Port) introduce(conn net.Conn, q dialRequest) (wire.Welcome, error) {
	me := p.view.Self()
	h := wire.Hello{
		Kind: q.kind, Cluster: me.ClusterID, ID: me.ID, Instance: me.Instance, Expected: q.expected,
		PeersDigest: me.PeersDigest, Term: me.Term, LastIndex: me.LastIndex, Standing: me.Standing,
		About: q.about, Address: string(p.address),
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
		// This node has no cluster ID yet, and takes that of the member that it meant to reach.
		if me.ClusterID == "" && q.expected != "" && w.Info.ID == q.expected && w.Info.ClusterID != "" {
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
