//go:build linux

package faults

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// highestTerm waits for a leader, and returns the highest term of any NameNode.
func highestTerm(t *testing.T, b *faults.Bed) (highest uint64) {
	t.Helper()
	b.LeaderAmong(b.NameNodes()...)
	status, err := admin.New(b.Client()).Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range status.NameNodes {
		highest = max(highest, n.Term)
	}
	return highest
}

// TestLeaderStaysThroughPauses stops all NameNodes for longer than any of their timeouts.
// A real hiccup of the machine may cost a round.
func TestLeaderStaysThroughPauses(t *testing.T) {
	faults.Duration(t)
	t.Parallel()
	b := faults.New(t, faults.Options{NameNodes: 3})
	term, kept := highestTerm(t, b), 0
	b.WaitUntil("the leader outlasts three pauses in a row", func() bool {
		b.Pause()
		time.Sleep(time.Second)
		b.Continue()
		time.Sleep(200 * time.Millisecond) // for the timers that are overdue
		kept++
		if now := highestTerm(t, b); now != term {
			t.Logf("term %d became %d", term, now)
			term, kept = now, 0
		}
		return kept == 3
	})
}

// TestLeaderStaysThroughFloods measures: two writers flood each of three servers, which have
// -cpu-percent percent of a processor each, -floods times for -faults.
func TestLeaderStaysThroughFloods(t *testing.T) {
	length := faults.Duration(t)
	if *floodsFlag == 0 {
		t.Skip("-floods asks for floods")
	}
	b := faults.New(t, faults.Options{Servers: make([]faults.Server, 3)})
	shellOf(t, b, "s1").awaitStatus("three servers vote", func(s *health.Status) bool { return len(liveVoters(s)) == 3 })
	key, data := b.Key("alice", "write:/"), randomData(faults.Random(t), 32<<20)
	for _, id := range b.Servers() {
		b.CPUQuota(id, *cpuFlag)
	}
	floods, lost := *floodsFlag, 0
	for i := range floods {
		term := highestTerm(t, b)
		stored, failed := flood(t, b, key, data, length)
		terms := highestTerm(t, b) - term
		t.Logf("flood %d: %d new terms, %d uploads stored, %d failed", i+1, terms, stored, failed)
		if terms > 0 {
			lost++
		}
		if stored == 0 {
			t.Error("the flood is void")
		}
	}
	if lost > 0 {
		t.Errorf("the leader was lost in %d of %d floods", lost, floods)
	}
}

// flood begins uploads by WebDAV for so long, and waits for their end.
func flood(t *testing.T, b *faults.Bed, key string, data []byte, length time.Duration) (stored, failed int64) {
	gateway, end := b.GatewayClient(), time.Now().Add(length)
	put := func(url string) bool {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		request, err := http.NewRequestWithContext(ctx, http.MethodPut, url, bytes.NewReader(data))
		if err != nil {
			return false
		}
		request.SetBasicAuth("alice", key)
		response, err := gateway.Do(request)
		return err == nil && response.Body.Close() == nil && response.StatusCode/100 == 2
	}
	var good, bad atomic.Int64
	var writers sync.WaitGroup
	for i, id := range append(b.Servers(), b.Servers()...) {
		url := fmt.Sprintf("%s/flood-%d", b.WebDAVURL(id), i)
		writers.Go(func() {
			for time.Now().Before(end) {
				if put(url) {
					good.Add(1)
				} else {
					bad.Add(1)
				}
			}
		})
	}
	writers.Wait()
	return good.Load(), bad.Load()
}
