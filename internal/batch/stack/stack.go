package stack

// frame makes a stack of 16 KiB: enough for a call, and the largest that the runtime
// keeps at hand for each processor.
const frame = 10 << 10 // bytes

// Grow grows the stack of the calling goroutine, which should have just begun.
func Grow() { reserve(-1) }

// reserve has a large frame, which it does not touch for a negative index.
//
//go:noinline
func reserve(index int) byte {
	if index < 0 {
		return 0
	}
	var room [frame]byte
	room[index] = 1
	return room[index/2]
}
