//go:build linux

package bench

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/peers"
)

const (
	slowRate = 32 * kib // bytes a second of each slow client
	slowSize = 64 * mib // so that none ends
)

// slowStores are one server of 8 GiB, which takes half of that as its memory, and one MinIO.
var slowStores = []system{
	ours(func(t *turn) {
		c := t.servers(1, "DFS_NAMENODE_MEMORY=4GiB")
		besideSlowClients(t, c.s3("s1"), c.pids())
	}),
	peer("MinIO", func(t *turn) {
		store := peers.MinIOOn(t, t.TempDir())
		besideSlowClients(t, store.S3, store.PIDs())
	}),
}

// besideSlowClients times a small GET beside many slow transfers, of which every fifth is an upload.
// All come from one address, as they do through a proxy.
func besideSlowClients(t *turn, c *gateways.S3, pids []int) {
	count := t.size("TRANSFERS", 1000, 200)
	t.must(c.Do(t.Context(), "PUT", "/box/video", noise(slowSize)).OK())
	t.must(c.Do(t.Context(), "PUT", "/box/photo", noise(100*kib)).OK())
	latency := func() float64 {
		var times []float64
		for began := time.Now(); time.Since(began) < t.duration(); time.Sleep(10 * time.Millisecond) {
			sent := time.Now()
			t.must(c.Do(t.Context(), "GET", "/box/photo", nil).OK())
			times = append(times, time.Since(sent).Seconds()*1000)
		}
		return median(times)
	}
	idle := latency()

	ctx, end := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer end()
	var running atomic.Int64
	for i := range count {
		transfer := downloadSlowly
		if i%5 == 0 {
			transfer = uploadSlowly
		}
		clients.Go(func() {
			if err := transfer(ctx, c, i, &running); ctx.Err() == nil {
				t.Logf("transfer %d has ended: %v", i, err)
			}
		})
		time.Sleep(10 * time.Millisecond)
	}
	time.Sleep(10 * time.Second) // until the buffers on the way are full
	busy := latency()
	t.record("slow transfers that are served", float64(running.Load()), atLeast(float64(count)))
	t.record("GET of 100 KiB when idle, ms", idle, lessIsBetter)
	t.record("GET of 100 KiB beside them, ms", busy, lessIsBetter)
	t.record("the same, over that when idle", busy/idle, atMost(3))
	t.record("peak memory, MiB", t.memoryMiB("VmHWM", pids...), lessIsBetter)
}

// beginSlowly sends the head of a request on a connection with small buffers, which ends with ctx.
func beginSlowly(ctx context.Context, c *gateways.S3, method, target, header string) (net.Conn, error) {
	link, err := c.Presign(ctx, method, target, time.Now())
	if err != nil {
		return nil, err
	}
	host := strings.TrimPrefix(c.URL, "http://")
	conn, err := net.Dial("tcp", host)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() }) // the measurement is over
	tcp := conn.(*net.TCPConn)
	if err := errors.Join(tcp.SetReadBuffer(64*kib), tcp.SetWriteBuffer(64*kib)); err != nil {
		return nil, err
	}
	_, err = fmt.Fprintf(conn, "%s %s HTTP/1.1\r\nHost: %s\r\n%s\r\n", method, link, host, header)
	return conn, err
}

// trickle moves slowRate bytes each second, and counts as running meanwhile.
func trickle(ctx context.Context, to io.Writer, from io.Reader, running *atomic.Int64) error {
	running.Add(1)
	defer running.Add(-1)
	buffer := make([]byte, slowRate)
	for {
		if _, err := io.ReadFull(from, buffer); err != nil {
			return err
		}
		if _, err := to.Write(buffer); err != nil {
			return err
		}
		if err := dfs.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
}

func downloadSlowly(ctx context.Context, c *gateways.S3, _ int, running *atomic.Int64) error {
	conn, err := beginSlowly(ctx, c, "GET", "/box/video", "")
	if err != nil {
		return err
	}
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		return errors.New(response.Status)
	}
	return trickle(ctx, io.Discard, response.Body, running)
}

// uploadSlowly counts as running once the store has asked for the body.
func uploadSlowly(ctx context.Context, c *gateways.S3, i int, running *atomic.Int64) error {
	conn, err := beginSlowly(ctx, c, "PUT", fmt.Sprint("/box/upload", i), fmt.Sprintf("Content-Length: %d\r\nExpect: 100-continue\r\n", slowSize))
	if err != nil {
		return err
	}
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusContinue {
		return errors.New(response.Status)
	}
	return trickle(ctx, conn, rand.NewChaCha8([32]byte{byte(i), byte(i >> 8)}), running)
}
