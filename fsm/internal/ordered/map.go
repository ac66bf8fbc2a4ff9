package ordered

import (
	"cmp"

	"github.com/tidwall/btree"
)

// Map has values in the order of their keys. A walk ends when visit returns false.
type Map[K cmp.Ordered, V any] interface {
	// Copy returns a Map that later changes of this one do not reach, and the reverse.
	Copy() Map[K, V]
	Len() int
	Get(key K) (value V, found bool)
	Min() (key K, value V, found bool)
	Max() (key K, value V, found bool)
	Values() []V
	Scan(visit func(K, V) bool)
	// Ascend is Scan from the first key that is not below from.
	Ascend(from K, visit func(K, V) bool)

	Set(key K, value V) (old V, replaced bool)
	// Load is Set, and faster for a key that is above all others.
	Load(key K, value V) (old V, replaced bool)
	Delete(key K) (old V, found bool)
	PopMin() (key K, value V, found bool)
	Clear()
}

// NewMap returns an empty Map.
func NewMap[K cmp.Ordered, V any]() Map[K, V] { return new(treeMap[K, V]) }

type treeMap[K cmp.Ordered, V any] struct{ btree.Map[K, V] }

func (m *treeMap[K, V]) Copy() Map[K, V] { return &treeMap[K, V]{*m.Map.Copy()} }
