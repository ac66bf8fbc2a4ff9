package request

import (
	"fmt"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// A table holds what was put into it, also when a page has many, and a copy keeps
// what it had.
func TestRequestTable(t *testing.T) {
	const count = 20 * pageCount
	table := newTable()
	for i := range count {
		if table.Set(&Response{ID: requestID(i), Index: uint64(i)}) {
			t.Fatalf("%d was there already", i)
		}
	}
	before := table.Copy()
	for i := range count {
		if i%3 == 0 {
			table.Delete(requestID(i))
		}
	}
	table.Delete(requestID(0)) // is gone
	if !table.Set(&Response{ID: requestID(1), Index: 2 * count}) {
		t.Fatal("the other with the same ID was not there")
	}
	after := table.Copy()
	for i := range count {
		table.Set(&Response{ID: requestID(i), Index: absent - 1})
	}
	later := func(i int) uint64 {
		switch {
		case i == 1:
			return 2 * count
		case i%3 == 0:
			return absent
		}
		return uint64(i)
	}
	holds(t, before, count, count, func(i int) uint64 { return uint64(i) })
	holds(t, after, count, count-(count+2)/3, later)
	holds(t, table, count, count, func(int) uint64 { return absent - 1 })
}

func requestID(i int) dfs.RequestID { return dfs.RequestID(fmt.Sprint("request ", i)) }

const absent = 1<<64 - 1

// holds compares the table with the index that each of count requests is to have.
func holds(t *testing.T, table *table, count, length int, want func(i int) uint64) {
	t.Helper()
	if table.Len() != length {
		t.Errorf("%d requests; want %d", table.Len(), length)
	}
	for i := range count {
		r, ok := table.Get(requestID(i))
		if index := want(i); ok != (index != absent) || ok && r.Index != index {
			t.Fatalf("request %d: %v, %t; want index %d", i, r, ok, index)
		}
	}
	if _, ok := table.Get(requestID(count)); ok {
		t.Error("a request that never came is there")
	}
}
