package cluster

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/cluster/raftdir"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// awaitFatal waits until the member ends, and makes sure that it takes part in
// nothing any more.
func awaitFatal(t *testing.T, n *node) error {
	t.Helper()
	select {
	case err := <-n.fatal:
		if _, failed := n.Apply(context.Background(), []byte("lost")); failed == nil {
			t.Error("it still takes entries")
		}
		return err
	case <-time.After(patience):
		t.Fatal("it goes on")
		return nil
	}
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
			t.Parallel()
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
	release := make(chan struct{})
	t.Cleanup(func() { close(release) })
	for name, c := range map[string]struct {
		check   func() error
		timeout time.Duration
		want    string
	}{
		"error": {func() error { return gone }, patience, gone.Error()},
		"hangs": {func() error { <-release; return nil }, 2 * time.Second, "has not responded for 2s"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			nodes := newGroup(t, 3)
			follower := others(nodes, leaderOf(t, nodes...))[0]
			// A short timeout also applies to every fsync, so it begins when nothing is left to write.
			follower.stop()
			follower.cfg.Check, follower.cfg.DiskTimeout = c.check, c.timeout
			follower.start()
			if err := awaitFatal(t, follower); !strings.Contains(err.Error(), c.want) {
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
	}
}
