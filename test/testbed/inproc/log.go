package inproc

import (
	"bytes"
	"flag"
	"io"
	"strings"
	"sync"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/test/testbed/leak"
)

var logLines = flag.Int("log-lines", 60, "how many of the cluster's last log lines a failed test prints")

// logTail remembers the last lines of a log, without those of the levels DEBUG and TRACE.
type logTail struct {
	mu    sync.Mutex
	lines []string
}

// Write takes one line.
func (l *logTail) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte(" [DEBUG] ")) || bytes.Contains(line, []byte(" [TRACE] ")) {
		return len(line), nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, string(line))
	l.lines = l.lines[max(0, len(l.lines)-*logLines):]
	return len(line), nil
}

// newLogger returns a logger whose lines are searched for secrets, and printed if the test fails.
func newLogger(t *testing.T, leaks *leak.Watch) hclog.Logger {
	tail := new(logTail)
	t.Cleanup(func() {
		tail.mu.Lock()
		defer tail.mu.Unlock()
		if t.Failed() {
			t.Logf("the end of the cluster's log:\n%s", strings.Join(tail.lines, ""))
		}
	})
	return hclog.New(&hclog.LoggerOptions{Level: hclog.Trace, Output: io.MultiWriter(leaks, tail), TimeFormat: "15:04:05.000"})
}
