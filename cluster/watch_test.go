package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/cluster/internal/raftdir"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// awaitFatal waits until the member ends, and makes sure that it takes part in
// nothing any more.
func awaitFatal(t *testing.T, n *node) error {
	t.Helper()
	err := receive(t, n.host+" gives up", n.fatal)
	if _, failed := n.Apply(testContext(t), []byte("lost")); failed == nil {
		t.Error("it still takes entries")
	}
	return err
}

// TestDirectoryIsWatched: a member whose files are not where they were opened
// ends, in a group of one and as a follower.
func TestDirectoryIsWatched(t *testing.T) {
	t.Parallel()
	for name, harm := range map[string]func(dir string) error{
		"removed":          os.RemoveAll,
		"log replaced":     func(dir string) error { return replaceByCopy(filepath.Join(dir, storeName)) },
		"journal replaced": func(dir string) error { return replaceByCopy(filepath.Join(dir, journalName)) },
		"snapshots moved away": func(dir string) error {
			return os.Rename(filepath.Join(dir, snapshotsName), filepath.Join(dir, "away"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Parallel(t, func(t *testing.T) {
				n := newGroup(t, 1)[0]
				apply(t, []*node{n}, "a")
				if err := harm(n.cfg.Dir); err != nil {
					t.Fatal(err)
				}
				err := awaitFatal(t, n)
				wantCode(t, err, dfs.Internal)
				if !strings.Contains(err.Error(), n.cfg.Dir) || !strings.Contains(err.Error(), raftdir.RejoinAdvice) {
					t.Errorf("it ends with %v", err)
				}
			})
		})
	}
}

func replaceByCopy(path string) error {
	content, err := os.ReadFile(path)
	return errors.Join(err, os.Remove(path), os.WriteFile(path, content, 0o600))
}

// TestCheckIsAsked: what Config.Check finds, and that it hangs, takes a member
// out of the group; the others go on without it.
func TestCheckIsAsked(t *testing.T) {
	t.Parallel()
	gone := errors.New("the directory is gone")
	for want, check := range map[string]func() error{
		gone.Error():                func() error { return gone },
		"has not responded for 10s": func() error { time.Sleep(time.Minute); return nil },
	} {
		t.Run(want, func(t *testing.T) {
			virtual.Parallel(t, func(t *testing.T) {
				nodes := newGroup(t, 3)
				follower := others(nodes, leaderOf(t, nodes...))[0]
				follower.stop()
				follower.cfg.Check = check
				follower.start()
				if err := awaitFatal(t, follower); !strings.Contains(err.Error(), want) {
					t.Errorf("it ends with %v", err)
				}
				apply(t, others(nodes, follower), "b")
				for _, n := range others(nodes, follower) {
					select {
					case err := <-n.fatal:
						t.Errorf("%s ends, too: %v", n.cfg.ID, err)
					default:
					}
				}
			})
		})
	}
}
