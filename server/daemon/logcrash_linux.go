package daemon

import (
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// crashTimeout is how long an output may take nothing before a crash no longer
// waits for it.
const crashTimeout = 2 * time.Second

// crashOutput is standard error, where the Go runtime writes why a process
// crashes. That blocks as every write does, with all other goroutines still at
// work: a leader that has crashed would go on sending heartbeats. So descriptor
// 2 leads nowhere while the reader stands still.
type crashOutput struct {
	real int // another descriptor of what 2 is

	mu      sync.Mutex
	round   int  // of writing
	nowhere bool // where 2 leads
}

// newCrashOutput returns nil when out is not standard error.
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

// lead lets 2 lead nowhere for the rest of a round, or ends the round.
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
