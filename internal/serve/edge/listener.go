package edge

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/network"
)

const (
	handshakeRecord  = 0x16 // begins TLS (RFC 8446, 5.1), and no other protocol on these ports
	firstByteTimeout = 5 * time.Second
	maxSilent        = 256 // connections that have sent nothing yet
)

// BeginsTLS tells whether the first byte of a connection begins a TLS handshake. It waits for that byte until the
// connection's read deadline, and does not consume it. Errors: those of reading.
func BeginsTLS(conn net.Conn) (bool, error) {
	if other, ok := conn.(network.Conn); ok {
		first, err := other.PeekByte()
		return first == handshakeRecord, err
	}
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return false, dfs.Errorf(dfs.Internal, "a %T is not a socket", conn)
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return false, err
	}
	var first [1]byte
	err = raw.Read(func(fd uintptr) bool {
		// On EAGAIN, raw.Read waits and calls again. Any other error is left for the next reader of the connection.
		_, _, err := syscall.Recvfrom(int(fd), first[:], syscall.MSG_PEEK)
		return !errors.Is(err, syscall.EAGAIN)
	})
	return first[0] == handshakeRecord, err
}

// Listen returns a listener that serves TLS and plain connections on one port. Accept returns a *tls.Conn if the
// client's first byte begins a handshake, and the plain connection otherwise. A client that sends nothing delays no
// other: beyond maxSilent such connections, the oldest is closed. Close waits for the listener's goroutines.
func Listen(inner net.Listener, config *tls.Config) net.Listener {
	l := &listener{
		Listener: inner, config: config, ready: make(chan accepted),
		gathering: admission.NewSlots("buffered downloads", MaxGathering),
	}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	l.tasks.Go(l.run)
	return l
}

type listener struct {
	net.Listener
	config *tls.Config
	ready  chan accepted   // to Accept: connections whose first byte is known
	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	tasks  sync.WaitGroup

	gathering *admission.Slots // for Gathering

	mu     sync.Mutex
	silent []net.Conn // connections that have sent no byte yet, the oldest first; guarded by mu
}

type accepted struct {
	conn net.Conn
	err  error
}

// run accepts connections until Close, and classifies each on a goroutine of its own.
func (l *listener) run() {
	for l.ctx.Err() == nil {
		conn, err := l.Listener.Accept()
		if err != nil {
			l.closeOldest(1)            // file descriptors may have run out, so free one if any connection is silent
			l.offer(accepted{err: err}) // this loop does not spin: the server backs off before its next Accept
			continue
		}
		l.closeOldest(maxSilent)
		l.mu.Lock()
		l.silent = append(l.silent, conn)
		l.mu.Unlock()
		l.tasks.Go(func() {
			if !l.classify(conn) {
				_ = conn.Close() // nobody has used it
			}
		})
		// Let classify run, so that a burst of connections does not evict a client that has sent its first byte.
		runtime.Gosched()
	}
}

// closeOldest closes the oldest silent connection, if the number of silent connections is atLeast or more.
func (l *listener) closeOldest(atLeast int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.silent) >= atLeast {
		_ = l.silent[0].Close() // nobody has used it
		l.silent = slices.Delete(l.silent, 0, 1)
	}
}

// classify waits for the first byte of a connection, adds TLS if that byte asks for it, and passes the connection to
// Accept. It returns false if it could not, and the caller must then close the connection.
func (l *listener) classify(conn net.Conn) bool {
	stop := context.AfterFunc(l.ctx, func() { _ = conn.Close() })
	setErr := conn.SetReadDeadline(time.Now().Add(firstByteTimeout))
	isTLS, peekErr := BeginsTLS(conn)
	stop()
	l.mu.Lock()
	l.silent = slices.DeleteFunc(l.silent, func(c net.Conn) bool { return c == conn })
	l.mu.Unlock()
	clearErr := conn.SetReadDeadline(time.Time{})
	if cmp.Or(setErr, peekErr, clearErr) != nil {
		return false
	}
	if isTLS {
		return l.offer(accepted{conn: l.secure(conn)})
	}
	return l.offer(accepted{conn: conn})
}

// secure puts TLS on a connection.
func (l *listener) secure(conn net.Conn) *tls.Conn {
	if corked, ok := conn.(*CorkedConn); ok { // a connection beneath TLS needs no corking
		conn = corked.TCPConn
	}
	if tcp, ok := conn.(*net.TCPConn); ok {
		conn = &gatherer{TCPConn: tcp, slots: l.gathering}
	}
	return tls.Server(conn, l.config)
}

// offer waits until Accept takes a. It returns false if the listener is closed first.
func (l *listener) offer(a accepted) bool {
	select {
	case l.ready <- a:
		return true
	case <-l.ctx.Done():
		return false
	}
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	select {
	case a := <-l.ready:
		return a.conn, a.err
	case <-l.ctx.Done():
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *listener) Close() error {
	l.cancel()
	defer l.tasks.Wait()
	return l.Listener.Close()
}
