package transport

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/dfs-go/dfs-go/internal/network"
)

const (
	defaultIdleTimeout = 30 * time.Second
	defaultIdlePerHost = 64
	defaultMaxHead     = 64 << 10
	readBuffer         = 16 << 10 // bytes; a larger read goes straight into the caller's buffer
	writeBuffer        = 32 << 10 // bytes

	// Bounds of a socket's low-water mark; see conn.wakeAt. A mark below minLow costs more than it saves.
	minLow = 64 << 10
	maxLow = 256 << 10
)

// Config says how a Transport connects. The zero Config is a good one.
type Config struct {
	Network     network.Network // nil is TCP
	DialTimeout time.Duration   // 0 means that only the request's context limits a dial
	// IdleTimeout is how long an unused connection is kept; 0 means 30 s. It should be shorter than the idle timeout
	// of the servers.
	IdleTimeout time.Duration
	IdlePerHost int // connections kept for each host; 0 means 64
	MaxHead     int // bytes of the head of a response; 0 means 64 KiB
	// Control is that of net.Dialer: it may refuse an address. It may be nil.
	Control func(network, address string, c syscall.RawConn) error
	// Handshake, when set, secures every connection, whatever the scheme of the request.
	// Without it no https is spoken.
	Handshake func(context.Context, net.Conn) (net.Conn, error)
}

// Transport is an http.RoundTripper. It is safe for concurrent use, and must not
// be copied. See RoundTrip for what it promises beyond the interface.
type Transport struct {
	network network.Network
	dialer  net.Dialer
	maxHead int
	idle    pool
	readers sync.Pool // of *bufio.Reader
	buffers sync.Pool // of *[writeBuffer]byte

	handshake func(context.Context, net.Conn) (net.Conn, error)
}

// New makes a Transport. It connects to nobody yet.
func New(config Config) *Transport {
	if config.IdleTimeout <= 0 {
		config.IdleTimeout = defaultIdleTimeout
	}
	if config.IdlePerHost <= 0 {
		config.IdlePerHost = defaultIdlePerHost
	}
	if config.MaxHead <= 0 {
		config.MaxHead = defaultMaxHead
	}
	return &Transport{
		network:   config.Network,
		dialer:    net.Dialer{Timeout: config.DialTimeout, Control: config.Control},
		handshake: config.Handshake,
		maxHead:   config.MaxHead,
		idle:      pool{timeout: config.IdleTimeout, perHost: config.IdlePerHost},
		readers:   sync.Pool{New: func() any { return bufio.NewReaderSize(nil, readBuffer) }},
		buffers:   sync.Pool{New: func() any { return new([writeBuffer]byte) }},
	}
}

// CloseIdleConnections closes the connections that are not used. Requests under
// way are not touched.
func (t *Transport) CloseIdleConnections() { t.idle.closeAll() }

// NotSentError is the failure of a request of which no byte was sent: the request was invalid, or no connection could
// be made.
type NotSentError struct{ Err error }

// Error implements error.
func (e *NotSentError) Error() string { return e.Err.Error() }

// Unwrap gives the cause.
func (e *NotSentError) Unwrap() error { return e.Err }

