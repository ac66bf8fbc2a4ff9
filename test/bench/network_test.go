//go:build linux

package bench

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/peers"
)

// linkQueue is how much a shaped link buffers.
const linkQueue = 20 * time.Millisecond

var shapedStores = []system{
	ours(func(t *turn) {
		c := t.start(faults.Options{Servers: make([]faults.Server, 3), Network: faults.Namespaces})
		leader := c.Leader()
		var callers []*gateways.S3
		for _, id := range append(c.Others(leader), leader) {
			callers = append(callers, gateways.NewS3(strings.Replace(c.S3URL(id), "https:", "http:", 1), "alice", c.key))
		}
		t.must(callers[0].Do(t.Context(), "PUT", "/box", nil).OK())
		callers[0].Close()
		useLinks(t, c.Bed, callers)
	}),
	peer("MinIO", func(t *turn) {
		bed := faults.New(t, faults.Options{Network: faults.Namespaces})
		for range 3 {
			bed.NewServer(faults.Server{})
		}
		useLinks(t, bed, peers.DistributedMinIO(t, bed))
	}),
}

// useLinks adds a machine for the client, and makes the links the limit.
func useLinks(t *turn, bed *faults.Bed, callers []*gateways.S3) {
	bits, size := t.size("MBITS", 200, 200)*1e6, t.size("MIB", 32, 8)*mib
	laptop := bed.NewServer(faults.Server{}) // never started
	transport := &http.Transport{DialContext: bed.Dialer(laptop), DisableCompression: true}
	t.Cleanup(transport.CloseIdleConnections)
	for i, caller := range callers {
		caller.Over(&http.Client{Transport: transport})
		t.must(put(caller, noise(smallSize))(t.Context(), -i))
	}
	machines := bed.Servers()
	for _, id := range machines {
		bed.Shape(id, bits, linkQueue)
	}

	// The share is that of one link's rate. It cannot exceed 0.96 over the bytes on the busiest link.
	measure := func(row string, count int, share aim, do func(context.Context, int) error) {
		before := linkBytes(bed, machines)
		rate := t.together(count, count, do)
		var busiest int64
		for i, after := range linkBytes(bed, machines) {
			busiest = max(busiest, after-before[i])
		}
		t.record(row+": share of the link", rate*float64(size)*8/float64(bits), share)
		t.record(row+": bytes on the busiest link per byte", float64(busiest)/float64(count*size), checkAtMost(0))
	}
	data := noise(size)
	measure("PUT through one server", 4, atLeast(0.9), put(callers[0], data))
	measure("GET through one server", 4, aim{}, get(callers[0], size))
	measure("PUT through three", 3, atLeast(0.9), func(ctx context.Context, i int) error { return put(callers[i%3], data)(ctx, 10+i) })
	measure("GET through three", 3, aim{}, func(ctx context.Context, i int) error { return get(callers[(i+1)%3], size)(ctx, 10+i) })

	for _, method := range []string{"PUT", "GET"} {
		var body []byte
		if method == "PUT" {
			body = data[:smallSize]
		}
		rate := t.together(1, 200, func(ctx context.Context, i int) error {
			return callers[0].Do(ctx, method, fmt.Sprint("/box/small", i), body).OK()
		})
		t.record(method+" 4 KiB, one client, ms", 1000/rate, lessIsBetter)
	}
}

// linkBytes has both directions of each link.
func linkBytes(bed *faults.Bed, ids []string) (all []int64) {
	for _, id := range ids {
		sent, received := bed.Traffic(id)
		all = append(all, sent, received)
	}
	return all
}
