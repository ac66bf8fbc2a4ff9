package batch

// stackFrame makes a stack of 16 KiB: enough for a call, and the largest that the runtime
// keeps at hand for each processor.
const stackFrame = 10 << 10 // bytes

// GrowStack grows the stack of the calling goroutine, which should have just begun.
//
// A goroutine begins with a small stack, and the runtime doubles it as needed, adjusting every
// frame on it each time. In the depth of a request that takes a twentieth of all processor time
// for small files; at the start there is next to nothing to adjust. See golang.org/issue/18138.
func GrowStack() { reserve(-1) }

// reserve has a large frame, which it does not touch for a negative index.
//
//go:noinline
func reserve(index int) byte {
	if index < 0 {
		return 0
	}
	var freeSpace [stackFrame]byte
	freeSpace[index] = 1
	return freeSpace[index/2]
}
