//go:build linux

package mount

import "sync"

// registry holds what the kernel refers to by a handle. The zero value is empty.
type registry[T any] struct {
	mu   sync.Mutex
	last uint64
	all  map[uint64]*T
	uses uint64 // counts the calls of add and get
}

func (r *registry[T]) add(item *T) uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.all == nil {
		r.all = make(map[uint64]*T)
	}
	r.uses++
	r.last++
	r.all[r.last] = item
	return r.last
}

// get returns nil for a handle that is not known.
func (r *registry[T]) get(id uint64) *T {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.uses++
	return r.all[id]
}

// usage returns a count that grows with each use of a handle, and whether any item matches.
func (r *registry[T]) usage(match func(*T) bool) (uses uint64, found bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, item := range r.all {
		if match(item) {
			return r.uses, true
		}
	}
	return r.uses, false
}

func (r *registry[T]) remove(id uint64) *T {
	r.mu.Lock()
	defer r.mu.Unlock()
	item := r.all[id]
	delete(r.all, id)
	return item
}
