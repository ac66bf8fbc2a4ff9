//go:build linux

package mount_test

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/dfs-go/dfs-go/mount"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// The kernel holds the lock of a page while it is read, and an invalidation waits for that lock. A
// mount that invalidates under a lock of its own hangs.
func TestInvalidationDuringABlockedRead(t *testing.T) {
	b, content := newBed(t, 1), random(1<<20)
	b.put("/f", content)
	dir, other := b.mount("/"), b.mount("/")
	f := b.open(dir+"/f", os.O_RDONLY)
	idle := b.open(dir+"/f", os.O_RDWR)
	must(t, b.Stop("dn1"), b.Stop("dn2"))
	thread, read, got := make(chan int), make(chan error, 1), make([]byte, 4096)
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		thread <- syscall.Gettid()
		_, err := f.ReadAt(got, 0)
		read <- err
	}()
	call := fmt.Sprintf("/proc/self/task/%d/syscall", <-thread)
	virtual.Eventually(b.t, "the read waits in the kernel", func() bool {
		text, err := os.ReadFile(call)
		must(t, err)
		return strings.HasPrefix(string(text), fmt.Sprint(syscall.SYS_PREAD64, " "))
	})
	must(t, idle.Close(), os.Truncate(other+"/f", 600_000), os.Mkdir(dir+"/meanwhile", 0o755))
	must(t, b.StartDataNode(t.Context(), "dn1"), b.StartDataNode(t.Context(), "dn2"))
	b.same("the blocked read", got, <-read, content[:len(got)])
	virtual.Eventually(b.t, "the change is seen", func() bool { return b.stat(dir+"/f").Size == 600_000 })
	b.holds(f, content[:600_000])
}

func TestTheBarrierReadsTheKernelsCount(t *testing.T) {
	b, probe := newBed(t, 1), new(mount.Probe)
	b.put("/f", "f")
	dir := b.mount("/", func(s *setup) { s.SetProbe(probe) })
	if _, err := probe.Unanswered(); errors.Is(err, errors.ErrUnsupported) {
		t.Skip("this test needs fusectl")
	}
	counts := func(want int64) func() bool {
		return func() bool {
			count, err := probe.Unanswered()
			must(t, err)
			return count == want
		}
	}
	holder, waiter := int(b.open(dir+"/f", os.O_RDWR).Fd()), int(b.open(dir+"/f", os.O_RDWR).Fd())
	must(t, syscall.Flock(holder, syscall.LOCK_EX))
	virtual.Eventually(t, "no request is counted", counts(0))
	locked := make(chan error, 1)
	go func() { locked <- syscall.Flock(waiter, syscall.LOCK_EX) }()
	virtual.Eventually(t, "the wait for the lock is counted", counts(1))
	must(t, syscall.Flock(holder, syscall.LOCK_UN))
	must(t, <-locked)
}
