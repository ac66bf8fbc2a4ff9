package simulation

import (
	"flag"
	"io"
	"strings"
	"sync"
	"testing"

	"github.com/dfs-go/dfs-go/test/testbed/leak"
	"github.com/dfs-go/dfs-go/test/testbed/membership"
)

var logLines = flag.Int("server-log-lines", 80, "how many of the servers' last log lines a failed test prints")

// logBook has the logs of all machines in the order of time. They are searched for secrets.
type logBook struct {
	leaks *leak.Watch

	mu     sync.Mutex
	lines  []string   // each begins with its host; guarded by mu
	groups [][]string // the voters after each change of the Raft group; guarded by mu
}

func newLogBook(t *testing.T, leaks *leak.Watch) *logBook {
	book := &logBook{leaks: leaks, groups: [][]string{{"s1"}}}
	t.Cleanup(func() {
		book.mu.Lock()
		defer book.mu.Unlock()
		if t.Failed() {
			t.Logf("the end of the servers' logs:\n%s", strings.Join(book.lines[max(0, len(book.lines)-*logLines):], ""))
		}
	})
	return book
}

// writer returns the standard error of a program on a host.
func (l *logBook) writer(host string) io.Writer { return hostLog{l, host} }

func (l *logBook) of(host string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	var text strings.Builder
	for _, line := range l.lines {
		if own, found := strings.CutPrefix(line, host+" "); found {
			text.WriteString(own)
		}
	}
	return text.String()
}

type hostLog struct {
	*logBook
	host string
}

func (h hostLog) Write(lines []byte) (int, error) {
	h.leaks.Search("the log of "+h.host, lines)
	h.mu.Lock()
	defer h.mu.Unlock()
	for line := range strings.Lines(string(lines)) {
		h.lines = append(h.lines, h.host+" "+line)
		for _, change := range membership.Changes(line) {
			h.groups = append(h.groups, change.Voters)
		}
	}
	return len(lines), nil
}

// lockedWriter is the standard error of a command, to which its logger writes from several goroutines.
type lockedWriter struct {
	mu sync.Mutex
	w  io.Writer
}

func (l *lockedWriter) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.w.Write(p)
}
