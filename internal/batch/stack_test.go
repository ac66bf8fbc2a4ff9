package batch

import (
	"testing"
	"unsafe"
)

//go:noinline
func descend(levels int) byte {
	var freeSpace [512]byte
	if freeSpace[levels] = 1; levels > 0 {
		freeSpace[0] = descend(levels - 1)
	}
	return freeSpace[levels/2]
}

// A compiler that drops the unused frame would undo GrowStack without a word.
func TestGrownStackStaysInPlace(t *testing.T) {
	moved := make(chan bool)
	for range 10 { // the collector may shrink a stack at any time
		go func() {
			var local byte
			GrowStack()
			before := uintptr(unsafe.Pointer(&local))
			descend(16)
			moved <- before != uintptr(unsafe.Pointer(&local))
		}()
		if !<-moved {
			return
		}
	}
	t.Error("the stack had to grow again for 9 KiB of frames")
}
