//go:build linux

package faults

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
	"github.com/dfs-go/dfs-go/test/testbed/model"
)

// TestNothingIsHalfDone: all machines lose their power, or all processes are killed, while
// clients are in the middle of every kind of change. Each change is then done wholly or not at
// all, all that was acknowledged is there, and fsck counts the same references.
func TestNothingIsHalfDone(t *testing.T) {
	faults.Duration(t)
	p := newPowerCut(t, faults.Random(t))
	twins := make([]*model.Twin, 24)
	for i := range twins {
		twins[i] = &model.Twin{Client: p.c, Remote: fmt.Sprint("/", i), Local: t.TempDir(), Random: rand.New(rand.NewPCG(p.random.Uint64(), 0))}
		if err := twins[i].Prepare(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	for round := range min(roundsPerBed, faults.Rounds(2)) {
		ctx, die := context.WithCancel(t.Context())
		var steps atomic.Int64
		var clients sync.WaitGroup
		for _, w := range twins {
			clients.Go(func() {
				err := w.Step(ctx)
				for ; err == nil; err = w.Step(ctx) {
					steps.Add(1)
				}
				if !errors.Is(err, model.ErrUnanswered) {
					t.Error(err)
				}
			})
		}
		p.b.WaitUntil("enough was done", func() bool { return steps.Load() > 1000 || t.Failed() })
		if round%2 == 0 {
			p.b.PowerCut()
		} else {
			p.b.Kill(append(p.b.NameNodes(), p.b.DataNodes()...)...)
		}
		die()
		p.b.StartAll()
		clients.Wait()
		p.b.WaitReady()
		for _, w := range twins {
			if err := w.Compare(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		waitHealthy(t, p.b, p.c)
	}
}
