package files

import (
	"os"
	"runtime/debug"
	"sync/atomic"
)

const (
	longTransfer = 256 << 20 // bytes; a shorter one makes little garbage
	lowGCPercent = 5         // of the live heap that may be garbage; Go's default is 100
)

// gcTuner keeps the memory of the process from growing during one long transfer, by collecting garbage early. Go
// lets garbage grow to the size of the live heap, which here is the chunk buffers. The buffers hold no pointers, so
// early collections cost only a few milliseconds for each GiB. If the user has set GOGC, gcTuner does nothing.
type gcTuner struct {
	moved  atomic.Int64        // bytes
	before atomic.Pointer[int] // the GC percentage to restore; nil while it is unchanged
}

// add counts transferred bytes, from any goroutine. When they reach longTransfer, it lowers the GC percentage.
func (t *gcTuner) add(bytes int64) {
	total := t.moved.Add(bytes)
	justReached := total >= longTransfer && total-bytes < longTransfer
	if justReached && os.Getenv("GOGC") == "" {
		previous := debug.SetGCPercent(lowGCPercent)
		t.before.Store(&previous)
	}
}

// end restores the GC percentage after the transfer, because frequent collections would slow down small files.
func (t *gcTuner) end() {
	if before := t.before.Load(); before != nil {
		debug.SetGCPercent(*before)
	}
}
