package raftport

import (
	"bufio"
	"context"
	"errors"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/internal/raftdir"
	"github.com/dfs-go/dfs-go/cluster/wire"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	receiveBuffer   = 64 << 10         // bytes, of each connection
	messageIdle     = 5 * time.Second  // for the next bytes of a message that has begun
	messageGrace    = 15 * time.Second // beyond what its bytes take at slowestPace
	slowestPace     = 32 << 10         // bytes a second
	responseTimeout = 10 * time.Second // for the peer to read a response
	maxIndexJump    = 1 << 40          // entries that another node may be ahead
)

// receiver is the accepting side of raft's transport. It reads each message, within limits on size and time, and
// validates it before Raft's main loop sees it. As a result the main loop never waits for another node, and never
// stores anything that it could not process afterwards.
//
// It has no goroutine besides that of the connection, which waits for raft's response and writes it.
type receiver struct {
	consume    chan raft.RPC   // to Raft's main loop
	ctx        context.Context // ends with the port
	view       *View
	header     raft.RPCHeader // of this node
	terms      *terms         // refuses implausible terms
	contacts   contacts
	ban        atomic.Pointer[leaderBan]  // the latest ban, which may have expired; nil for none
	lastLeader atomic.Pointer[leaderTerm] // the sender of the last message from a leader; nil for none
	handedOver atomic.Uint64              // the last term for which a leader has told this node to stand
	incoming   *raftdir.Incoming          // takes snapshots
	logger     hclog.Logger
}

func newReceiver(p *Port, in *raftdir.Incoming, logger hclog.Logger) *receiver {
	rc := &receiver{
		consume:  make(chan raft.RPC),
		ctx:      p.ctx,
		view:     p.view,
		header:   raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(p.view.ID), Addr: []byte(p.address)},
		terms:    newTerms(),
		incoming: in,
		logger:   logger,
	}
	rc.terms.current, rc.terms.ask = p.view.Term, p.askTerms
	return rc
}

// sender is the node at the other end of an accepted connection.
type sender struct {
	id      dfs.NodeID
	vouched bool   // others say that it is a member, though this node does not know it
	addr    []byte // the last address in its messages that passed validation
}

// serve reads messages from a connection until it ends.
func (rc *receiver) serve(conn *trackedConn, h wire.Hello) {
	defer conn.Close()
	defer rc.contacts.recordEnd(conn)
	from := &sender{id: h.ID, vouched: conn.vouched}
	paced := &pacedReader{conn: conn}
	c := &session{receiver: rc, conn: conn, from: from, paced: paced,
		r: bufio.NewReaderSize(paced, receiveBuffer), responses: make(chan raft.RPCResponse, 1)}
	for {
		err := c.serveMessage()
		if err == nil {
			continue
		}
		// Log only what the sender has done wrong: a bad message, or too slow a one.
		var fault wire.Fault
		if errors.As(err, &fault) || errors.Is(err, os.ErrDeadlineExceeded) {
			rc.logger.Warn("closed a connection from another NameNode", "node", from.id, "from", conn.RemoteAddr(), "error", err)
		}
		return
	}
}

// session is the state of one accepted connection while the receiver serves it.
type session struct {
	*receiver
	conn          *trackedConn
	from          *sender
	paced         *pacedReader          // conn, with deadlines while a message is read
	r             *bufio.Reader         // on paced
	responses     chan raft.RPCResponse // from raft
	packed        []byte                // buffer for the encoded response
	writeDeadline time.Time             // as last set on conn
}

var (
	errResponded = errors.New("sent the last response on this connection")
	errNoMember  = wire.Fault{Err: errors.New("it is not a member of the Raft group")}
)

// serveMessage reads one message, passes it to raft unless it is refused, and sends the response. An error means
// that the connection must be closed.
func (c *session) serveMessage() error {
	c.paced.pause() // a connection may be idle between messages
	kind, err := c.r.ReadByte()
	if err != nil {
		return err
	}
	c.paced.begin()
	c.conn.used.Store(c.conn.owner.uses.Add(1)) // marks it as the most recently used
	m, err := wire.ReadMessage(c.r, kind, wire.MaxMessage)
	if err != nil {
		return err
	}
	rejection := c.validate(m, c.from)
	if errors.Is(rejection, errNoMember) { // close the connection; on the next one, other members may vouch for it
		return rejection
	}
	if rejection != nil && !c.view.preserved() { // a preserved log refuses everything, and that was logged once
		c.logger.Warn("refused a message of another NameNode", "node", c.from.id, "from", c.conn.RemoteAddr(), "error", rejection)
	}
	switch {
	case m.Snapshot != nil && rejection == nil: // a snapshot is always the last message of its connection
		if err := c.install(m.Snapshot); err != nil {
			return err
		}
		return errResponded
	case m.Snapshot != nil: // refused, with its bytes unread
		return errors.Join(c.respond(raft.RPCResponse{Error: rejection}), errResponded)
	case rejection != nil: // refused, but the connection goes on
		return c.respond(raft.RPCResponse{Error: rejection})
	}
	if q, ok := m.Command.(*raft.AppendEntriesRequest); ok && q.Term >= c.view.Term() { // not from a deposed leader
		c.contacts.recordLeader(c.conn)
	}
	response, err := c.callRaft(raft.RPC{Command: m.Command})
	if err != nil {
		return err
	}
	return c.respond(response)
}

// callRaft hands a message to raft and waits for its response. While raft is busy, it acknowledges a heartbeat of
// the current term itself.
func (c *session) callRaft(rpc raft.RPC) (raft.RPCResponse, error) {
	rpc.RespChan = c.responses
	select {
	case c.consume <- rpc:
	default: // the main loop is busy
		if c.isCurrentHeartbeat(rpc.Command) {
			return c.acknowledgeHeartbeat(rpc.Command.(*raft.AppendEntriesRequest)), nil
		}
		select {
		case c.consume <- rpc:
		case <-c.ctx.Done():
			return raft.RPCResponse{}, net.ErrClosed
		}
	}
	select {
	case response := <-c.responses:
		return response, nil
	case <-c.ctx.Done():
		return raft.RPCResponse{}, net.ErrClosed
	}
}

// respond writes a response. It renews the write deadline only when less than half of responseTimeout is left, so
// that most responses need no new one.
func (c *session) respond(response raft.RPCResponse) error {
	if now := time.Now(); c.writeDeadline.Sub(now) < responseTimeout/2 {
		c.writeDeadline = now.Add(responseTimeout)
		if err := c.conn.SetWriteDeadline(c.writeDeadline); err != nil {
			return err
		}
	}
	c.packed = wire.PackResponse(c.packed[:0], response)
	_, err := c.conn.Write(c.packed)
	return err
}
