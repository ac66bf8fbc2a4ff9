package batch

// stackFrame is large enough to grow a stack to 16 KiB. That is enough for a call, and the largest that the runtime
// keeps at hand for each processor.
const stackFrame = 10 << 10 // bytes

// GrowStack grows the stack of the calling goroutine, which should have just begun.
//
// A goroutine begins with a small stack, and the runtime doubles it as needed, adjusting every
// frame on it each time. Deep within requests for small files, that costs a twentieth of all processor time.
// At the start of a goroutine there are hardly any frames to adjust. See golang.org/issue/18138.
func GrowStack() { reserve(-1) }

// reserve has a large frame, so calling it grows the stack. With a negative index it does not touch the frame; the
// code for other indexes only keeps the compiler from removing the array.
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
