//go:build linux

package attack

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	rampTime    = 2 * time.Second // in which a crowd arrives
	leastPause  = time.Second     // before a hostile connection that was ended comes again
	mostPause   = 3 * time.Second // likewise
	unreadFor   = 3 * time.Second // that a response is left unread before the connection comes anew
	dripEvery   = time.Second     // a byte of a slow body or header
	smallBuffer = 4 << 10         // bytes that the kernel takes of a response that nobody reads
	dialTimeout = 5 * time.Second
)

// hostility is what attackers do, and what became of it.
type hostility struct {
	group   sync.WaitGroup
	opened  atomic.Int64
	open    atomic.Int64
	most    atomic.Int64 // open at a time
	refused atomic.Int64 // connections

	mu        sync.Mutex
	responses map[string]int // by status
	report    string         // of the process that made the attack, if it was another
}

func newHostility() *hostility { return &hostility{responses: make(map[string]int)} }

// crowd lets n attackers do something again and again until ctx ends. They have
// no mercy, but leave the machine to others between two attempts.
func (h *hostility) crowd(ctx context.Context, n int, once func(ctx context.Context, i int)) {
	for i := range n {
		h.group.Go(func() {
			wait(ctx, rand.N(rampTime))
			for ctx.Err() == nil {
				once(ctx, i)
				wait(ctx, leastPause+rand.N(mostPause-leastPause))
			}
		})
	}
}

// rush is crowd without the pauses.
func (h *hostility) rush(ctx context.Context, n int, once func(ctx context.Context, i int)) {
	for i := range n {
		h.group.Go(func() {
			for ctx.Err() == nil {
				once(ctx, i)
			}
		})
	}
}

func wait(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// connect opens a connection that is closed when ctx ends, at the latest.
func (h *hostility) connect(ctx context.Context, addr string, receive int) (conn net.Conn, hangUp func()) {
	dialer := net.Dialer{Timeout: dialTimeout}
	if receive > 0 {
		dialer.Control = func(_, _ string, c syscall.RawConn) error {
			var err error
			if failed := c.Control(func(fd uintptr) {
				err = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, receive)
			}); failed != nil {
				return failed
			}
			return err
		}
	}
	conn, err := dialer.DialContext(ctx, "tcp", addr)
	if err != nil {
		h.refused.Add(1)
		return nil, nil
	}
	counted := h.counted(conn)
	stop := context.AfterFunc(ctx, func() { _ = counted.Close() })
	return counted, func() {
		stop()
		_ = counted.Close() // it may be closed already
	}
}

// countedConn tells when it is closed.
type countedConn struct {
	net.Conn
	once   sync.Once
	closed func()
}

// Close implements net.Conn.
func (c *countedConn) Close() error {
	c.once.Do(c.closed)
	return c.Conn.Close()
}

// counted counts a connection while it is open.
func (h *hostility) counted(conn net.Conn) net.Conn {
	h.opened.Add(1)
	now := h.open.Add(1)
	for most := h.most.Load(); now > most && !h.most.CompareAndSwap(most, now); most = h.most.Load() {
	}
	return &countedConn{Conn: conn, closed: func() { h.open.Add(-1) }}
}

// sloth is a request that takes its time.
type sloth struct {
	addr   string
	begin  []byte // sent at once
	drip   []byte // then a byte of it now and then, over and over; nil: nothing more
	unread bool   // the response is left where it is
}

// hold sends a slow request and stays until the other side hangs up.
func (h *hostility) hold(ctx context.Context, s sloth) {
	receive := 0
	if s.unread {
		receive = smallBuffer
	}
	conn, hangUp := h.connect(ctx, s.addr, receive)
	if conn == nil {
		return
	}
	defer hangUp()
	if s.unread {
		limited, cancel := context.WithTimeout(ctx, unreadFor)
		defer cancel()
		defer context.AfterFunc(limited, func() { _ = conn.Close() })()
		if _, err := conn.Write(s.begin); err == nil {
			h.dripTo(limited, conn, s.drip)
		}
		return
	}
	// The response may come while the request is still on its way.
	over, gone := context.WithCancel(ctx)
	defer gone()
	h.group.Go(func() {
		defer gone()
		h.listen(ctx, conn)
	})
	if _, err := conn.Write(s.begin); err != nil {
		return
	}
	h.dripTo(over, conn, s.drip)
}