// RoundTrip implements http.RoundTripper. When it returns, the request's body has been closed and is not used any
// more. A Read of that body must not go on blocking after the request's context has ended. The caller must close the
// response's body, but not concurrently with a Read. Reading it to its end lets the connection be reused.
//
// The context can end the exchange at any point, and its cause is then the error. Other errors: a *NotSentError;
// io.EOF, io.ErrUnexpectedEOF or a network error when the connection ended before the response; a plain error when
// the response is not valid HTTP.
//
// A request is resent once, on a new connection, if all of the following hold:
//   - A pooled connection turned out to be closed before the first byte of a response.
//   - The request has no body, or GetBody can produce the body again.
//   - No byte of the request was sent, or the request is idempotent: GET, HEAD, OPTIONS, TRACE, or any request with
//     an Idempotency-Key in its Header. A key without a value counts too, and is not sent.
func (t *Transport) RoundTrip(request *http.Request) (*http.Response, error) {
	address, err := t.check(request)
	if err != nil {
		closeBody(request.Body)
		return nil, &NotSentError{err}
	}
	reuse := !request.Close // a probe sets Close, because it must show that a new connection gets through
	c, err := t.connect(request.Context(), address, reuse)
	if err != nil {
		closeBody(request.Body)
		return nil, &NotSentError{err}
	}
	x := exchange{t: t, c: c, request: request}
	response, err := x.run(request.Body)
	resend := err != nil && c.reused && x.mayRepeat(err)
	if !resend {
		return response, err
	}
	body, err := bodyAgain(request)
	if err != nil {
		return nil, err
	}
	reuse = false
	if c, err = t.connect(request.Context(), address, reuse); err != nil {
		closeBody(body)
		if x.sent == 0 {
			err = &NotSentError{err}
		}
		return nil, err
	}
	x = exchange{t: t, c: c, request: request}
	return x.run(body)
}

func closeBody(body io.Closer) {
	if body != nil {
		_ = body.Close() // a RoundTripper must close it; nothing more is read from it
	}
}

func bodyAgain(request *http.Request) (io.ReadCloser, error) {
	if request.Body == nil || request.Body == http.NoBody {
		return request.Body, nil
	}
	body, err := request.GetBody()
	if err != nil {
		return nil, fmt.Errorf("the body of the request cannot be read again: %w", err)
	}
	return body, nil
}

// connect returns a pooled connection, if reuse is set and one is still open. Otherwise it dials a new connection,
// and runs the handshake if there is one.
func (t *Transport) connect(ctx context.Context, address string, reuse bool) (*conn, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if reuse {
		for c := t.idle.take(address); c != nil; c = t.idle.take(address) {
			if c.quiet() {
				c.reused = true
				return c, nil
			}
			c.close()
		}
	}
	dialed, err := network.Dial(ctx, t.network, &t.dialer, address)
	if err != nil {
		if ctx.Err() != nil {
			err = context.Cause(ctx)
		}
		return nil, err
	}
	c, err := newConn(dialed, address)
	if err != nil || t.handshake == nil {
		return c, err
	}
	if t.dialer.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, handshakeFactor*t.dialer.Timeout)
		defer cancel()
	}
	if c.stream, err = t.secure(ctx, dialed); err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

// handshakeFactor is how much longer than DialTimeout a handshake may take: the kernel
// answers a dial, and a process that may be busy answers a handshake.
const handshakeFactor = 3

// conn is a connection. One exchange at a time uses it.
type conn struct {
	tcp       net.Conn // a socket, or a network.Conn
	stream    net.Conn // what is read and written: tcp, or TLS on it
	address   string
	reused    bool      // it was taken from the pool
	since     time.Time // when it was put into the pool; guarded by pool.mu
	interrupt func()    // ends a blocked read or write

	low int // the socket's SO_RCVLOWAT, see wakeAt; 0 for the kernel's default

	raw         syscall.RawConn       // nil for a network.Conn
	peek        func(fd uintptr) bool // for raw.Read: looks at the socket without blocking, and sets peekedEmpty
	peekedEmpty bool                  // the last peek found neither bytes nor the end of the stream
}

func newConn(tcp net.Conn, address string) (*conn, error) {
	c := &conn{tcp: tcp, stream: tcp, address: address}
	// The closures interrupt and peek are made once for each connection, so that a request does not allocate them.
	c.interrupt = func() { _ = tcp.SetDeadline(past) } // fails only when it is closed
	socket, ok := tcp.(syscall.Conn)
	if !ok {
		return c, nil
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		_ = tcp.Close() // nothing was sent
		return nil, fmt.Errorf("the connection to %s: %w", address, err)
	}
	c.raw = raw
	c.peek = func(fd uintptr) bool {
		var one [1]byte
		_, _, err := syscall.Recvfrom(int(fd), one[:], syscall.MSG_PEEK|syscall.MSG_DONTWAIT)
		c.peekedEmpty = errors.Is(err, syscall.EAGAIN)
		return true // do not wait
	}
	return c, nil
}

