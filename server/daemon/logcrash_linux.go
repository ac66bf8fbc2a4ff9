package daemon

import (
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// crashTimeout is how long a write to the log may block before crash output is discarded.
const crashTimeout = 2 * time.Second

// crashOutput keeps a crash from hanging on a blocked standard error. The Go runtime writes its crash report to
// descriptor 2. If that write blocks, all other goroutines keep running, so a leader that has crashed would go on
// sending heartbeats. Therefore descriptor 2 points to /dev/null while a write to the log is stalled.
type crashOutput struct {
	original int // a duplicate of the original descriptor 2

	mu         sync.Mutex
	write      int  // the number of the present or the next write, so that a late timer has no effect
	discarding bool // descriptor 2 points to /dev/null
}

// newCrashOutput returns the crashOutput of a log that goes to out, or nil if out is not standard error. own is the
// log's duplicate of out's descriptor.
func newCrashOutput(out any, own any) *crashOutput {
	duplicate, ok := own.(*os.File)
	if !ok || out != any(os.Stderr) {
		return nil
	}
	raw, err := duplicate.SyscallConn()
	if err != nil {
		return nil // a crash may wait then
	}
	c := &crashOutput{}
	if err := raw.Control(func(fd uintptr) { c.original = int(fd) }); err != nil {
		return nil
	}
	return c
}

// writing is called before a write to the log. Unless ended is called within crashTimeout, crash output is discarded
// until it is.
func (c *crashOutput) writing() (ended func()) {
	if c == nil {
		return func() {}
	}
	c.mu.Lock()
	write := c.write
	c.mu.Unlock()
	timer := time.AfterFunc(crashTimeout, func() { c.discard(write) })
	return func() {
		timer.Stop()
		c.restore(write)
	}
}

// discard points descriptor 2 to /dev/null, unless the write of that number has ended meanwhile.
func (c *crashOutput) discard(write int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if write != c.write || c.discarding {
		return
	}
	null, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
	if err != nil {
		return // no descriptors left: a crash may wait
	}
	defer null.Close()
	raw, err := null.SyscallConn()
	if err != nil {
		return
	}
	var nullFD int
	if err := raw.Control(func(fd uintptr) { nullFD = int(fd) }); err != nil {
		return
	}
	if err := unix.Dup3(nullFD, unix.Stderr, 0); err == nil {
		c.discarding = true
	}
}

// restore notes that the write of that number has ended, and points descriptor 2 back to the original output.
func (c *crashOutput) restore(write int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if write != c.write {
		return
	}
	c.write++
	if !c.discarding {
		return
	}
	if err := unix.Dup3(c.original, unix.Stderr, 0); err == nil {
		c.discarding = false
	}
}
