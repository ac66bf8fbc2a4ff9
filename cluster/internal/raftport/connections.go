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

// connections are all that a port has open. Those of which it is not known whose
// they are have places of their own.
type connections struct {
	uses atomic.Uint64 // counts messages, to tell which connection was used last

	mu        sync.Mutex
	open      map[*trackedConn]struct{} // nil after close
	strangers []*trackedConn            // that have not said who they are, the oldest first
}

func newConnections() *connections {
	return &connections{open: make(map[*trackedConn]struct{})}
}

// addStranger gives conn a place among those of strangers. When there are too many,
// the oldest has to go.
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

// isNoStranger gives up the place of a connection among those of strangers.
func (c *connections) isNoStranger(conn *trackedConn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if i := slices.Index(c.strangers, conn); i >= 0 {
		c.strangers = slices.Delete(c.strangers, i, i+1)
	}
}

// makeSlot notes that conn carries messages of a member. It closes the connection
// that one with too many has not used for the longest time.
func (c *connections) makeSlot(conn *trackedConn, id dfs.NodeID) {
	var unused *trackedConn
	c.mu.Lock()
	conn.carried = true
	conn.used.Store(c.uses.Add(1))
	count := 0
	for other := range c.open {
		if !other.carried || other.peer != id {
			continue
		}
		count++
		if other != conn && (unused == nil || other.used.Load() < unused.used.Load()) {
			unused = other
		}
	}
	c.mu.Unlock()
	if count > maxPerMember && unused != nil {
		unused.Close()
	}
}

// track makes close close conn, too. It closes conn at once, and returns nil,
// after close. Those that are dialled are as many as this node wants; those that
// are accepted are bounded by who they are.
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

type trackedConn struct {
	net.Conn                      // socket, or TLS on it
	socket   net.Conn             // is closed, because TLS would wait until its farewell is taken
	tls      *tls.ConnectionState // nil without TLS; set before peer
	owner    *connections
	closed   atomic.Bool

	vouched bool          // other members know the one that dials; set before it is carried
	used    atomic.Uint64 // the number of its last message

	// Which process raft talks to, or asks to; guarded by the mu of owner.
	peer     dfs.NodeID
	nonce    uint64
	carried  bool // it talks raft to this node
	greeting bool // it is to get a response in any case
	ended    bool // and to be closed after it
}

// greets notes who dials before it is decided about, so that a later decision
// closes the connection as well.
func (c *connections) greets(conn *trackedConn, id dfs.NodeID, nonce uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	conn.peer, conn.nonce, conn.greeting = id, nonce, true
}

func (c *connections) belongsTo(conn *trackedConn, id dfs.NodeID, nonce uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	conn.peer, conn.nonce = id, nonce
}

// responded ends the greeting of a connection and tells whether it may go on.
func (c *connections) responded(conn *trackedConn) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	conn.greeting = false
	return !conn.ended
}

// hangUp closes raft's connections with all processes that act as id but one.
func (c *connections) hangUp(id dfs.NodeID, but uint64) {
	var others []*trackedConn
	c.mu.Lock()
	for conn := range c.open {
		switch {
		case conn.peer != id || conn.nonce == but:
		case conn.greeting:
			conn.ended = true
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

// close closes all, and those that come later.
func (c *connections) close() {
	c.mu.Lock()
	open := c.open
	c.open = nil
	c.mu.Unlock()
	for conn := range open {
		conn.socket.Close()
	}
}

// unlessClosed calls f before close, or not at all, and tells which.
func (c *connections) unlessClosed(f func()) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open == nil {
		return false
	}
	f()
	return true
}

// secure has the connection go on inside TLS, after the handshake.
func (t *trackedConn) secure(secured *tls.Conn) {
	state := secured.ConnectionState()
	t.Conn, t.tls = secured, &state
}

// ofMembers returns the connections of which it is known whose they are.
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
