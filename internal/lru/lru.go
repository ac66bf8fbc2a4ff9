package lru

import lru "github.com/hashicorp/golang-lru/v2"

// Cache has a bounded number of entries, and evicts the least recently used. It is safe for concurrent use.
type Cache[K comparable, V any] interface {
	Get(key K) (value V, found bool)
	// Peek is a Get that does not count as a use of the entry.
	Peek(key K) (value V, found bool)
	Add(key K, value V) (evicted bool)
	// PeekOrAdd adds the value only if the key has none.
	PeekOrAdd(key K, value V) (previous V, found, evicted bool)
	Remove(key K) (found bool)
	Purge()
}

// New returns a Cache for size entries, and for at least one. If onEvict is not nil, it gets each
// entry that is evicted, removed or purged.
func New[K comparable, V any](size int, onEvict func(K, V)) Cache[K, V] {
	cache, _ := lru.NewWithEvict(max(size, 1), onEvict) // it fails only for a size below 1
	return cache
}
