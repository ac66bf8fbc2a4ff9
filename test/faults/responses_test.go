//go:build linux

package faults

import (
	"context"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

const (
	// silence is longer than a client waits for one answer (3 s), so that it
	// tries again.
	silence       = 4 * time.Second
	silenceRounds = 2
)

// TestLostAnswers loses the leader's answers on their way, but not the requests:
// what was done gets asked for again, and is to be answered as the first time,
// not with "it exists already" or "there is no such thing".
func TestLostAnswers(t *testing.T) {
	faults.Duration(t)
	t.Parallel()
	b := faults.New(t, faults.Options{NameNodes: 3, Network: faults.Namespaces})
	c := b.Client()
	l := newLedger(t, b)
	work := newLoad(t, c, l, faults.Random(t), "answers", 8, 0)
	work.step = (*worker).changeNames
	work.start(t.Context())
	for range faults.Rounds(silenceRounds) {
		leader := b.LeaderAmong(b.NameNodes()...)
		l.waitForMore(100, "there is a load")
		b.CutOneWay(leader, faults.Client)
		time.Sleep(silence)
		b.HealOneWay(leader, faults.Client)
		l.waitForMore(100, "the load goes on")
	}
	work.quit()
	l.checkAll(t, c)
	sameEverywhere(t, b)
	t.Logf("%d changes acknowledged", l.count())
}

// changeNames makes a directory, renames it and removes it. Each would fail if it
// were done twice.
func (w *worker) changeNames(ctx context.Context) {
	from, to := w.fresh("a"), w.fresh("b")
	result := w.l.try(change{from: directory}, nil)
	err := w.c.Mkdir(ctx, from)
	result(ctx, err)
	if err != nil {
		return
	}
	result = w.l.try(change{from: nothing, to: directory}, &move{from, to})
	err = w.c.Rename(ctx, from, to)
	result(ctx, err)
	if err != nil || w.random.IntN(2) == 0 {
		return
	}
	result = w.l.try(change{to: nothing}, nil)
	result(ctx, w.c.Remove(ctx, to))
}
