package raftport

import (
	"crypto/tls"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	maxStrangers = 256 // connections that have not said who they are yet
	maxPerMember = 8   // connections that one member may talk raft on; it needs about five
)

// connections tracks all open connections of a port. Strangers, the connections that have not said who they are
// yet, have a limit of their own, so that they cannot displace those of members.
type connections struct {
	uses atomic.Uint64 // counts messages, to tell which connection was used last

	mu        sync.Mutex
	open      map[*trackedConn]struct{} // nil after close
	strangers []*trackedConn            // that have not said who they are, the oldest first
}

func newConnections() *connections {
	return &connections{open: make(map[*trackedConn]struct{})}
}

// addStranger adds conn to the strangers. If there are too many, it closes the oldest.
func (c *connections) addStranger(conn *trackedConn) {
	c.mu.Lock()
	var oldest *trackedConn
	if len(c.strangers) >= maxStrangers {
		oldest, c.strangers = c.strangers[0], c.strangers[1:]
	}
	c.strangers = append(c.strangers, conn)
	c.mu.Unlock()
	if oldest != nil {
		oldest.Close()
	}
}

// removeStranger removes conn from the strangers.
func (c *connections) removeStranger(conn *trackedConn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if i := slices.Index(c.strangers, conn); i >= 0 {
		c.strangers = slices.Delete(c.strangers, i, i+1)
	}
}

// addForMember records that conn carries raft messages of the member id. If that member now has more than
// maxPerMember such connections, it closes the least recently used one.
func (c *connections) addForMember(conn *trackedConn, id dfs.NodeID) {
	var unused *trackedConn // the member's least recently used connection other than conn
	c.mu.Lock()
	conn.forRaft = true
	conn.used.Store(c.uses.Add(1))
	count := 0
	for other := range c.open {
		if !other.forRaft || other.peer != id {
			continue
		}
		count++
		if other == conn {
			continue
		}
		if unused == nil || other.used.Load() < unused.used.Load() {
			unused = other
		}
	}
	c.mu.Unlock()
	if count > maxPerMember && unused != nil {
		unused.Close()
	}
}

// track registers conn, so that it is closed with the port. If the port is closed already, track closes conn and
// returns nil. It sets no limit: addStranger and addForMember limit accepted connections, and dialled ones have none.
func (c *connections) track(conn net.Conn) *trackedConn {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open == nil {
		conn.Close()
		return nil
	}
	t := &trackedConn{Conn: conn, socket: conn, owner: c}
	c.open[t] = struct{}{}
	return t
}

// trackedConn is an open connection, accepted or dialled, and what the port knows of its other end.
type trackedConn struct {
	net.Conn                      // socket, or TLS on it
	socket   net.Conn             // closed directly, because closing TLS would wait to send its close_notify
	tls      *tls.ConnectionState // nil without TLS; set before peer
	owner    *connections
	closed   atomic.Bool

	vouched bool          // the dialler is a member only by the word of others (vouch.go); set before forRaft
	used    atomic.Uint64 // owner.uses at its last message

	// The process at the other end, and the state of the connection; guarded by owner.mu.
	peer     dfs.NodeID // "" until the other end has said who it is
	nonce    uint64     // tells the processes of that member apart; see member.Incarnation
	forRaft  bool       // it was accepted for raft messages, and counts toward maxPerMember
	greeting bool       // its greeting awaits a response, so hangUp must not close it yet
	hungUp   bool       // hangUp came during the greeting: close it after the response
}

// beginGreeting records which process has dialled. It is called before the process is admitted, so that a hangUp
// during the admission reaches this connection as well.
func (c *connections) beginGreeting(conn *trackedConn, id dfs.NodeID, nonce uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	conn.peer, conn.nonce = id, nonce
	conn.greeting = true
}

// setPeer records which process has responded on a connection that this node has dialled.
func (c *connections) setPeer(conn *trackedConn, id dfs.NodeID, nonce uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	conn.peer, conn.nonce = id, nonce
}

// endGreeting records that the greeting of conn has got its response. It returns false if hangUp was called for the
// connection meanwhile; the caller must then close it.
func (c *connections) endGreeting(conn *trackedConn) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	conn.greeting = false
	return !conn.hungUp
}

// hangUp closes raft's connections with all processes that act as id, except the process with keepNonce.
func (c *connections) hangUp(id dfs.NodeID, keepNonce uint64) {
	var others []*trackedConn
	c.mu.Lock()
	for conn := range c.open {
		switch {
		case conn.peer != id || conn.nonce == keepNonce: // another member, or the process to keep
		case conn.greeting: // let it get its response first
			conn.hungUp = true
		default:
			others = append(others, conn)
		}
	}
	c.mu.Unlock()
	for _, conn := range others {
		conn.Close()
	}
}

func (t *trackedConn) Close() error {
	if !t.closed.CompareAndSwap(false, true) {
		return nil
	}
	t.owner.mu.Lock()
	delete(t.owner.open, t)
	t.owner.mu.Unlock()
	return t.socket.Close()
}

// close closes all connections, and makes track close those that come later.
func (c *connections) close() {
	c.mu.Lock()
	open := c.open
	c.open = nil
	c.mu.Unlock()
	for conn := range open {
		conn.socket.Close()
	}
}

// unlessClosed calls f and returns true, unless close was called. close waits while f runs.
func (c *connections) unlessClosed(f func()) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open == nil {
		return false
	}
	f()
	return true
}

// useTLS makes all further reads and writes go through secured, whose handshake must be complete.
func (t *trackedConn) useTLS(secured *tls.Conn) {
	state := secured.ConnectionState()
	t.Conn, t.tls = secured, &state
}

// ofMembers returns the connections whose other end has said which member it is.
func (c *connections) ofMembers() (known []*trackedConn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for conn := range c.open {
		if conn.peer != "" {
			known = append(known, conn)
		}
	}
	return known
}
