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
	handshakeRecord  = 0x16 // the first byte of TLS (RFC 8446, 5.1), and of nothing else that is spoken here
	firstByteTimeout = 5 * time.Second
	maxSilent        = 256 // connections that have sent nothing yet
)

// BeginsTLS waits for the first byte of a TCP connection, within its read deadline, and
// leaves it there. Errors: those of reading.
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
		// Whoever reads next meets any other error again.
		_, _, err := syscall.Recvfrom(int(fd), first[:], syscall.MSG_PEEK)
		return !errors.Is(err, syscall.EAGAIN)
	})
	return first[0] == handshakeRecord, err
}

// Listen returns a listener that serves TLS and plain connections on one port. Accept returns a *tls.Conn if the
// client's first byte begins a handshake, and the plain connection otherwise. A client that sends nothing delays no
// other: beyond maxSilent such connections, the oldest is closed. Close waits for the listener's goroutines.
func Listen(inner net.Listener, config *tls.Config) net.Listener {
	l := &listener{Listener: inner, config: config, sorted: make(chan accepted), gathering: admission.NewSlots("buffered downloads", MaxGathering)}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	l.tasks.Go(l.run)
	return l
}

type listener struct {
	net.Listener
	config *tls.Config
	sorted chan accepted   // to Accept: connections whose first byte is known
	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	tasks  sync.WaitGroup

	gathering *admission.Slots // for Gathering

	mu      sync.Mutex
	waiting []net.Conn // those that have sent no byte yet, the oldest first; guarded by mu
}

type accepted struct {
	conn net.Conn
	err  error
}

func (l *listener) run() {
	for l.ctx.Err() == nil {
		conn, err := l.Listener.Accept()
		if err != nil {
			l.closeOldest(1)            // descriptors may have run out
			l.offer(accepted{err: err}) // the server pauses before it asks again
			continue
		}
		l.closeOldest(maxSilent)
		l.mu.Lock()
		l.waiting = append(l.waiting, conn)
		l.mu.Unlock()
		l.tasks.Go(func() {
			if !l.sort(conn) {
				_ = conn.Close() // nobody has used it
			}
		})
		runtime.Gosched() // let sort run, so that a burst does not evict a client that has sent its first byte
	}
}

// closeOldest closes the oldest connection that waits, when at least so many do.
func (l *listener) closeOldest(atLeast int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.waiting) >= atLeast {
		_ = l.waiting[0].Close() // nobody has used it
		l.waiting = slices.Delete(l.waiting, 0, 1)
	}
}

// sort waits for the first byte of a connection, adds TLS if that byte asks for it, and passes the connection to
// Accept. It returns false if it could not, and the caller must then close the connection.
func (l *listener) sort(conn net.Conn) bool {
	stop := context.AfterFunc(l.ctx, func() { _ = conn.Close() })
	early := conn.SetReadDeadline(time.Now().Add(firstByteTimeout))
	secure, err := BeginsTLS(conn)
	stop()
	l.mu.Lock()
	l.waiting = slices.DeleteFunc(l.waiting, func(c net.Conn) bool { return c == conn })
	l.mu.Unlock()
	switch {
	case cmp.Or(early, err, conn.SetReadDeadline(time.Time{})) != nil:
		return false
	case secure:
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

func (l *listener) offer(a accepted) bool {
	select {
	case l.sorted <- a:
		return true
	case <-l.ctx.Done():
		return false
	}
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	select {
	case a := <-l.sorted:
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
