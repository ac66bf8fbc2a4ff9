package waiting

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

func TestOnlyCertainRefusalsAreRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		persistent := Persist(t.Context(), new(OutageMonitor))
		for _, test := range []struct {
			ctx   context.Context
			code  dfs.Code
			tries int
		}{
			{persistent, dfs.Unavailable, 5},
			{persistent, dfs.UnknownOutcome, 1},
			{persistent, dfs.OverQuota, 1},
			{t.Context(), dfs.Unavailable, 1},
		} {
			tries := 0
			err := Retry(test.ctx, time.Millisecond, func() error {
				tries++
				if tries == 5 {
					return nil
				}
				return dfs.Errorf(test.code, "refused")
			})
			if tries != test.tries || (err == nil) != (tries == 5) {
				t.Errorf("%s: %d tries, want %d: %v", test.code, tries, test.tries, err)
			}
		}
	})
}

func TestEachWaiterGetsTheWholeTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m OutageMonitor
		early := time.Now()
		ctx, done := WithTimeout(Persist(t.Context(), &m), time.Minute)
		time.Sleep(40 * time.Second)
		late := time.Now()
		time.Sleep(40 * time.Second)
		if ctx.Err() != nil || !m.TimedOut(early) || m.TimedOut(late) {
			t.Errorf("the operation has %v; timed out: early %t, late %t", ctx.Err(), m.TimedOut(early), m.TimedOut(late))
		}
		done()
		if m.TimedOut(early) {
			t.Error("a waiter times out though nothing is stalled")
		}
	})
}

func TestOnlyTheReasonMakesANotFoundFinal(t *testing.T) {
	gone := dfs.Errorf(dfs.NotFound, "there is no upload that key a may see") // the words do not count
	hidden := dfs.NotVisible("x")
	for name, c := range map[string]struct {
		err       error
		rejection bool
	}{
		"gone":                 {gone, false},
		"gone, wrapped":        {dfs.Errorf(dfs.NotFound, "a: %w", gone), false},
		"hidden":               {hidden, true},
		"hidden, wrapped":      {dfs.Errorf(dfs.NotFound, "a: %w", hidden), true},
		"hidden, one of two":   {dfs.Errorf(dfs.NotFound, "%w: %w", hidden, context.Canceled), true},
		"sent with no reason":  {&dfs.Error{Code: dfs.NotFound, Message: "there is no upload"}, true},
		"of a later version":   {&dfs.Error{Code: dfs.NotFound, Reason: "other"}, true},
		"a file that has gone": {dfs.Errorf(dfs.Conflict, "%w", hidden), false},
	} {
		if IsRejection(c.err) != c.rejection {
			t.Errorf("%s: want %v", name, c.rejection)
		}
	}
}