// dripTo sends a byte now and then until ctx ends or nobody takes them.
func (h *hostility) dripTo(ctx context.Context, conn net.Conn, drip []byte) {
	if len(drip) == 0 {
		<-ctx.Done()
		return
	}
	for i := 0; ctx.Err() == nil; i = (i + 1) % len(drip) {
		wait(ctx, dripEvery)
		if _, err := conn.Write(drip[i : i+1]); err != nil {
			return
		}
	}
}

// listen reads all that comes, and counts what the response is.
func (h *hostility) listen(ctx context.Context, conn net.Conn) {
	reader := bufio.NewReader(conn)
	line, err := reader.ReadString('\n')
	switch fields := strings.Fields(line); {
	case err == nil && len(fields) > 1 && strings.HasPrefix(line, "HTTP/"):
		h.count(fields[1])
	case ctx.Err() != nil:
		h.count("held to the end")
	default:
		h.count("hung up on")
	}
	_, _ = io.Copy(io.Discard, reader) // it ends with the connection, one way or the other
}

func (h *hostility) count(response string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.responses[response]++
}

// caller is an HTTP client of attackers who keep their connections, from an
// address of their own, until ctx ends.
func (h *hostility) caller(ctx context.Context, from string) *http.Client {
	dialer := &net.Dialer{Timeout: dialTimeout}
	if from != "" {
		dialer.LocalAddr = &net.TCPAddr{IP: net.ParseIP(from)}
	}
	c := &http.Client{
		Timeout: requestTimeout,
		Transport: &http.Transport{
			DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
				conn, err := dialer.DialContext(ctx, network, addr)
				if err != nil {
					h.refused.Add(1)
					return nil, err
				}
				return h.counted(conn), nil
			},
			MaxIdleConnsPerHost: 4096,
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	context.AfterFunc(ctx, c.CloseIdleConnections)
	return c
}

// ask makes one call, reads the response, and returns its status; 0 when there was
// none.
func (h *hostility) ask(ctx context.Context, c *http.Client, method, url string, body []byte, header ...string) (int, []byte) {
	request, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		h.count("not a request: " + err.Error())
		return 0, nil
	}
	for i := 0; i+1 < len(header); i += 2 {
		request.Header.Set(header[i], header[i+1])
	}
	response, err := c.Do(request)
	if err != nil {
		if ctx.Err() == nil {
			h.count("no answer")
		}
		return 0, nil
	}
	defer response.Body.Close()
	resp, _ := io.ReadAll(io.LimitReader(response.Body, 1<<20)) // what is missing is judged by whoever asks
	h.count(fmt.Sprint(response.StatusCode))
	return response.StatusCode, resp
}

// elsewhere takes the report of another process that made the attack.
func (h *hostility) elsewhere(report string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.report = report
}

// String says what became of it all.
func (h *hostility) String() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.report != "" {
		return h.report
	}
	text := fmt.Sprintf("%d hostile connections, %d at a time, %d refused; answers", h.opened.Load(), h.most.Load(), h.refused.Load())
	for _, response := range slices.Sorted(maps.Keys(h.responses)) {
		text += fmt.Sprintf(" %s: %d", response, h.responses[response])
	}
	return text
}

// head writes the beginning of a request.
func head(method, target string, lines ...string) []byte {
	return []byte(method + " " + target + " HTTP/1.1\r\nHost: x\r\n" + strings.Join(append(lines, ""), "\r\n") + "\r\n")
}
