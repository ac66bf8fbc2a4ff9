package maintenance

import (
	"context"
	"fmt"
	"path/filepath"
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
)

// A simulated disk reads 200 MiB a second, in chunks of 64 MiB.
func TestIntervalPace(t *testing.T) {
	const size, speed, allowed = 64 << 20, 200 << 20, 10 * time.Hour
	read := timeFor(size, speed)
	for name, c := range map[string]struct {
		bytes int64
		busy  bool
		want  time.Duration
	}{
		"a small idle disk ends early":             {10 << 30, false, timeFor(10<<30, idleScrubRate)},
		"a small busy disk takes its time":         {10 << 30, true, allowed},
		"a large idle disk ends in time":           {4 << 40, false, allowed},
		"a large busy disk ends in time":           {1 << 40, true, allowed},
		"a disk that is too large reads flat out":  {8 << 40, false, timeFor(8<<40, speed)},
		"clients keep three quarters of that disk": {2 << 40, true, 4 * timeFor(2<<40, speed)},
	} {
		synctest.Test(t, func(t *testing.T) {
			var requests uint64
			pace, began := &intervalPace{requests: func() uint64 { return requests }}, time.Now()
			for left := c.bytes / size; left > 0; left-- {
				step := scrubStep{size: size, left: left * scrubCost(size), deadline: began.Add(allowed), lastRead: read, first: left == c.bytes/size}
				time.Sleep(max(0, time.Until(pace.next(step))) + read)
				if c.busy {
					requests++
				}
			}
			if took := time.Since(began); (took - c.want).Abs() > c.want/100 {
				t.Errorf("%s: the pass took %s, want %s", name, took, c.want)
			}
		})
	}
}

// twoDisks is a store whose second disk takes delay to open a chunk.
type twoDisks struct {
	*chunkstore.Store
	dirs  []string
	delay atomic.Int64
	held  [2]int64
}

func newTwoDisks(t *testing.T) *twoDisks {
	d := &twoDisks{dirs: []string{t.TempDir(), t.TempDir()}}
	d.open(t)
	for id := dfs.ChunkID(1); min(d.held[0], d.held[1]) < 5; id++ {
		store(t, d.Store, id)
		d.held = [2]int64{d.Volumes()[0].Chunks, d.Volumes()[1].Chunks}
	}
	return d
}

func (d *twoDisks) open(t *testing.T) {
	d.Store = openStore(t, chunkstore.Config{Dirs: d.dirs, Unpacked: true, Hook: func(op disk.Op, path string) error {
		if op == disk.OpOpen && strings.HasPrefix(path, d.dirs[1]+string(filepath.Separator)) {
			time.Sleep(time.Duration(d.delay.Load()))
		}
		return nil
	}})
}

func (d *twoDisks) scrub(t *testing.T, config Config) (s *scrubber, stop func()) {
	s = newScrubber(config, d.Store, newMetrics(), hclog.NewNullLogger())
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { s.run(ctx) })
	stop = func() { cancel(); running.Wait() }
	t.Cleanup(stop)
	return s, stop
}

func TestDisksAreScrubbedIndependently(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newTwoDisks(t)
		d.delay.Store(int64(8 * time.Second))
		s, stop := d.scrub(t, Config{ScrubInterval: time.Hour})
		time.Sleep(20 * time.Second)
		stop()
		if got := s.progress(); got.Done || got.Chunks != d.held[0]+3 || s.overdue() != 0 {
			t.Errorf("%+v of %v", got, d.held)
		}
		checkMetric(t, s.metrics, "dfs_datanode_scrub_passes_total 0")

		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
		d.delay.Store(0)
		d.open(t)
		s, _ = d.scrub(t, Config{ScrubInterval: time.Hour})
		time.Sleep(time.Minute)
		if got := s.progress(); !got.Done || got.Chunks != d.held[0]+d.held[1] {
			t.Errorf("after a restart: %+v of %v", got, d.held)
		}
		checkMetric(t, s.metrics, fmt.Sprint("dfs_datanode_scrubbed_chunks_total ", d.held[1]-3))
		time.Sleep(time.Hour)
		checkMetric(t, s.metrics, "dfs_datanode_scrub_passes_total 1")
	})
}

func TestScrubOfAHungDiskBecomesOverdue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newTwoDisks(t)
		d.delay.Store(int64(2 * time.Minute))
		s, _ := d.scrub(t, Config{ScrubInterval: time.Minute})
		time.Sleep(90 * time.Second)
		if got := s.overdue(); got != 30*time.Second {
			t.Errorf("overdue by %s", got)
		}
		d.delay.Store(0)
		time.Sleep(45 * time.Second)
		if got := s.disks[1].shown.Load(); s.overdue() != 0 || got.Chunks != d.held[1] {
			t.Errorf("%+v, overdue by %s", got, s.overdue())
		}
	})
}

func TestFixedRateIsOfTheWholeNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newTwoDisks(t)
		s, _ := d.scrub(t, Config{ScrubRate: 1, ScrubInterval: time.Hour})
		time.Sleep(18 * time.Second)
		if got := s.progress(); got.Chunks != 5 { // of 4 bytes each
			t.Errorf("%+v", got)
		}
	})
}

func TestScrubYieldsToClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := openAt(t, t.TempDir(), func(op disk.Op, _ string) error {
			if op == disk.OpRead {
				time.Sleep(time.Second)
			}
			return nil
		})
		store(t, st, 1, 2, 3, 4)
		s, _ := (&twoDisks{Store: st}).scrub(t, Config{ScrubInterval: time.Hour})
		began := time.Now()
		for id := dfs.ChunkID(5); !s.progress().Done; id++ {
			c, err := st.OpenChunk(1)
			if err != nil {
				t.Fatal(err)
			}
			if err := c.Close(); err != nil {
				t.Fatal(err)
			}
			if id < 10 {
				store(t, st, id)
			}
		}
		if took, got := time.Since(began), s.progress(); took < 50*time.Minute || took > time.Hour || got.Chunks != 4 {
			t.Errorf("%+v after %s", got, took)
		}
	})
}
