package simulation

import (
	"context"
	"net"
	"os"
	"sync"
	"syscall"

	"github.com/dfs-go/dfs-go/test/testbed/memnet"
)

// plug is the network connection of one simulated process. Goroutines cannot be killed, so a crash is simulated by
// pulling the plug: the process runs on until it has shut down, but can no longer reach anybody.
type plug struct {
	net  *memnet.Net
	host string

	beforeListen func(ctx context.Context, address string) error

	mu        sync.Mutex
	pulled    bool           // guarded by mu
	listeners []net.Listener // guarded by mu
}

var errUnplugged = os.NewSyscallError("socket", syscall.ENETDOWN)

// Dial implements network.Network.
func (p *plug) Dial(ctx context.Context, dialer *net.Dialer, address string) (net.Conn, error) {
	if p.isPulled() {
		return nil, errUnplugged
	}
	conn, err := p.net.Host(p.host).Dial(ctx, dialer, address)
	if err == nil && p.isPulled() {
		_ = conn.Close() // nothing was sent
		return nil, errUnplugged
	}
	return conn, err
}

// Listen implements network.Network.
func (p *plug) Listen(ctx context.Context, address string) (net.Listener, error) {
	if err := p.beforeListen(ctx, address); err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.pulled {
		return nil, errUnplugged
	}
	listener, err := p.net.Host(p.host).Listen(ctx, address)
	if err == nil {
		p.listeners = append(p.listeners, listener)
	}
	return listener, err
}

func (p *plug) isPulled() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.pulled
}

// pull closes the ports and resets the connections, as the kernel does for a process that has died.
func (p *plug) pull() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pulled = true
	for _, listener := range p.listeners {
		_ = listener.Close() // the process may have closed it
	}
	p.net.Reset(p.host)
}
