package datanodes

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

func TestWhoIsAStraggler(t *testing.T) {
	const ms, s, fails = time.Millisecond, time.Second, -1
	for name, c := range map[string]struct {
		delays []time.Duration
		needed int
		known  bool // that dn0 is slow
		local  dfs.NodeID
		took   time.Duration
		slow   []int
	}{
		"one is frozen":              {delays: []time.Duration{9 * s, ms, ms}, needed: 2, took: s, slow: []int{0}},
		"it is known to be":          {delays: []time.Duration{9 * s, ms, ms}, needed: 2, known: true, took: 4 * ms, slow: []int{0}},
		"one lags a little":          {delays: []time.Duration{900 * ms, ms, ms}, needed: 2, took: 900 * ms},
		"all are slow":               {delays: []time.Duration{7 * s, 2 * s, s}, needed: 2, took: 7 * s},
		"most are slow":              {delays: []time.Duration{5 * s, 5 * s, ms}, needed: 1, took: 5 * s},
		"it is needed":               {delays: []time.Duration{9 * s, fails, ms}, needed: 2, took: 9 * s},
		"the chunk can go elsewhere": {delays: []time.Duration{9 * s, ms}, needed: 1, took: s, slow: []int{0}},
		"it is the only one":         {delays: []time.Duration{9 * s}, needed: 1, took: 9 * s},
		"only the local one is fast": {delays: []time.Duration{ms, 9 * s}, needed: 1, local: "dn0", took: 9 * s},
		"a remote one is fast, too":  {delays: []time.Duration{ms, 9 * s, ms}, needed: 2, local: "dn0", took: s, slow: []int{1}},
		"the local one is frozen":    {delays: []time.Duration{9 * s, ms}, needed: 1, local: "dn0", took: s, slow: []int{0}},
		"two of five are frozen":     {delays: []time.Duration{9 * s, ms, 9 * s, ms, ms}, needed: 2, took: s, slow: []int{0, 2}},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := &Caller{Slow: newSlowNodes(10 * s)}
			if c.known {
				d.Slow.mark("dn0")
			}
			targets := make([]protocol.Target, len(c.delays))
			for i := range targets {
				targets[i].ID = dfs.NodeID(fmt.Sprint("dn", i))
			}
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			began := time.Now()
			errs := d.race(race{targets: targets, needed: c.needed, local: c.local, began: began, grace: d.Slow.limit(1), cancel: cancel, put: func(i int) error {
				if c.delays[i] == fails {
					return dfs.Errorf(dfs.NoSpace, "full")
				}
				select {
				case <-time.After(c.delays[i]):
				case <-ctx.Done():
				}
				return ctx.Err()
			}})
			var slow []int
			for i, err := range errs {
				if err == ErrSlow {
					slow = append(slow, i)
				}
			}
			if took := time.Since(began); took != c.took || !slices.Equal(slow, c.slow) || len(d.Slow.Among(targets)) != len(c.slow) {
				t.Errorf("%s: %v after %s", name, errs, took)
			}
		})
	}
}

func TestLimitGrowsWithTheLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSlowNodes(10 * time.Second)
		check := func(size int, want time.Duration) {
			t.Helper()
			if got := s.limit(size); got != want {
				t.Errorf("%d bytes may take %s, want %s", size, got, want)
			}
		}
		s.observe(4<<20, 500*time.Millisecond)
		check(4<<20, 4*time.Second)
		s.mark("dn1")
		check(4<<10, time.Second)
		s.mark("dn2")
		s.mark("dn3")
		check(4<<10, 4*time.Second)
		time.Sleep(slowMemory + 1)
		check(4<<10, time.Second)
	})
}

func TestHedgeWaitsWhileThePipelineMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newProgress("dn1", false, 1<<20)
		go func() {
			for range 20 {
				time.Sleep(400 * time.Millisecond)
				p.record(1)
			}
		}()
		if !p.awaitPause(t.Context(), 500*time.Millisecond) || time.Since(p.Began) != 8500*time.Millisecond {
			t.Errorf("a pause after %s", time.Since(p.Began))
		}
		p.record(1)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		errs := new(Caller).race(race{targets: []protocol.Target{{ID: "dn1"}, {ID: "dn2"}}, cancel: cancel, callOff: p.moved, put: func(int) error {
			<-ctx.Done()
			return ctx.Err()
		}})
		if errs != nil {
			t.Errorf("a hedge that the pipeline has overtaken: %v", errs)
		}
	})
}

func TestLatePipelineIsHedgedOnlyIfItLags(t *testing.T) {
	const size = 4 << 20
	for name, c := range map[string]struct {
		own, other int // bytes that have moved in a second
		otherLocal bool
		lags       bool
	}{
		"the link is full":                   {own: size / 4, other: size / 4},
		"it is a little slower":              {own: size / 4, other: size / 2},
		"it is much slower":                  {own: size / 16, other: size / 2, lags: true},
		"it has not begun":                   {own: 0, other: size / 4, lags: true},
		"it waits for the response":          {own: size, other: size},
		"a trial, as only a local one moves": {own: size / 4, other: size, otherLocal: true, lags: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := &Caller{Slow: newSlowNodes(10 * time.Second)}
			d.Slow.observe(size, 100*time.Millisecond)
			own, other := newProgress("dn1", false, size), newProgress("dn2", c.otherLocal, size)
			defer d.writes.Track(&own.Transfer)()
			defer d.writes.Track(&other.Transfer)()
			time.Sleep(time.Second)
			own.record(c.own)
			other.record(c.other)
			if lags := d.pipelineLags(own, time.Second); lags != c.lags {
				t.Errorf("%s: lags is %t", name, lags)
			}
		})
	}
}
