package memnet

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/network"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func expect(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("%s: %v, want %v", what, got, want)
	}
}

func read(c net.Conn, within time.Duration) error {
	if err := c.SetReadDeadline(time.Now().Add(within)); err != nil {
		return err
	}
	_, err := c.Read(make([]byte, 1))
	return err
}

func TestConnections(t *testing.T) {
	tests := map[string]func(t *testing.T, n *Net, a, b net.Conn){
		"a limit bounds the rate": func(t *testing.T, n *Net, a, b net.Conn) {
			n.Limit(a.(*conn).out.from, 100_000)
			began := time.Now()
			must(a.Write(make([]byte, 200_000)))
			must(io.ReadFull(b, make([]byte, 200_000)))
			if took := time.Since(began); took != 2*time.Second+baseDelay {
				t.Errorf("it took %s", took)
			}
		},
		"more than a buffer arrives in order, then the end": func(t *testing.T, _ *Net, a, b net.Conn) {
			sent := bytes.Repeat([]byte("0123456"), bufferBytes)
			go func() {
				must(a.Write(sent))
				expect(t, "half-close", a.(*conn).CloseWrite(), nil)
			}()
			if got := must(io.ReadAll(b)); !bytes.Equal(got, sent) {
				t.Errorf("%d bytes differ from the %d sent", len(got), len(sent))
			}
			must(b.Write([]byte("x")))
			expect(t, "the other direction", read(a, time.Second), nil)
		},
		"a writer waits for its reader": func(t *testing.T, _ *Net, a, _ net.Conn) {
			expect(t, "deadline", a.SetDeadline(time.Now().Add(time.Second)), nil)
			n, err := a.Write(make([]byte, 2*bufferBytes))
			if n != bufferBytes || !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("wrote %d, %v", n, err)
			}
		},
		"a close ends a blocked write": func(t *testing.T, _ *Net, a, b net.Conn) {
			time.AfterFunc(time.Second, func() { b.Close() })
			_, err := a.Write(make([]byte, 2*bufferBytes))
			expect(t, "write", err, syscall.EPIPE)
		},
		"a cut holds data and dials": func(t *testing.T, n *Net, a, b net.Conn) {
			n.Cut("b", Any)
			must(a.Write([]byte("x")))
			expect(t, "read", read(b, time.Hour), os.ErrDeadlineExceeded)
			_, err := n.Host("c").Dial(t.Context(), &net.Dialer{Timeout: time.Second}, b.LocalAddr().String())
			expect(t, "dial", err, context.DeadlineExceeded)
			time.AfterFunc(time.Second, n.Heal)
			expect(t, "read after the cut", read(b, time.Hour), nil)
		},
		"a firewall holds only the dials to its host": func(t *testing.T, n *Net, a, b net.Conn) {
			lift := n.Firewall("b")
			must(a.Write([]byte("x")))
			expect(t, "read", read(b, time.Second), nil)
			_, err := n.Host("a").Dial(t.Context(), &net.Dialer{Timeout: time.Second}, b.LocalAddr().String())
			expect(t, "dial", err, context.DeadlineExceeded)
			must(n.Host("b").DialContext(t.Context(), "tcp", must(n.Host("a").Listen(t.Context(), "localhost:0")).Addr().String()))
			if n.Connects("a", "b") || !n.Connects("b", "a") {
				t.Error("Connects disagrees with the dials")
			}
			time.AfterFunc(time.Second, lift)
			must(n.Host("a").DialContext(t.Context(), "tcp", b.LocalAddr().String()))
		},
		"a delay": func(t *testing.T, n *Net, a, b net.Conn) {
			n.Delay("a", "b", time.Second)
			must(b.Write([]byte("x")))
			expect(t, "early read", read(a, time.Second), os.ErrDeadlineExceeded)
			expect(t, "read", read(a, time.Millisecond), nil)
		},
		"a reset loses what was on its way": func(t *testing.T, n *Net, a, b net.Conn) {
			n.Cut("a", "b")
			must(b.Write([]byte("x")))
			n.Reset("b")
			expect(t, "read during the cut", read(a, time.Second), os.ErrDeadlineExceeded)
			n.Restore("a", "b")
			expect(t, "read", read(a, time.Second), syscall.ECONNRESET)
		},
		"peeking consumes nothing": func(t *testing.T, _ *Net, a, b net.Conn) {
			peeker := b.(network.Conn)
			quiet := peeker.Quiet()
			must(a.Write([]byte("x")))
			if first := must(peeker.PeekByte()); first != 'x' || !quiet || peeker.Quiet() {
				t.Errorf("peeked %q; quiet before: %v, after: %v", first, quiet, peeker.Quiet())
			}
			expect(t, "read", read(b, time.Second), nil)
		},
		"ports": func(t *testing.T, n *Net, _, b net.Conn) {
			_, err := n.Host("a").DialContext(t.Context(), "tcp", n.Addr())
			expect(t, "dial", err, syscall.ECONNREFUSED)
			_, err = n.Host("a").Listen(t.Context(), b.LocalAddr().String())
			expect(t, "listen", err, syscall.EADDRINUSE)
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) {
				n := For(t)
				listener := must(n.Host("b").Listen(t.Context(), "localhost:0"))
				a := must(n.Host("a").DialContext(t.Context(), "tcp", listener.Addr().String()))
				test(t, n, a, must(listener.Accept()))
			})
		})
	}
}
