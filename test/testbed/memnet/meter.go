package memnet

import (
	"context"
	"net"
	"sync/atomic"

	"github.com/dfs-go/dfs-go/internal/network"
)

// Meter is a network in memory that counts the bytes of the connections that it dials, in both directions.
type Meter struct {
	network.Network
	bytes atomic.Int64
}

// Dial implements network.Network.
func (m *Meter) Dial(ctx context.Context, dialer *net.Dialer, address string) (net.Conn, error) {
	conn, err := m.Network.Dial(ctx, dialer, address)
	if err != nil {
		return nil, err
	}
	return meteredConn{conn.(network.Conn), &m.bytes}, nil
}

// During returns how many bytes have moved while do ran.
func (m *Meter) During(do func()) int64 {
	before := m.bytes.Load()
	do()
	return m.bytes.Load() - before
}

type meteredConn struct {
	network.Conn
	bytes *atomic.Int64
}

func (c meteredConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.bytes.Add(int64(n))
	return n, err
}

func (c meteredConn) Write(p []byte) (int, error) {
	c.bytes.Add(int64(len(p))) // first, because the response may overtake the return
	return c.Conn.Write(p)
}
