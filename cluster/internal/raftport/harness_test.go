package raftport

import (
	"bytes"
	"strings"
	"sync"
	"testing"

	"go.uber.org/goleak"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/memnet"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

type lockedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lockedBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lockedBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// host is where all ports of a test are.
func host(t testing.TB) *memnet.Host { return memnet.For(t).Host("host") }

func wantCode(t *testing.T, err error, want dfs.Code) {
	t.Helper()
	if got := dfs.CodeOf(err); got != want {
		t.Fatalf("error %v has code %q instead of %q", err, got, want)
	}
}

var (
	clusterA = dfs.ClusterID(strings.Repeat("a", 32))
	clusterB = dfs.ClusterID(strings.Repeat("b", 32))
)
