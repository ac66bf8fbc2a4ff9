package cluster

import (
	"context"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// TestNobodyJoinsMeanwhile: what was found out about all members holds until it
// was acted on.
func TestNobodyJoinsMeanwhile(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		leader := newGroup(t, 1)[0]
		joiner := newJoiner(t, "nn2")
		ctx := testContext(t)
		err := leader.Steady(ctx, func() error {
			short, cancel := context.WithTimeout(ctx, 300*time.Millisecond)
			defer cancel()
			if err := leader.Join(short, "nn2", joiner.RaftAddr()); err == nil {
				t.Errorf("somebody joined meanwhile")
			}
			if members, err := leader.Members(); err != nil || len(members) != 1 {
				t.Errorf("%v %v", members, err)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		if err := leader.Join(ctx, "nn2", joiner.RaftAddr()); err != nil {
			t.Errorf("afterwards: %v", err)
		}
		wantCode(t, joiner.Steady(ctx, func() error { t.Errorf("a node that does not lead is asked"); return nil }), dfs.NotLeader)
	})
}

// TestFounded: only who made the group has founded it, and only in that run.
func TestFounded(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		leader := newGroup(t, 1)[0]
		if !leader.Founded() {
			t.Errorf("the first of a group has not founded it")
		}
		joiner := newJoiner(t, "nn2")
		ctx := testContext(t)
		if err := leader.Join(ctx, "nn2", joiner.RaftAddr()); err != nil {
			t.Fatal(err)
		}
		awaitVoter(t, leader, "nn2")
		if joiner.Founded() {
			t.Errorf("one that was let in has founded the group")
		}
		leader.stop()
		if leader.start(); leader.Founded() {
			t.Errorf("one that was started again has founded the group")
		}
	})
}
