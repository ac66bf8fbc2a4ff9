package ordered

import "github.com/tidwall/btree"

// Set has items in an order of its own. Two items are equal when neither is less than the
// other. A walk ends when visit returns false.
type Set[T any] interface {
	// Copy returns a Set that later changes of this one do not reach, and the reverse.
	Copy() Set[T]
	Len() int
	Get(like T) (item T, found bool)
	Scan(visit func(T) bool)
	// Reverse is Scan from the last item to the first.
	Reverse(visit func(T) bool)
	// Ascend is Scan from the first item that is not less than from.
	Ascend(from T, visit func(T) bool)
	// Cursor is Ascend for a caller who takes one item at a time. The Set must not change meanwhile.
	Cursor(from T) (next func() (item T, found bool))

	Set(item T) (old T, replaced bool)
	// Load is Set, and faster for an item that comes after all others.
	Load(item T) (old T, replaced bool)
	Delete(like T) (old T, found bool)
}

// NewSet returns an empty Set.
func NewSet[T any](less func(a, b T) bool) Set[T] {
	return treeSet[T]{btree.NewBTreeGOptions(less, btree.Options{NoLocks: true})}
}

type treeSet[T any] struct{ *btree.BTreeG[T] }

func (s treeSet[T]) Copy() Set[T] { return treeSet[T]{s.BTreeG.Copy()} }

func (s treeSet[T]) Cursor(from T) func() (T, bool) {
	at := s.Iter() // it holds no lock, so it need not be released
	more := at.Seek(from)
	return func() (item T, found bool) {
		if !more {
			return item, false
		}
		item = at.Item()
		more = at.Next()
		return item, true
	}
}
