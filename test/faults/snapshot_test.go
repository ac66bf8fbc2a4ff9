//go:build linux

package faults

import (
	"encoding/json"
	"fmt"
	"net/url"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// TestSnapshotsUnderLoad has all NameNodes, which hold -names
// directories, write one snapshot after the other while clients go on. Then
// everybody starts again from what was written.
func TestSnapshotsUnderLoad(t *testing.T) {
	length := faults.Duration(t)
	count := *namesFlag
	b := faults.New(t, faults.Options{NameNodes: 3, DataNodes: 3, NameNodeFlags: []string{"-snapshot-threshold", "1000000"}})
	c := b.Client()
	makeMany(t, c, count)
	l := newLedger(t, b)
	work := newLoad(t, c, l, faults.Random(t), "snapshots", 6, 2*chunkSize)
	before, err := admin.New(c).Leader(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	work.start(t.Context())
	var moments []time.Time
	for end := time.Now().Add(length / 4); time.Now().Before(end); {
		b.WaitUntil("changes go on", func() bool { return l.count() > 50*(1+len(moments)) })
		moments = append(moments, time.Now())
		for _, id := range b.NameNodes() {
			if _, err := admin.New(c).Snapshot(t.Context(), b.URL(id), 0); err != nil {
				t.Fatalf("a snapshot of %s: %v", id, err)
			}
		}
	}
	work.quit()
	after, err := admin.New(c).Leader(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	l.check(t, readLoad(t, c))
	l.checkRejections(t)
	gaps := l.gaps(moments)
	t.Logf("%d times three snapshots of %d directories, %d changes, gap without an acknowledgement: median %s, longest %s; term %d before, %d after",
		len(moments), count, l.count(), quantile(gaps, 0.5), quantile(gaps, 1), before.Term, after.Term)
	b.Kill()
	b.StartAll()
	b.WaitReady()
	for _, id := range b.NameNodes() {
		b.WaitUntil("every NameNode has all directories after a restart", func() bool { return holds(b, id, count) })
	}
	b.SameState(c)
}

// makeMany makes so many directories in /many, by several clients at once.
func makeMany(t *testing.T, c *client.Client, count int) {
	t.Helper()
	var next atomic.Int64
	var clients sync.WaitGroup
	for range 16 {
		clients.Go(func() {
			for i := next.Add(1); i <= int64(count); i = next.Add(1) {
				if err := c.MkdirAll(t.Context(), fmt.Sprintf("/many/%06d", i)); err != nil {
					t.Errorf("mkdir: %v", err)
				}
			}
		})
	}
	clients.Wait()
}

// holds tells whether the NameNode's own copy of /many has count entries.
func holds(b *faults.Bed, id string, count int) bool {
	cursor, found := "", 0
	for {
		response, err := newAsker(b, time.Minute).http.Get(b.URL(id) + "/list?path=/many&limit=10000&consistency=stale&cursor=" + url.QueryEscape(cursor))
		if err != nil {
			return false
		}
		var page protocol.Listing
		err = json.NewDecoder(response.Body).Decode(&page)
		response.Body.Close()
		if err != nil {
			return false
		}
		found += len(page.Entries)
		if cursor = page.Cursor; cursor == "" {
			return found == count
		}
	}
}
