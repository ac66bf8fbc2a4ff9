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
	real int // a duplicate of the original descriptor 2

	mu      sync.Mutex
	round   int  // counts the finished writes, so that a late timer has no effect
	nowhere bool // descriptor 2 points to /dev/null
}

// newCrashOutput returns nil when out is not standard error. own is the log's duplicate of out's descriptor.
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
	if err := raw.Control(func(fd uintptr) { c.real = int(fd) }); err != nil {
		return nil
	}
	return c
}

// writing says that a write begins, and returns what is to be called when it has
// ended.
func (c *crashOutput) writing() (ended func()) {
	if c == nil {
		return func() {}
	}
	c.mu.Lock()
	round := c.round
	c.mu.Unlock()
	timer := time.AfterFunc(crashTimeout, func() { c.lead(round, true) })
	return func() {
		timer.Stop()
		c.lead(round, false)
	}
}

// lead points descriptor 2 to /dev/null if nowhere is set. Otherwise it restores the descriptor and ends the round,
// which is one write to the log. It does nothing if that round is already over.
func (c *crashOutput) lead(round int, nowhere bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if round != c.round {
		return // that round is over
	}
	if !nowhere {
		c.round++
	}
	if nowhere == c.nowhere {
		return
	}
	target := c.real
	if nowhere {
		null, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
		if err != nil {
			return // no descriptors left: a crash may wait
		}
		defer null.Close()
		raw, err := null.SyscallConn()
		if err != nil {
			return
		}
		if err := raw.Control(func(fd uintptr) { target = int(fd) }); err != nil {
			return
		}
	}
	if err := unix.Dup3(target, unix.Stderr, 0); err == nil {
		c.nowhere = nowhere
	}
}
