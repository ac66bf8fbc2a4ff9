package archive

import (
	"iter"
	"sync"
)

// Ahead yields the result of fetch for each item, in order, with up to depth calls under way. An
// error is the last thing it yields.
func Ahead[I, R any](depth int, items []I, fetch func(I) (R, error)) iter.Seq2[R, error] {
	return func(yield func(R, error) bool) {
		if len(items) == 1 { // a single call needs no goroutine
			yield(fetch(items[0]))
			return
		}
		type readResult struct {
			result R
			err    error
		}
		var calls sync.WaitGroup
		defer calls.Wait()
		var queue []chan readResult // the calls that were started and not yet yielded, in order
		unstarted := items
		for len(unstarted) > 0 || len(queue) > 0 {
			for len(unstarted) > 0 && len(queue) < max(depth, 1) {
				item := unstarted[0]
				unstarted = unstarted[1:]
				done := make(chan readResult, 1)
				queue = append(queue, done)
				calls.Go(func() {
					result, err := fetch(item)
					done <- readResult{result, err}
				})
			}
			next := <-queue[0]
			queue = queue[1:]
			if !yield(next.result, next.err) || next.err != nil {
				return
			}
		}
	}
}
