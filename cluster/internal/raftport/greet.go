package raftport

import (
	"context"
	"net"
	"time"

	"github.com/dfs-go/dfs-go/cluster/internal/seat"
	"github.com/dfs-go/dfs-go/cluster/member"
	"github.com/dfs-go/dfs-go/cluster/wire"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// admitConnection performs the handshake of an accepted connection in the background, and then hands it to raft.
// Until it has said who it is, the connection counts as a stranger (see connections), and may be closed to make
// way for newer ones. A member says who it is in its first packet, so it is a stranger only briefly.
func (p *Port) admitConnection(raw net.Conn) {
	conn := p.connections.track(raw)
	if conn == nil {
		return
	}
	p.connections.addStranger(conn)
	p.tasks.Go(func() {
		if h, keep := p.greet(conn); keep {
			p.carry(conn, h)
			return
		}
		conn.Close()
	})
}

// listen performs the TLS handshake, if any, and returns the body of the dialler's greeting.
func (p *Port) listen(conn *trackedConn) (body []byte, err error) {
	defer p.connections.removeStranger(conn)
	if err := conn.SetDeadline(time.Now().Add(firstWords)); err != nil {
		return nil, err
	}
	if err := p.respondTLS(conn); err != nil {
		return nil, err
	}
	body, err = wire.ReadFrame(conn)
	if err == nil {
		err = conn.SetDeadline(time.Now().Add(handshakeTimeout))
	}
	return body, err
}

// greet performs the accepting side of the handshake and tells whether the
// connection goes on to raft.
func (p *Port) greet(conn *trackedConn) (h wire.Hello, keep bool) {
	body, err := p.listen(conn)
	if err != nil {
		p.logger.Debug("no handshake on a Raft connection", "from", conn.RemoteAddr(), "error", err)
		return h, false
	}
	me := p.view.Self()
	response := wire.Welcome{Info: me}
	h, err = wire.ParseHello(body)
	if rejection := p.checkPeer(conn, h.ID); rejection != nil {
		// A stranger learns the name of this node, and nothing of its state.
		response.Info, err = member.Info{ID: me.ID, Standing: nobody()}, rejection
	}
	if err != nil {
		response.Status, response.Reason = wire.StatusInvalid, err.Error()
	} else if response.Status, response.Reason = validate(h, me); response.Status == wire.StatusOK {
		response.IsMember, response.Answers = p.view.has(h.About)
		response.Status, response.Reason = p.slotFor(conn, h)
	}
	// A cluster wants to talk to this node, which does not take part in raft yet. See Config.Contact.
	if response.Status == wire.StatusNotReady && !me.Ready && h.Cluster != "" {
		p.contact(h.Cluster)
	}
	// A restore or a recovery has replaced this node's history, so it must not act as a member any more.
	if response.Status == wire.StatusGeneration && h.Generation > me.Generation {
		p.outcast(dfs.Errorf(dfs.Conflict, "%s", replacedHistory(h.ID, h.Generation, me.Generation)))
	}
	if response.Status != wire.StatusOK {
		p.logger.Debug("refused a Raft connection", "from", conn.RemoteAddr(), "node", h.ID, "reason", response.Reason)
	}
	if _, err := conn.Write(response.Marshal()); err != nil {
		return h, false
	}
	// Keep only a welcomed connection for raft, not a probe, and lift the deadline of the handshake.
	return h, p.connections.responded(conn) && response.Status == wire.StatusOK && h.Kind == wire.KindRaft && conn.SetDeadline(time.Time{}) == nil
}

// slotFor decides whether the dialler is a member, and whether it is the process that may act as that member. If
// so, it counts the connection toward the member's limit; see makeSlot.
func (p *Port) slotFor(conn *trackedConn, h wire.Hello) (wire.Status, string) {
	if err := p.view.checkFloor(h.Info()); err != nil && h.Kind == wire.KindRaft {
		return wire.StatusLevel, err.Error()
	}
	// This node's configuration lacks the dialler, but may be outdated: ask the other members.
	if is, known := p.view.has(h.ID); h.Kind == wire.KindRaft && known && !is {
		ctx, cancel := context.WithTimeout(p.ctx, vouchTimeout)
		defer cancel()
		if verdict, reason := p.vouchFor(ctx, h); verdict != wire.StatusOK {
			return verdict, reason
		}
		conn.vouched = true
	}
	verdict, reason := p.seatFor(conn, h)
	if verdict == wire.StatusOK && h.Kind == wire.KindRaft {
		p.connections.makeSlot(conn, h.ID)
	}
	return verdict, reason
}

// seatFor decides whether the dialler is the process that may act as the member
// it says it is. A probe needs no seat.
func (p *Port) seatFor(conn *trackedConn, h wire.Hello) (wire.Status, string) {
	info := h.Info()
	if h.Kind != wire.KindRaft {
		p.Seats.HeardOf(info)
		return wire.StatusOK, ""
	}
	p.connections.greets(conn, h.ID, info.Incarnation.Nonce)
	ctx, cancel := context.WithTimeout(p.ctx, seat.DialBackTimeout+time.Second)
	defer cancel()
	return p.Seats.Admit(ctx, seat.Claim{Info: info})
}
