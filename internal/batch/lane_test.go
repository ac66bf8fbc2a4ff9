package batch_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/internal/batch"
	"github.com/dfs-go/dfs-go/internal/protocol/frame"
)

// echo answers each request with itself after a millisecond. A batch that begins with -1 hangs,
// and one that begins with -2 is refused.
func echo(t *testing.T) (*batch.Lane[int, int], *batch.Crew, *atomic.Int32) {
	crew, sent := batch.NewCrew(), new(atomic.Int32)
	t.Cleanup(crew.Close)
	return batch.NewLane(crew, func(ctx context.Context, requests []int) (results []frame.Result[int]) {
		sent.Add(1)
		switch requests[0] {
		case -1:
			<-ctx.Done()
			return frame.Failed[int](len(requests), ctx.Err())
		case -2:
			return nil
		}
		time.Sleep(time.Millisecond)
		for _, q := range requests[:min(len(requests), frame.MaxItems)] {
			results = append(results, frame.Result[int]{Response: q})
		}
		return results
	}), crew, sent
}

func TestLaneGathersPastABatchThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lane, crew, sent := echo(t)
		hanging := lane.Submit(t.Context(), -1)
		synctest.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		queued := lane.Submit(ctx, -1)
		cancel()
		if _, err := queued(); !errors.Is(err, frame.ErrAlone) {
			t.Errorf("a question that never left: %v", err)
		}
		var callers sync.WaitGroup
		for q := range 2 * frame.MaxItems {
			callers.Go(func() {
				if got, err := lane.Ask(t.Context(), q); got != q || err != nil {
					t.Errorf("%d got %d, %v", q, got, err)
				}
			})
		}
		callers.Wait()
		crew.Close()
		if _, err := hanging(); !errors.Is(err, context.Canceled) || sent.Load() != 3 {
			t.Errorf("%v after %d batches; want 3", err, sent.Load())
		}
	})
}

func TestLaneRestsAfterARefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lane, _, sent := echo(t)
		for _, q := range []int{-2, 1} {
			if _, err := lane.Ask(t.Context(), q); !errors.Is(err, frame.ErrAlone) || sent.Load() != 1 {
				t.Errorf("%v after %d batches", err, sent.Load())
			}
		}
		time.Sleep(2 * time.Second)
		if _, err := lane.Ask(t.Context(), 1); err != nil {
			t.Error(err)
		}
	})
}
