package gateways

import (
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/anishathalye/porcupine"
)

// History is what callers have seen of some objects, each of which is a register that begins
// with "", for no object. It is safe for concurrent use.
type History struct {
	mu    sync.Mutex
	calls map[string][]request
}

type request struct {
	writes       bool
	value        string
	began, ended time.Time // ended is zero for a write that may happen at any later time, or never
}

// Wrote notes a write that has just returned. Values other than "" must not be written twice.
func (h *History) Wrote(key, value string, began time.Time, acknowledged bool) {
	c := request{writes: true, value: value, began: began}
	if acknowledged {
		c.ended = time.Now()
	}
	h.add(key, c)
}

// Read notes a read that has just returned a value.
func (h *History) Read(key, value string, began time.Time) {
	h.add(key, request{value: value, began: began, ended: time.Now()})
}

func (h *History) add(key string, c request) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.calls == nil {
		h.calls = make(map[string][]request)
	}
	h.calls[key] = append(h.calls[key], c)
}

// Check returns nil when all calls are linearizable.
func (h *History) Check() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	register := porcupine.Model{Init: func() any { return "" }, Step: func(state, input, _ any) (bool, any) {
		c := input.(request)
		return c.writes || c.value == state, c.value
	}}
	for key, calls := range h.calls {
		var operations []porcupine.Operation
		for _, c := range calls {
			o := porcupine.Operation{Input: c, Call: int64(c.began.Sub(calls[0].began)), Return: int64(c.ended.Sub(calls[0].began))}
			if c.ended.IsZero() {
				// One that nobody has read explains nothing, and would only make the search longer.
				if !slices.ContainsFunc(calls, func(other request) bool { return !other.writes && other.value == c.value }) {
					continue
				}
				o.Return = math.MaxInt64
			}
			operations = append(operations, o)
		}
		if result := porcupine.CheckOperationsTimeout(register, operations, 90*time.Second); result != porcupine.Ok {
			return fmt.Errorf("the %d calls for %s are not linearizable (%s)", len(operations), key, result)
		}
	}
	return nil
}
