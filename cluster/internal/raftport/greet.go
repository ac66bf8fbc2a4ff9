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
			p.handOff(conn, h)
			return
		}
		conn.Close()
	})
}

// readGreeting performs the TLS handshake, if any, and returns the body of the dialler's greeting. Afterwards conn no
// longer counts as a stranger, and has handshakeTimeout for the rest of the handshake.
func (p *Port) readGreeting(conn *trackedConn) (body []byte, err error) {
	defer p.connections.removeStranger(conn)
	if err := conn.SetDeadline(time.Now().Add(greetingTimeout)); err != nil {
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
	body, err := p.readGreeting(conn)
	if err != nil {
		p.logger.Debug("no handshake on a Raft connection", "from", conn.RemoteAddr(), "error", err)
		return h, false
	}
	me := p.view.Self()
	h, response := p.judgeGreeting(conn, body, me)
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
	stillWanted := p.connections.endGreeting(conn)
	welcomedForRaft := response.Status == wire.StatusOK && h.Kind == wire.KindRaft // a probe ends here
	if !stillWanted || !welcomedForRaft {
		return h, false
	}
	err = conn.SetDeadline(time.Time{}) // lifts the deadline of the handshake
	return h, err == nil
}

// judgeGreeting parses the body of a greeting, admits or refuses the dialler, and returns the response to send.
// me is what this node says of itself.
func (p *Port) judgeGreeting(conn *trackedConn, body []byte, me member.Info) (wire.Hello, wire.Welcome) {
	h, parseErr := wire.ParseHello(body)
	// The peer is checked before parseErr, because an untrusted peer may learn only the name of this node.
	if err := p.checkPeer(conn, h.ID); err != nil {
		nameOnly := member.Info{ID: me.ID, Standing: placeholderStanding()}
		return h, wire.Welcome{Status: wire.StatusInvalid, Reason: err.Error(), Info: nameOnly}
	}
	if parseErr != nil {
		return h, wire.Welcome{Status: wire.StatusInvalid, Reason: parseErr.Error(), Info: me}
	}
	response := wire.Welcome{Info: me}
	response.Status, response.Reason = validateHello(h, me)
	if response.Status != wire.StatusOK {
		return h, response
	}
	response.IsMember, response.Answers = p.view.hasMember(h.About)
	response.Status, response.Reason = p.admitDialler(conn, h)
	return h, response
}

// admitDialler decides whether the dialler is a member, and whether it is the process that may act as that member.
// If so, it counts the connection toward the member's limit. A probe passes all these checks.
func (p *Port) admitDialler(conn *trackedConn, h wire.Hello) (wire.Status, string) {
	if err := p.view.checkFloor(h.Info()); err != nil && h.Kind == wire.KindRaft {
		return wire.StatusLevel, err.Error()
	}
	// If this node's configuration lacks the dialler, it may be outdated: ask the other members.
	is, known := p.view.hasMember(h.ID)
	if h.Kind == wire.KindRaft && known && !is {
		ctx, cancel := context.WithTimeout(p.ctx, vouchTimeout)
		defer cancel()
		if verdict, reason := p.vouchFor(ctx, h); verdict != wire.StatusOK {
			return verdict, reason
		}
		conn.vouched = true
	}
	verdict, reason := p.claimSeat(conn, h)
	if verdict == wire.StatusOK && h.Kind == wire.KindRaft {
		p.connections.addForMember(conn, h.ID)
	}
	return verdict, reason
}

// claimSeat gives the dialler the seat of the member that it claims to be, or returns why not. A probe needs no seat.
func (p *Port) claimSeat(conn *trackedConn, h wire.Hello) (wire.Status, string) {
	info := h.Info()
	if h.Kind != wire.KindRaft {
		p.Seats.HeardOf(info)
		return wire.StatusOK, ""
	}
	p.connections.beginGreeting(conn, h.ID, info.Incarnation.Nonce)
	ctx, cancel := context.WithTimeout(p.ctx, seat.DialBackTimeout+time.Second)
	defer cancel()
	return p.Seats.Admit(ctx, seat.Claim{Info: info})
}
