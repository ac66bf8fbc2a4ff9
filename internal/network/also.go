package network

import (
	"context"
	"errors"
	"net"
	"sync"
)

// ListenAlso is Listen that also opens the same port on the IP addresses ips, whether or not the machine has them
// now. If address has no host, its listener covers all IP addresses, and ips is ignored. An IP address that cannot be
// opened is left out, and its error is passed to warn.
func ListenAlso(ctx context.Context, n Network, address string, ips []string, warn func(error)) (net.Listener, error) {
	first, err := Listen(ctx, n, address)
	if err != nil {
		return nil, err
	}
	host, port, _ := net.SplitHostPort(first.Addr().String()) // the address of a listener is well-formed
	if len(ips) == 0 || net.ParseIP(host).IsUnspecified() {
		return first, nil
	}
	m := &merged{all: []net.Listener{first}, accepted: make(chan accepted), closed: make(chan struct{})}
	for _, ip := range ips {
		other, err := listenFree(ctx, n, net.JoinHostPort(ip, port))
		if err != nil {
			warn(err)
			continue
		}
		m.all = append(m.all, other)
	}
	for _, l := range m.all {
		m.accepting.Go(func() { m.acceptFrom(l) })
	}
	return m, nil
}

// listenFree listens on an address even if no interface of the machine has it yet.
func listenFree(ctx context.Context, n Network, address string) (net.Listener, error) {
	if n != nil {
		return n.Listen(ctx, address)
	}
	return (&net.ListenConfig{Control: freeBind}).Listen(ctx, "tcp", address)
}

// merged accepts the connections of several listeners.
type merged struct {
	all       []net.Listener
	accepted  chan accepted
	closed    chan struct{}
	closing   sync.Once
	accepting sync.WaitGroup
}

type accepted struct {
	conn net.Conn
	err  error
}

func (m *merged) acceptFrom(l net.Listener) {
	for {
		conn, err := l.Accept()
		select {
		case m.accepted <- accepted{conn, err}: // errors too; the loop cannot spin, as the send waits for Accept
		case <-m.closed:
			if err == nil {
				_ = conn.Close() // nobody has used it
			}
			return
		}
	}
}

// Accept implements net.Listener.
func (m *merged) Accept() (net.Conn, error) {
	select {
	case a := <-m.accepted:
		return a.conn, a.err
	case <-m.closed:
		return nil, net.ErrClosed
	}
}

// Addr implements net.Listener. It returns the address of the first listener.
func (m *merged) Addr() net.Addr { return m.all[0].Addr() }

// Close implements net.Listener.
func (m *merged) Close() (err error) {
	m.closing.Do(func() { close(m.closed) })
	for _, l := range m.all {
		err = errors.Join(err, l.Close())
	}
	m.accepting.Wait()
	return err
}
