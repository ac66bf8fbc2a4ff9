package batch

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// held is a batcher of numbers whose batches stay under way until they are let
// go. The response to n is -n.
type held struct {
	t *testing.T
	*Batcher[int, int]
	crew  Workers
	begun chan []int
	free  chan struct{}
}

func newHeld(t *testing.T, limit, most int) *held {
	h := &held{t: t, begun: make(chan []int, 100), free: make(chan struct{})}
	h.Batcher = &Batcher[int, int]{
		Start: h.crew.Start, Limit: limit,
		Fit: func(waiting []int) int { return min(most, len(waiting)) },
		Carry: func(batch []int) []int {
			h.begun <- slices.Clone(batch)
			<-h.free
			responses := make([]int, len(batch))
			for i := range batch {
				responses[i] = -batch[i]
			}
			return responses
		},
	}
	t.Cleanup(h.crew.Close)
	return h
}

type result struct {
	response int
	begun    bool
	err      error
}

// put asks in the background, and returns when the request is in the queue or
// on its way.
func (h *held) put(ctx context.Context, request int) <-chan result {
	done := make(chan result, 1)
	go func() {
		response, begun, err := h.Ask(ctx, request)
		done <- result{response, begun, err}
	}()
	synctest.Wait()
	return done
}

func (h *held) wantBegun(want ...int) {
	h.t.Helper()
	if got := <-h.begun; !slices.Equal(got, want) {
		h.t.Fatalf("the batch is %v; want %v", got, want)
	}
}

func TestBatcherGathersWhatComesMeanwhile(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		h := newHeld(t, 2, 3)
		ctx := t.Context()
		var results []<-chan result
		put := func(request int) { results = append(results, h.put(ctx, request)) }
		put(1)
		h.wantBegun(1) // at once, alone
		put(2)
		h.wantBegun(2)
		for request := 3; request <= 9; request++ {
			put(request)
		}
		if len(h.begun) != 0 {
			t.Fatal("more batches than allowed are under way")
		}
		h.free <- struct{}{}
		h.wantBegun(3, 4, 5) // a full batch, in their order
		h.free <- struct{}{}
		h.wantBegun(6, 7, 8)
		put(10)
		h.free <- struct{}{}
		h.wantBegun(9, 10)
		h.free <- struct{}{}
		h.free <- struct{}{}
		for i, done := range results {
			if got := <-done; got != (result{response: -(i + 1), begun: true}) {
				t.Errorf("question %d: %+v", i+1, got)
			}
		}
		put(11) // idle again, and as quick as at first
		h.wantBegun(11)
		close(h.free)
	})
}

// TestBatcherGivenUp: whoever gives up learns whether the request was under
// way; the others notice nothing.
func TestBatcherGivenUp(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		h := newHeld(t, 1, 10)
		under, cancelUnder := context.WithCancel(t.Context())
		waiting, cancelWaiting := context.WithCancel(t.Context())
		first := h.put(under, 1)
		h.wantBegun(1)
		second, third, fourth := h.put(t.Context(), 2), h.put(waiting, 3), h.put(t.Context(), 4)
		cancelWaiting()
		if got := <-third; got.begun || !errors.Is(got.err, context.Canceled) {
			t.Fatalf("given up before it was begun: %+v", got)
		}
		cancelUnder()
		if got := <-first; !got.begun || !errors.Is(got.err, context.Canceled) {
			t.Fatalf("given up while under way: %+v", got)
		}
		h.free <- struct{}{}
		h.wantBegun(2, 4)
		close(h.free)
		for want, done := range map[int]<-chan result{-2: second, -4: fourth} {
			if got := <-done; got.response != want || got.err != nil {
				t.Errorf("%+v; want %d", got, want)
			}
		}
		if _, begun, err := h.Ask(waiting, 5); begun || !errors.Is(err, context.Canceled) {
			t.Errorf("asked after the end: %t %v", begun, err)
		}
	})
}

func TestBatcherAfterClose(t *testing.T) {
	h := newHeld(t, 1, 1)
	close(h.free)
	h.crew.Close()
	if _, begun, err := h.Ask(t.Context(), 1); begun || !errors.Is(err, ErrClosed) {
		t.Fatalf("%t %v", begun, err)
	}
}

// TestBatcherUnderRace lets many ask at once, some of whom give up.
func TestBatcherUnderRace(t *testing.T) {
	h := newHeld(t, 3, 7)
	h.begun = make(chan []int, 10_000)
	close(h.free)
	var wg sync.WaitGroup
	for i := range 2000 {
		wg.Go(func() {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			if i%5 == 0 {
				wg.Go(cancel)
			}
			response, _, err := h.Ask(ctx, i)
			if err == nil && response != -i || err != nil && i%5 != 0 {
				t.Errorf("question %d: %d, %v", i, response, err)
			}
		})
	}
	wg.Wait()
	h.crew.Close()
	if h.senders != 0 || len(h.waiting) != 0 || len(h.pendings) != 0 {
		t.Fatalf("left over: %d senders, %d questions, %d askers", h.senders, len(h.waiting), len(h.pendings))
	}
}
