package archive

import (
	"iter"
	"sync"
)

// Ahead yields the result of fetch for each item, in order, with up to depth calls under way. An
// error is the last thing it yields.
func Ahead[I, R any](depth int, items []I, fetch func(I) (R, error)) iter.Seq2[R, error] {
	return func(yield func(R, error) bool) {
		if len(items) == 1 {
			yield(fetch(items[0]))
			return
		}
		type readResult struct {
			result R
			err    error
		}
		var calls sync.WaitGroup
		defer calls.Wait()
		var queue []chan readResult
		for rest := items; len(rest)+len(queue) > 0; queue = queue[1:] {
			for ; len(rest) > 0 && len(queue) < max(depth, 1); rest = rest[1:] {
				item, done := rest[0], make(chan readResult, 1)
				queue = append(queue, done)
				calls.Go(func() {
					result, err := fetch(item)
					done <- readResult{result, err}
				})
			}
			if next := <-queue[0]; !yield(next.result, next.err) || next.err != nil {
				return
			}
		}
	}
}
