package namenode_test

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
	"github.com/dfs-go/dfs-go/test/testbed/memnet"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func callerOf(t *testing.T, nodes []*nameNode) *leader.Caller {
	t.Helper()
	var urls []string
	for _, n := range nodes {
		urls = append(urls, n.URL())
	}
	caller, err := leader.New(leader.Config{Endpoints: urls, Network: port.Network(t)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(caller.Close)
	return caller
}

// TestRefusalsConcernNobodyElse: many race for few names. Each name is made
// once, whoever shares a log entry with whom.
func TestRefusalsConcernNobodyElse(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		const racers, names = 8, 25
		caller := callerOf(t, []*nameNode{single(t)})
		var made [names]atomic.Int64
		var wg sync.WaitGroup
		for name := range names {
			for range racers {
				wg.Go(func() {
					body := protocol.MkdirRequest{Path: fmt.Sprintf("/%d", name)}
					switch err := caller.Do(t.Context(), protocol.Mkdir, leader.Request{Body: body}); dfs.CodeOf(err) {
					case "":
						made[name].Add(1)
					case dfs.Exists:
					default:
						t.Errorf("name %d: %v", name, err)
					}
				})
			}
		}
		wg.Wait()
		for name := range made {
			if got := made[name].Load(); got != 1 {
				t.Errorf("name %d was made %d times", name, got)
			}
		}
	})
}

// cutApart keeps three NameNodes from hearing each other.
func cutApart(t *testing.T) {
	links := memnet.For(t)
	links.Cut("nn1", "nn2")
	links.Cut("nn1", "nn3")
	links.Cut("nn2", "nn3")
}

// TestExactlyOnceWhileLeadersChange: leaders lose their followers while entries
// of several commands are on their way, so that nobody can say what becomes of
// those. Whoever asks again gets the first response: that a name is there already
// would mean that a command took effect twice.
func TestExactlyOnceWhileLeadersChange(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		const workers, changes, least = 24, 3, 40
		nodes, _ := group(t)
		caller := callerOf(t, nodes)
		ctx, cancel := context.WithTimeout(t.Context(), virtual.Timeout)
		defer cancel()
		var done atomic.Int64
		over := make(chan struct{})
		var wg sync.WaitGroup
		for w := range workers {
			wg.Go(func() {
				for i := 0; ; i++ {
					select {
					case <-over:
						return
					case <-time.After(10 * time.Millisecond):
					}
					path := fmt.Sprintf("/%d-%d", w, i)
					if err := caller.Do(ctx, protocol.Mkdir, leader.Request{Body: protocol.MkdirRequest{Path: path}}); err != nil {
						t.Errorf("%s: %v", path, err)
						return
					}
					done.Add(1)
				}
			})
		}
		for range changes {
			before := done.Load()
			virtual.Eventually(t, "there is some work between two changes", func() bool { return done.Load() >= before+least || t.Failed() })
			cutApart(t)
			virtual.Eventually(t, "nobody leads", func() bool { return leaderOf(nodes) == nil })
			memnet.For(t).Heal()
		}
		close(over)
		wg.Wait()
	})
}

// TestCommitsThatShareQuestions: of many commits at once, those whose chunks are
// where they should be succeed, and only those.
func TestCommitsThatShareQuestions(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		n := single(t)
		nodes := register(t, n, "dn1", "dn2", "dn3", "dn4")
		caller := callerOf(t, []*nameNode{n})
		var wg sync.WaitGroup
		for i := range 30 {
			allocation, commit := n.store(nodes, fmt.Sprintf("/f%d", i), "data")
			wrong := i%3 == 0
			if wrong {
				commit.Chunks[0].Size++
			}
			wg.Go(func() {
				err := caller.Do(t.Context(), protocol.CommitUpload, leader.Request{Args: []string{allocation.UploadID.String()}, Body: commit})
				if want := map[bool]dfs.Code{true: dfs.Invalid}[wrong]; dfs.CodeOf(err) != want {
					t.Errorf("commit %d: %v; want %q", i, err, want)
				}
			})
		}
		wg.Wait()
	})
}

// TestLonelyLeaderDeniesNothing: a leader without followers that still believes
// in itself may not know of chunks that another one has allocated. It must not
// call a commit wrong for them, which would be the end of the upload.
func TestLonelyLeaderDeniesNothing(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		_, lonely := group(t)
		allocation, commit := lonely.store(register(t, lonely, "dn1", "dn2", "dn3"), "/f", "data")
		commit.Chunks[0].ID++
		cutApart(t)
		if state := lonely.membership(); state.Leader == nil || state.Leader.ID != lonely.ID() {
			t.Fatal("the leader knows that it is alone: this test shows nothing")
		}
		_, failure := lonely.call(http.MethodPost, "/uploads/"+allocation.UploadID.String()+"/commit", commit, nil)
		if failure.Code == "" || failure.Code == dfs.Invalid {
			t.Errorf("%q: %s", failure.Code, failure.Message)
		}
	})
}
