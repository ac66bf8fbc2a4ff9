package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestALeaderReplacesTheSnapshotThatAMemberCannotGet(t *testing.T) {
	for name, harm := range map[string]func(older, newest string) error{ // their directories
		"damaged":         func(_, newest string) error { return os.Truncate(filepath.Join(newest, snapshotState), 10) },
		"no state":        func(_, newest string) error { return os.Remove(filepath.Join(newest, snapshotState)) },
		"no meta.json":    func(_, newest string) error { return os.Remove(filepath.Join(newest, "meta.json")) },
		"the newest gone": func(_, newest string) error { return os.RemoveAll(newest) },
		"both gone":       func(older, newest string) error { return errors.Join(os.RemoveAll(older), os.RemoveAll(newest)) },
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Parallel(t, func(t *testing.T) {
				leader := leaderOf(t, newGroup(t, 1, compact)...)
				applyMany(t, leader, "a", 20)
				snapshot(t, leader)
				applyMany(t, leader, "b", 20)
				snapshot(t, leader)
				states := leader.snapshotStates(2)
				if err := harm(filepath.Dir(states[0]), filepath.Dir(states[1])); err != nil {
					t.Fatal(err)
				}
				joiner := newNode(t, "nn2")
				joiner.cfg.Join = true
				joiner.start()
				if err := leader.Join(testContext(t), "nn2", joiner.RaftAddr()); err != nil {
					t.Fatal(err)
				}
				awaitVoter(t, leader, "nn2")
				awaitEntry(t, joiner, "b19")

				written := leader.Disk().SnapshotBytes
				if time.Sleep(5 * time.Minute); leader.Disk().SnapshotBytes != written {
					t.Error("the leader goes on writing snapshots")
				}
			})
		})
	}
}
