package maintenance

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// slowSource takes a tenth of a second for each request, and counts them. It has no chunk.
type slowSource struct{ asked atomic.Int64 }

func (s *slowSource) RoundTrip(*http.Request) (*http.Response, error) {
	s.asked.Add(1)
	time.Sleep(100 * time.Millisecond)
	return response(http.StatusNotFound, nil), nil
}

func openDisks(t *testing.T, kinds ...disk.Kind) *chunkstore.Store {
	config := chunkstore.Config{Kinds: make(map[string]disk.Kind)}
	for _, kind := range kinds {
		dir := t.TempDir()
		config.Dirs, config.Kinds[dir] = append(config.Dirs, dir), kind
	}
	return openStore(t, config)
}

// In twelve rounds of a tenth of a second, two workers make 24 copies.
func TestPaceOfRepair(t *testing.T) {
	const hdd = disk.HDD
	one, four := []disk.Kind{hdd}, []disk.Kind{hdd, hdd, hdd, hdd}
	for name, test := range map[string]struct {
		disks        []disk.Kind
		share        int
		busy, urgent bool
		size         int64
		copies       int64
	}{
		"one disk":                      {one, 50, false, false, 4 << 20, 24},
		"four disks":                    {four, 50, false, false, 4 << 20, 96},
		"beside clients":                {one, 50, true, false, 4 << 20, 12},
		"four disks beside clients":     {four, 50, true, false, 4 << 20, 48},
		"a smaller share":               {one, 25, true, false, 4 << 20, 6},
		"all of the time":               {one, 100, true, false, 4 << 20, 24},
		"without redundancy":            {one, 5, true, true, 4 << 20, 24},
		"four disks without redundancy": {four, 5, true, true, 4 << 20, 96},
		"small chunks get a sixth":      {one, 100, true, false, 256 << 10, 4 * 16},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				source := new(slowSource)
				config := Config{Self: "dn1", Copies: 2, RepairShare: test.share, Timeout: time.Minute, Allowed: func(int64) time.Duration { return time.Minute }}
				u := New(config, openDisks(t, test.disks...), peersOver(source), hclog.NewNullLogger())
				if test.busy {
					u.ServedClient(time.Hour)
				}
				var list []protocol.Command
				for id := range dfs.ChunkID(200) {
					sources := []protocol.Target{{ID: "dn2", URL: "http://dn2:9000"}}
					list = append(list, protocol.Command{Kind: protocol.CommandCopy, Chunk: id + 1, Size: test.size, Sources: sources, Urgent: test.urgent})
				}
				u.Take(chunkstore.Era{}, list)
				ctx, cancel := context.WithTimeout(t.Context(), 1150*time.Millisecond)
				defer cancel()
				u.commands.run(ctx)
				if got := source.asked.Load(); got != test.copies {
					t.Errorf("%d copies were begun, want %d", got, test.copies)
				}
			})
		})
	}
}

// A chunk takes a tenth of a second to open, so 11 fit into the time.
func TestPaceOfARequestedScrub(t *testing.T) {
	for name, test := range map[string]struct {
		share int
		busy  bool
		read  int64
	}{
		"idle":            {50, false, 11},
		"beside clients":  {50, true, 6},
		"all of the time": {100, true, 11},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var slow atomic.Bool
				st := openAt(t, t.TempDir(), func(op disk.Op, path string) error {
					if slow.Load() && op == disk.OpOpen && strings.Contains(path, "/chunks/") {
						time.Sleep(100 * time.Millisecond)
					}
					return nil
				})
				for id := range dfs.ChunkID(20) {
					store(t, st, id+1)
				}
				slow.Store(true)
				u := New(Config{Self: "dn1", Copies: 1, RepairShare: test.share}, st, nil, hclog.NewNullLogger())
				if test.busy {
					u.ServedClient(time.Hour)
				}
				request := protocol.ScrubRequest{Name: dfs.NewRequestID(), All: true}
				if _, err := u.Scrubs().Begin(request); err != nil {
					t.Fatal(err)
				}
				ctx, cancel := context.WithCancel(t.Context())
				var running sync.WaitGroup
				running.Go(func() { u.scrubs.run(ctx, u.paceOfRepair(ctx)) })
				time.Sleep(1150 * time.Millisecond)
				state, err := u.Scrubs().State(request.Name)
				cancel()
				running.Wait()
				if err != nil || state.Good != test.read {
					t.Errorf("%d chunks were read, want %d: %v", state.Good, test.read, err)
				}
			})
		})
	}
}

func TestScrubIntervalGoesByKind(t *testing.T) {
	st := openDisks(t, disk.SSD, disk.HDD)
	for interval, want := range map[time.Duration]string{0: "168h0m0s 720h0m0s", time.Hour: "1h0m0s 1h0m0s"} {
		disks := newScrubber(Config{ScrubInterval: interval}, st, newMetrics(), hclog.NewNullLogger()).current()
		if got := fmt.Sprint(disks[0].interval(), disks[1].interval()); got != want {
			t.Errorf("with %s: %s, want %s", interval, got, want)
		}
	}
}
