package admission

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync"
	"syscall"
)

// Connections bounds the connections of an http.Server. A connection is quiet while none of its requests is being
// served, which includes a client that is slow with a header or a body. At the limit, each new connection evicts a
// quiet one: the longest quiet of the address that has the most quiet connections. If none is quiet, the new
// connection is closed.
//
// File descriptors are used for other things too: half of what the process may have is left for them, even if that
// changes while it runs.
type Connections struct {
	most int

	mu      sync.Mutex
	all     map[net.Conn]*Connection // guarded by mu
	origins map[string]*origin       // by address, of all connections; guarded by mu
	evicted uint64                   // guarded by mu
	refused uint64                   // guarded by mu
	high    bool                     // over an eighth was open since the last signal on eased; guarded by mu

	eased chan struct{} // tells Relieve that a burst is over
}

// Connection is one connection that Connections tracks. The methods of a nil Connection do nothing.
type Connection struct {
	of     *Connections
	conn   net.Conn
	origin *origin

	// Its place in the linked list of its origin's quiet connections; guarded by of.mu.
	quiet          bool
	earlier, later *Connection
}

// origin is the connections of one address. Its fields are guarded by the mutex of the
// Connections.
type origin struct {
	address        string
	open, quiet    int
	oldest, newest *Connection // of the quiet ones
}

// NewConnections makes a bound of most connections.
func NewConnections(most int) *Connections {
	return &Connections{most: most, all: make(map[net.Conn]*Connection), origins: make(map[string]*origin), eased: make(chan struct{}, 1)}
}

// connectionKey is the key of a *Connection in the context of its requests.
type connectionKey struct{}

// Watch has the connections of the server count. It is called before the server serves,
// with a listener of Listen.
func (c *Connections) Watch(server *http.Server) {
	previousContext, previousState := server.ConnContext, server.ConnState
	server.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
		if previousContext != nil {
			ctx = previousContext(ctx, conn)
		}
		return context.WithValue(ctx, connectionKey{}, c.add(conn))
	}
	server.ConnState = func(conn net.Conn, state http.ConnState) {
		if previousState != nil {
			previousState(conn, state)
		}
		switch state {
		case http.StateIdle:
			c.rest(conn)
		case http.StateClosed, http.StateHijacked:
			c.remove(conn)
		}
	}
}

// ConnectionOf returns the connection that a request came by, nil when nobody watches it.
func ConnectionOf(ctx context.Context) *Connection {
	connection, _ := ctx.Value(connectionKey{}).(*Connection)
	return connection
}

// Conn returns the connection itself, or nil for the nil Connection.
func (c *Connection) Conn() net.Conn {
	if c == nil {
		return nil
	}
	return c.conn
}

// Busy says that a call is being served: the connection stays. It is quiet again when
// the response is sent.
func (c *Connection) Busy() {
	if c == nil {
		return
	}
	c.of.mu.Lock()
	defer c.of.mu.Unlock()
	c.of.wake(c)
}

// wake removes a connection from the list of quiet ones; c.mu is held.
func (c *Connections) wake(connection *Connection) {
	if !connection.quiet {
		return
	}
	of, earlier, later := connection.origin, connection.earlier, connection.later
	if earlier != nil {
		earlier.later = later
	} else {
		of.oldest = later
	}
	if later != nil {
		later.earlier = earlier
	} else {
		of.newest = earlier
	}
	connection.quiet, connection.earlier, connection.later = false, nil, nil
	of.quiet--
}

// hush moves a connection to the newest end of the list of quiet ones; c.mu is held.
func (c *Connections) hush(connection *Connection) {
	c.wake(connection)
	of := connection.origin
	connection.quiet, connection.earlier = true, of.newest
	if of.newest != nil {
		of.newest.later = connection
	} else {
		of.oldest = connection
	}
	of.newest = connection
	of.quiet++
}

func (c *Connections) add(conn net.Conn) *Connection {
	address := Address(conn.RemoteAddr().String())
	c.mu.Lock()
	defer c.mu.Unlock()
	of := c.origins[address]
	if of == nil {
		of = &origin{address: address}
		c.origins[address] = of
	}
	of.open++
	connection := &Connection{of: c, conn: conn, origin: of}
	c.all[conn] = connection
	c.high = c.high || len(c.all) > c.most/8
	c.hush(connection)
	return connection
}

func (c *Connections) rest(conn net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if connection := c.all[conn]; connection != nil {
		c.hush(connection)
	}
}

func (c *Connections) remove(conn net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if connection := c.all[conn]; connection != nil {
		c.drop(connection)
	}
}

// drop forgets a connection; c.mu is held.
func (c *Connections) drop(connection *Connection) {
	c.wake(connection)
	delete(c.all, connection.conn)
	if connection.origin.open--; connection.origin.open == 0 {
		delete(c.origins, connection.origin.address)
	}
	if c.high && len(c.all) < c.most/16 {
		c.high = false
		select {
		case c.eased <- struct{}{}:
		default: // one is under way
		}
	}
}

// limit is how many there may be now.
func (c *Connections) limit() int {
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err == nil && files.Cur/2 < uint64(c.most) {
		return int(files.Cur / 2)
	}
	return c.most
}

// makeRoom makes room for one more, and tells whether there is any.
func (c *Connections) makeRoom() bool {
	limit := c.limit()
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.all) >= limit {
		if !c.evict() {
			c.refused++
			return false
		}
	}
	return true
}

// evict closes the quiet connection that is to go first, and tells whether there is
// one; c.mu is held.
func (c *Connections) evict() bool {
	var most *origin
	for _, of := range c.origins {
		if most == nil || of.quiet > most.quiet {
			most = of
		}
	}
	if most == nil || most.oldest == nil {
		return false
	}
	connection := most.oldest
	c.drop(connection)
	c.evicted++
	// Close below TLS, which would block until the peer takes its close_notify alert.
	_ = withoutTLS(connection.conn).Close() // it may be closed already
	return true
}

// Listen returns a listener that makes room for each connection it accepts, and bounds
// what the kernel holds for it.
func (c *Connections) Listen(listener net.Listener) net.Listener {
	return &boundedListener{Listener: listener, connections: c}
}

type boundedListener struct {
	net.Listener
	connections *Connections
}

// Accept implements net.Listener.
func (l *boundedListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		switch {
		case errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE):
			l.connections.mu.Lock()
			l.connections.evict()
			l.connections.mu.Unlock()
			return nil, err // http.Server calls Accept again after a pause
		case err != nil:
			return nil, err
		case l.connections.makeRoom():
			BoundUnsent(conn)
			return conn, nil
		}
		_ = conn.Close() // nobody has used it
	}
}

// Open returns how many there are.
func (c *Connections) Open() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.all)
}

// Evicted returns how many quiet connections were closed so far to make room.
func (c *Connections) Evicted() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.evicted
}

// Refused returns how many new connections were closed because none was quiet.
func (c *Connections) Refused() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.refused
}
