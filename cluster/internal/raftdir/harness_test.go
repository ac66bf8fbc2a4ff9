package raftdir

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func wantCode(t *testing.T, err error, want dfs.Code) {
	t.Helper()
	if got := dfs.CodeOf(err); got != want {
		t.Fatalf("error %v has code %q instead of %q", err, got, want)
	}
}

// zeros goes on for ever.
type zeros struct{}

func (zeros) Read(p []byte) (int, error) { clear(p); return len(p), nil }