// past is an expired deadline. Setting it interrupts a blocked read or write.
var past = time.Unix(1, 0)

// quiet tells whether an idle connection can be reused: it is still open, and has no unread bytes.
func (c *conn) quiet() bool {
	if c.raw == nil {
		other, ok := c.tcp.(network.Conn)
		return ok && other.Quiet()
	}
	c.peekedEmpty = false
	err := c.raw.Read(c.peek)
	return err == nil && c.peekedEmpty
}

// wakeAt sets the socket's low-water mark (SO_RCVLOWAT), so that the kernel wakes a blocked reader only when want
// bytes have arrived or the connection ends. Otherwise a long read wakes for each packet, and the reader and the
// server slow each other down. The kernel enlarges its buffer to fit the mark.
//
// The default mark is used for a want below minLow, with TLS, and on other systems than Linux. wakeAt returns false
// if setting the mark has failed, so that its value is unknown.
func (c *conn) wakeAt(want int) bool {
	want = min(want, maxLow)
	supported := runtime.GOOS == "linux" && c.plain() && c.raw != nil
	if want < minLow || !supported {
		want = 0
	}
	if want == c.low {
		return true
	}
	var setErr error
	controlErr := c.raw.Control(func(fd uintptr) {
		setErr = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVLOWAT, max(1, want))
	})
	if controlErr != nil || setErr != nil {
		return false // the socket is closed, or the kernel lacks the option; reads are correct without the mark
	}
	c.low = want
	return true
}

// plain tells whether the connection is without TLS.
func (c *conn) plain() bool { return c.stream == c.tcp }

// discardUnsent makes close reset the connection. After a plain close the kernel would go on retransmitting a request
// that its caller has given up, and a deletion could arrive after the caller's next write.
func (c *conn) discardUnsent() {
	if socket, ok := c.tcp.(*net.TCPConn); ok {
		_ = socket.SetLinger(0) // fails only when it is closed
	}
}

func (c *conn) close() { _ = c.tcp.Close() } // what mattered has been sent, or has failed already

// check refuses what this package does not do, and returns where to connect.
func (t *Transport) check(request *http.Request) (address string, err error) {
	hasBody := request.Body != nil && request.Body != http.NoBody
	switch {
	case !t.canReach(request.URL):
		return "", fmt.Errorf("the request needs a URL like http://host:port/")
	case request.Method == http.MethodConnect, request.Method != "" && !isToken(request.Method): // "" means GET
		return "", fmt.Errorf("the method %.20q cannot be sent", request.Method)
	case request.ContentLength < 0, hasBody && request.ContentLength == 0:
		return "", fmt.Errorf("the request needs the length of its body")
	case !hasBody && request.ContentLength > 0:
		return "", fmt.Errorf("the request has no body of %d bytes", request.ContentLength)
	case len(request.TransferEncoding) > 0 || len(request.Trailer) > 0:
		return "", fmt.Errorf("transfer encodings and trailers of requests cannot be sent")
	}
	return addressOf(request.URL), checkHead(request)
}

// canReach tells whether u names a host, and a scheme that t speaks.
func (t *Transport) canReach(u *url.URL) bool {
	if u == nil || u.Host == "" {
		return false
	}
	return u.Scheme == "http" || t.handshake != nil
}

// addressOf returns host:port, with port 80 if the URL has none. A colon inside the brackets of IPv6 is no port.
func addressOf(u *url.URL) string {
	hasPortColon := strings.LastIndexByte(u.Host, ':') > strings.LastIndexByte(u.Host, ']')
	if hasPortColon && !strings.HasSuffix(u.Host, ":") {
		return u.Host
	}
	return net.JoinHostPort(u.Hostname(), "80")
}
