package namenode_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// loadSlowly restarts a NameNode that has a snapshot of some ten pieces, each of which takes that long to read.
func loadSlowly(t *testing.T, ctx context.Context, each time.Duration, changes ...func(*namenode.Config)) (n *nameNode, opened <-chan error) {
	n = single(t)
	for i := range 100 {
		n.must(http.MethodPost, "/mkdir", fmt.Sprintf(`{"path":"/%0100d"}`, i), nil)
	}
	n.must(http.MethodPost, "/cluster/snapshot", `{}`, nil)
	n.stop()
	config := n.config
	config.SlowRestore(each)
	for _, change := range changes {
		change(&config)
	}
	starting, err := namenode.New(config)
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- starting.Open(ctx) }()
	time.Sleep(5 * time.Second)
	return &nameNode{starting, t, n.config, n.http}, ended
}

func TestALoadThatMakesProgressShowsItAndIsNeverEnded(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		began := time.Now()
		n, opened := loadSlowly(t, t.Context(), 2*time.Minute)
		time.Sleep(5 * time.Minute)
		_, failure := n.call(http.MethodPost, "/mkdir", `{"path":"/early"}`, nil)
		if failure.Code != dfs.NotLeader || !regexp.MustCompile(`nn1 is loading its namespace: \d+% of`).MatchString(failure.Message) {
			t.Errorf("a change gets %+v", failure)
		}
		for path, want := range map[string]int{"/health": http.StatusOK, "/ready": http.StatusServiceUnavailable} {
			if response, _ := n.raw(http.MethodGet, path, nil); response.StatusCode != want {
				t.Errorf("%s gives %s", path, response.Status)
			}
		}
		if err := <-opened; err != nil || n.HasFailed() || time.Since(began) < 11*time.Minute {
			t.Fatalf("after %s: %v", time.Since(began), err)
		}
		defer n.stop()
		waitLeader(t, []*nameNode{n}).must(http.MethodPost, "/mkdir", `{"path":"/late"}`, nil)
		_, metrics := n.raw(http.MethodGet, "/metrics", nil)
		for _, line := range []string{`snapshot_load_seconds \d{3,}`, `snapshot_size_bytes \d{5}`} {
			if !regexp.MustCompile(line).Match(metrics) {
				t.Errorf("the metrics lack %s", line)
			}
		}
	})
}

func TestALoadThatStallsFailsAndOneThatIsStoppedLosesNothing(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		n, opened := loadSlowly(t, ctx, 12*time.Minute)
		time.Sleep(11 * time.Minute)
		if response, _ := n.raw(http.MethodGet, "/health", nil); !n.HasFailed() || response.StatusCode != http.StatusServiceUnavailable {
			t.Errorf("failed: %t; /health gives %s", n.HasFailed(), response.Status)
		}
		stop()
		if err := <-opened; !errors.Is(err, context.Canceled) || dfs.CodeOf(err) == dfs.Corrupt {
			t.Fatalf("Open ends with %v", err)
		}
		lead(t, n.config).must(http.MethodGet, fmt.Sprintf("/stat?path=/%0100d", 99), nil, nil)
	})
}

// An operator who reads that the snapshots cannot be used would wipe them.
func TestAStopDuringALoadBlamesNoSnapshot(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		var warnings strings.Builder
		ctx, stop := context.WithCancel(t.Context())
		_, opened := loadSlowly(t, ctx, time.Minute, func(c *namenode.Config) {
			c.Logger = hclog.New(&hclog.LoggerOptions{Level: hclog.Warn, Output: &warnings})
		})
		stop()
		if err := <-opened; !errors.Is(err, context.Canceled) || strings.Contains(err.Error()+warnings.String(), "snapshot") {
			t.Errorf("Open ends with %v, and the log has:\n%s", err, &warnings)
		}
	})
}
