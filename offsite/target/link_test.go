package target_test

import (
	"context"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/network"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/port"
)

const (
	cutInterval = 7 // reads from the server
	maxCuts     = 8
)

// lossyLink is a TCP proxy that hangs up instead of passing on some responses, or parts of them.
// The server has then done the work, and the client cannot know.
type lossyLink struct {
	reads, cuts atomic.Int64
}

// clusterBehindLossyLink returns a client of a new cluster, whose NameNode advertises the link.
func clusterBehindLossyLink(t *testing.T) (*lossyLink, *client.Client) {
	listener := port.Listen(t)
	advertised := "https://" + listener.Addr().String()
	far := gateways.New(t, inproc.Config{Change: func(config *namenode.Config) { config.Advertise = advertised }})
	upstream := strings.TrimPrefix(far.URLs()[0], "https://")

	link := new(lossyLink)
	var tasks sync.WaitGroup
	t.Cleanup(func() {
		check(t, listener.Close())
		tasks.Wait()
	})
	tasks.Go(func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			tasks.Go(func() { link.serve(t, near, upstream) })
		}
	})
	return link, inproc.NewClient(t, client.Config{NameNodes: []string{advertised}, Credential: far.Credential()})
}

func (l *lossyLink) serve(t *testing.T, near net.Conn, upstream string) {
	far, err := network.Dial(context.Background(), port.Network(t), new(net.Dialer), upstream)
	if err != nil {
		t.Error(err)
		near.Close()
		return
	}
	hangUp := func() {
		near.Close()
		far.Close()
	}
	defer context.AfterFunc(t.Context(), hangUp)()
	var requests sync.WaitGroup
	defer requests.Wait()
	defer hangUp()
	requests.Go(func() {
		_, _ = io.Copy(far, near) // either side may hang up
		hangUp()
	})
	buffer := make([]byte, 32<<10)
	for {
		n, err := far.Read(buffer)
		if err != nil {
			return
		}
		if l.reads.Add(1)%cutInterval == 0 && l.cuts.Add(1) <= maxCuts {
			return
		}
		if _, err := near.Write(buffer[:n]); err != nil {
			return
		}
	}
}
