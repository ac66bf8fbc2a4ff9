package simulation

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/network"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// dialCounter counts the connections that are made over a network. Each costs a TLS handshake.
type dialCounter struct {
	network.Network
	made atomic.Int64
}

func (c *dialCounter) Dial(ctx context.Context, dialer *net.Dialer, address string) (net.Conn, error) {
	conn, err := c.Network.Dial(ctx, dialer, address)
	if err == nil {
		c.made.Add(1)
	}
	return conn, err
}

func TestRetriesWithoutALeaderCostNoHandshakes(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := New(t, Server{}, Server{Flags: []string{"--voters", "0"}}, Server{})
		b.Kill("s3")
		time.Sleep(3 * time.Second)
		config := b.ClientConfig()
		counter := &dialCounter{Network: config.Network}
		config.Network, config.Timeout = counter, 30*time.Second
		if err := b.NewClient(config).Mkdir(t.Context(), "/dir"); err == nil {
			t.Fatal("there is a quorum")
		}
		if made := counter.made.Load(); made > 2 {
			t.Errorf("one call has made %d connections to a NameNode and a spare", made)
		}
	})
}
