package history

import (
	"fmt"
	"math"
	"os"
	"sync"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Recorder writes down the calls of one world. It may be used by several
// goroutines at once.
type Recorder struct {
	mu       sync.Mutex
	began    time.Time
	calls    []porcupine.Operation
	finished []time.Duration // since began, of the calls with a known result
	failed   int             // calls without a response of the namespace; guarded by mu
}

// NewRecorder returns a recorder without calls.
func NewRecorder() *Recorder { return &Recorder{began: time.Now()} }

// Do makes a call and writes it down. A read that gets no response is left out:
// do says so with Unknown.
func (r *Recorder) Do(client int, call Request, do func() Answer) Answer {
	from := time.Since(r.began)
	response := do()
	to := time.Since(r.began)
	r.mu.Lock()
	defer r.mu.Unlock()
	end := int64(to)
	if response.Unknown && response.Code != dfs.NotFound || response.Code != "" && lost(&dfs.Error{Code: response.Code}) {
		r.failed++
	}
	if response.Unknown {
		if !call.Kind.Mutates() {
			return response
		}
		end = math.MaxInt64 // it may still happen
	} else {
		r.finished = append(r.finished, to)
	}
	r.calls = append(r.calls, porcupine.Operation{ClientId: client, Input: call, Call: int64(from), Output: response, Return: end})
	return response
}

// Failed returns how many calls, reads included, have failed for another reason than what
// stood at their paths.
func (r *Recorder) Failed() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.failed
}

// Counts returns how many calls there were, and how many of them have an
// unknown outcome.
func (r *Recorder) Counts() (all, unknown int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.calls), len(r.calls) - len(r.finished)
}

// Finished returns when calls got their responses, in no order.
func (r *Recorder) Finished() []time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	times := make([]time.Time, len(r.finished))
	for i, after := range r.finished {
		times[i] = r.began.Add(after)
	}
	return times
}

// Check returns nil when the calls are linearizable. When they are not, or when
// that could not be found out within patience, it says so, and writes a picture
// of the history to the file at picture, if not "".
func (r *Recorder) Check(timeout time.Duration, picture string) error {
	r.mu.Lock()
	calls := append([]porcupine.Operation(nil), r.calls...)
	r.mu.Unlock()
	result, info := porcupine.CheckOperationsVerbose(model(), calls, timeout)
	if result == porcupine.Ok {
		return nil
	}
	seen := "the history is not linearizable"
	if result == porcupine.Unknown {
		seen = fmt.Sprintf("whether the history is linearizable could not be found out within %s", timeout)
	}
	if picture == "" {
		return fmt.Errorf("%s (%d calls)", seen, len(calls))
	}
	f, err := os.Create(picture)
	if err == nil {
		err = porcupine.Visualize(model(), info, f)
		if closing := f.Close(); err == nil {
			err = closing
		}
	}
	if err != nil {
		return fmt.Errorf("%s (%d calls); a picture of it could not be written: %w", seen, len(calls), err)
	}
	return fmt.Errorf("%s (%d calls); see %s", seen, len(calls), picture)
}
