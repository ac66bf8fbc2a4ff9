package files

import (
	"os"
	"runtime/debug"
	"sync/atomic"
)

const (
	longTransfer   = 256 << 20 // bytes; a shorter one makes little garbage
	thriftyPercent = 5         // of the live heap that may be garbage; Go's default is 100
)

// thrift keeps the memory of the process from growing during one long transfer. Go lets garbage
// grow to the size of the live heap, which here is the chunk buffers. Those hold no pointers, so
// to collect early costs a few milliseconds for each GiB. Whoever sets GOGC gets what they set.
type thrift struct {
	moved  atomic.Int64        // bytes
	before atomic.Pointer[int] // the GC percentage to restore; nil while it is unchanged
}

// add counts transferred bytes, from any goroutine. When they reach longTransfer, it lowers the GC percentage.
func (t *thrift) add(bytes int64) {
	if all := t.moved.Add(bytes); all >= longTransfer && all-bytes < longTransfer && os.Getenv("GOGC") == "" {
		t.before.Store(new(debug.SetGCPercent(thriftyPercent)))
	}
}

// end restores the GC percentage after the transfer, because frequent collections would slow down small files.
func (t *thrift) end() {
	if before := t.before.Load(); before != nil {
		debug.SetGCPercent(*before)
	}
}
