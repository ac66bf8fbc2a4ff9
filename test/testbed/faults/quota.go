//go:build linux

package faults

import (
	"bufio"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
)

// ExceedQuota answers EDQUOT whenever a running node asks for space or writes at an offset,
// until raise is called. Many kernels are built without quota formats, so strace injects the
// error into the system calls. The test is skipped without strace, or the right to use it.
func (b *Bed) ExceedQuota(id string) (raise func()) {
	b.t.Helper()
	const calls = "fallocate,pwrite64"
	strace := exec.Command("strace", "-f", "-o", os.DevNull, "-e", "trace="+calls, "-e", "inject="+calls+":error=EDQUOT", "-p", strconv.Itoa(b.PID(id)))
	said, err := strace.StderrPipe()
	if err == nil {
		err = strace.Start()
	}
	if err != nil {
		b.t.Skipf("a quota needs strace: %v", err)
	}
	raise = sync.OnceFunc(func() {
		_ = strace.Process.Signal(os.Interrupt) // it may have ended with the node
		_ = strace.Wait()                       // it ends by that signal
	})
	b.t.Cleanup(raise)
	switch line, err := bufio.NewReader(said).ReadString('\n'); {
	case strings.Contains(line, "not permitted"):
		b.t.Skipf("a quota needs the right to trace %s: %s", id, line)
	case !strings.Contains(line, "attached"):
		b.t.Fatalf("strace cannot attach to %s: %q, %v", id, line, err)
	}
	return raise
}
