package request

import (
	"github.com/dfs-go/dfs-go/fsm/internal/ordered"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Max is how many responses are remembered. docs/consistency.md says what happens to a retry that comes more than
// Max mutations after the first try.
const Max = 1 << 17

// Memory holds the responses to the last Max requests.
type Memory struct {
	byID  *table
	order ordered.Map[uint64, *Response] // later ones have higher keys; where the keys begin does not matter
}

// NewMemory returns a Memory without responses.
func NewMemory() Memory { return Memory{newTable(), ordered.NewMap[uint64, *Response]()} }

// Copy returns a Memory that later changes of m do not reach, in O(1).
func (m Memory) Copy() Memory { return Memory{m.byID.Copy(), m.order.Copy()} }

// Len returns how many responses are remembered.
func (m Memory) Len() int { return m.byID.Len() }

// Get returns the response to a request. It must not be changed.
func (m Memory) Get(id dfs.RequestID) (*Response, bool) { return m.byID.Get(id) }

// Add remembers the response to a new request, and forgets the oldest beyond Max.
func (m Memory) Add(r *Response) {
	m.push(r)
	for m.Len() > Max {
		_, oldest, _ := m.order.PopMin()
		m.byID.Delete(oldest.ID)
	}
}

// push appends r as the newest response, and tells whether its ID was known already.
func (m Memory) push(r *Response) (twice bool) {
	newest, _, _ := m.order.Max()
	m.order.Load(newest+1, r)
	return m.byID.Set(r)
}

// Span returns the log indexes of the oldest and the newest response, 0 for none.
func (m Memory) Span() (oldest, newest uint64) {
	_, first, ok := m.order.Min()
	if !ok {
		return 0, 0
	}
	_, last, _ := m.order.Max()
	return first.Index, last.Index
}

// Scan calls fn with the responses, oldest first, until it returns false.
func (m Memory) Scan(fn func(*Response) bool) {
	m.order.Scan(func(_ uint64, r *Response) bool { return fn(r) })
}
