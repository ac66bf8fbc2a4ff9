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
// quiet one. The address with the most quiet connections loses the one that has been quiet the longest. If no
// connection is quiet, the new one is closed.
//
// Connections never take more than half of the file descriptors that the process may have (RLIMIT_NOFILE), even if
// that limit changes while it runs.
type Connections struct {
	maxOpen int

	mu      sync.Mutex
	all     map[net.Conn]*Connection // guarded by mu
	origins map[string]*origin       // by address; guarded by mu
	evicted uint64                   // guarded by mu
	refused uint64                   // guarded by mu
	high    bool                     // a burst: set above maxOpen/8, cleared below maxOpen/16; guarded by mu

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
	open, quiet    int         // numbers of connections
	oldest, newest *Connection // the ends of the list of quiet connections
}

// NewConnections returns a Connections whose limit is maxOpen open connections.
func NewConnections(maxOpen int) *Connections {
	return &Connections{
		maxOpen: maxOpen,
		all:     make(map[net.Conn]*Connection),
		origins: make(map[string]*origin),
		eased:   make(chan struct{}, 1),
	}
}

// connectionKey is the key of a *Connection in the context of its requests.
type connectionKey struct{}

// Watch tracks the connections of the server, by wrapping its ConnContext and ConnState. Call it before the server
// starts, and let the server serve on a listener from Listen, which enforces the limit.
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
			c.markIdle(conn)
		case http.StateClosed, http.StateHijacked:
			c.remove(conn)
		}
	}
}

// ConnectionOf returns the connection of a request, given its context, or nil if Watch was not called for the server.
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

// Busy protects the connection from eviction while its request is being served. The connection becomes quiet again
// when the response has been sent.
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
	o := connection.origin
	earlier, later := connection.earlier, connection.later
	if earlier != nil {
		earlier.later = later
	} else {
		o.oldest = later
	}
	if later != nil {
		later.earlier = earlier
	} else {
		o.newest = earlier
	}
	connection.earlier, connection.later = nil, nil
	connection.quiet = false
	o.quiet--
}

// makeQuiet puts a connection at the newest end of the list of quiet ones; c.mu is held.
func (c *Connections) makeQuiet(connection *Connection) {
	c.wake(connection) // unlink it, in case it is in the list already
	o := connection.origin
	connection.quiet = true
	connection.earlier = o.newest
	if o.newest != nil {
		o.newest.later = connection
	} else {
		o.oldest = connection
	}
	o.newest = connection
	o.quiet++
}

// add begins to track a new connection, which is quiet until Busy is called.
func (c *Connections) add(conn net.Conn) *Connection {
	address := Address(conn.RemoteAddr().String())
	c.mu.Lock()
	defer c.mu.Unlock()
	o := c.origins[address]
	if o == nil {
		o = &origin{address: address}
		c.origins[address] = o
	}
	o.open++
	connection := &Connection{of: c, conn: conn, origin: o}
	c.all[conn] = connection
	if len(c.all) > c.maxOpen/8 {
		c.high = true
	}
	c.makeQuiet(connection)
	return connection
}

func (c *Connections) markIdle(conn net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if connection := c.all[conn]; connection != nil {
		c.makeQuiet(connection)
	}
}

func (c *Connections) remove(conn net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if connection := c.all[conn]; connection != nil {
		c.drop(connection)
	}
}

// drop forgets a connection, and signals the end of a burst; c.mu is held.
func (c *Connections) drop(connection *Connection) {
	c.wake(connection)
	delete(c.all, connection.conn)
	connection.origin.open--
	if connection.origin.open == 0 {
		delete(c.origins, connection.origin.address)
	}
	if c.high && len(c.all) < c.maxOpen/16 {
		c.high = false
		select {
		case c.eased <- struct{}{}:
		default: // a signal is pending already
		}
	}
}

// limit returns how many connections may be open now.
func (c *Connections) limit() int {
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err == nil && files.Cur/2 < uint64(c.maxOpen) {
		return int(files.Cur / 2)
	}
	return c.maxOpen
}

// makeRoom evicts quiet connections until one more connection is allowed. It returns false if too few are quiet.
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

// evict closes one quiet connection, and returns false if there is none; c.mu is held.
func (c *Connections) evict() bool {
	var most *origin // the origin with the most quiet connections
	for _, o := range c.origins {
		if most == nil || o.quiet > most.quiet {
			most = o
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
		case errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE): // free a descriptor for the next try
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
		_ = conn.Close() // there is no room: refuse this connection, and wait for the next
	}
}

// Open returns how many connections are open.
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
