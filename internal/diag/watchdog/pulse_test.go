package watchdog

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

const limit = 15 * time.Second

func TestLook(t *testing.T) {
	var mark uint64
	var underWay bool
	w := NewWatch(
		Work{Name: "other work", Limit: limit, Look: func() (uint64, bool) { return 0, false }},
		Work{Name: "the work", Limit: limit, Look: func() (uint64, bool) { return mark, underWay }},
	)
	look := func(ran time.Duration, still bool) {
		t.Helper()
		err := w.look(ran)
		if (err != nil) != still {
			t.Errorf("standstill: %v, want %t", err, still)
		}
		if err != nil && !strings.HasPrefix(err.Error(), "the work has made no progress for 1") {
			t.Errorf("it says %q", err)
		}
	}
	look(time.Hour, false) // nothing is under way
	underWay = true
	mark++
	look(time.Hour, false) // it has moved since
	for range 14 {
		look(time.Second, false)
	}
	look(time.Second, true)
	look(time.Second, true)
	mark++
	look(time.Second, false)
	look(14*time.Second, false)
	underWay = false
	look(time.Second, false)
	underWay = true
	look(14*time.Second, false)
}

// TestRun finds what stands still, and says when it goes on again.
func TestRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var steps Steps
		w := NewWatch(Work{Name: "it", Limit: limit, Look: steps.Look})
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var said []bool
		go w.Run(ctx, func(err error) { said = append(said, err != nil) })
		steps.Begin()
		time.Sleep(limit - time.Second)
		synctest.Wait()
		if w.Standstill() != nil {
			t.Error("it is taken for standing still too early")
		}
		time.Sleep(2 * time.Second)
		synctest.Wait()
		if w.Standstill() == nil || len(said) != 1 || !said[0] {
			t.Errorf("it stands still: %v, said: %v", w.Standstill(), said)
		}
		steps.Moved()
		time.Sleep(time.Second)
		synctest.Wait()
		if w.Standstill() != nil || len(said) != 2 || said[1] {
			t.Errorf("it goes on: %v, said: %v", w.Standstill(), said)
		}
	})
}

// TestPausedProcess: a look that comes an hour late counts as one that came in
// time, or nearly so.
func TestPausedProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var steps Steps
		w := NewWatch(Work{Name: "it", Limit: limit, Look: steps.Look})
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		paused := make(chan struct{})
		first := true
		w.works[0].Look = func() (uint64, bool) {
			if first { // the Watch itself stands still, as everything does
				first = false
				<-paused
			}
			return steps.Look()
		}
		steps.Begin()
		go w.Run(ctx, func(err error) { t.Errorf("after a pause: %v", err) })
		time.Sleep(time.Hour)
		close(paused)
		time.Sleep(2 * time.Second)
		synctest.Wait()
		steps.End()
	})
}

func TestRepeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var steps Steps
		ctx, cancel := context.WithCancel(t.Context())
		response := make(chan struct{})
		asked := 0
		ended := make(chan struct{})
		go func() {
			steps.Repeat(ctx, time.Second, func() { asked++; <-response })
			close(ended)
		}()
		synctest.Wait()
		if _, underWay := steps.Look(); !underWay || asked != 1 {
			t.Errorf("asked %d times, under way: %t", asked, underWay)
		}
		response <- struct{}{}
		synctest.Wait()
		if _, underWay := steps.Look(); underWay {
			t.Error("what was answered is under way")
		}
		time.Sleep(time.Second)
		response <- struct{}{}
		cancel()
		<-ended
		if asked != 2 {
			t.Errorf("asked %d times", asked)
		}
	})
}
