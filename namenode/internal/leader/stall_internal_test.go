package leader

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// TestStallCountsAgainstNobody runs the rounds of a leader by hand, so that it can pause
// for a day. Nobody gives a sign of life, and each must get its time after the pause.
func TestStallCountsAgainstNobody(t *testing.T) {
	// Each prepares something that expires after limit.
	for name, c := range map[string]struct {
		limit   time.Duration
		prepare func(*testing.T, *fakeGroup, *Leader) (round func(), expired func() bool)
	}{
		"a DataNode": {DefaultConfig().SuspectAfter, func(_ *testing.T, f *fakeGroup, d *Leader) (func(), func() bool) {
			f.register("dn1")
			f.apply(&fsm.Heartbeats{Reports: []fsm.NodeReport{{Node: 1, Incarnation: 1, Seq: 1}}})
			return d.Liveness.evaluate, func() bool { return f.node("dn1").Liveness != fsm.Up }
		}},
		"a session": {10 * time.Second, func(_ *testing.T, f *fakeGroup, d *Leader) (func(), func() bool) {
			f.apply(&fsm.TakeLease{Seconds: 10})
			return (&leases{group: d.group}).round, func() bool { return len(f.proposed) > 0 }
		}},
		"an upload": {firstByte, func(_ *testing.T, f *fakeGroup, d *Leader) (func(), func() bool) {
			f.register("dn1")
			f.apply(&fsm.Heartbeats{Reports: []fsm.NodeReport{{Node: 1, Incarnation: 1, Seq: 1}}})
			f.apply(&fsm.BeginUpload{Path: pathOf("/f"), ChunkSize: dfs.MinChunkSize, Replication: 1, Targets: [][]fsm.NodeNum{{1}}})
			return func() { d.uploads.expire(time.Hour, d.Stock.has) }, func() bool { return len(f.proposed) > 0 }
		}},
		"a recalled delegation": {revokeAfter, func(t *testing.T, f *fakeGroup, d *Leader) (func(), func() bool) {
			f.apply(&fsm.Mkdir{Path: pathOf("/a")})
			holder := access.Caller{Session: dfs.Session{Token: f.apply(&fsm.TakeLease{Seconds: 1}).ID}}
			if _, err := f.Propose(t.Context(), &fsm.Delegate{Dir: pathOf("/a")}, fsm.RequestInfo{By: holder}); err != nil {
				t.Fatal(err)
			}
			if err := d.Delegations.beginRecall(d.Delegations.all()); err != nil {
				t.Fatal(err)
			}
			return d.Delegations.round, func() bool { return len(d.Delegations.all()) == 0 }
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeGroup(t)
				f.apply(&fsm.RaiseLevel{Level: fsm.MaxLevel, Needs: fsm.FirstVersionOf(fsm.MaxLevel)})
				d := f.newLeader(t.Context(), DefaultConfig(), f, noDataNodes{})
				round, expired := c.prepare(t, f, d)
				f.proposed = nil
				run := func(length time.Duration) {
					for began := time.Now(); time.Since(began) < length; time.Sleep(tickInterval) {
						round() // first, as it may be after a pause
						d.tick()
					}
				}
				run(tickInterval)
				time.Sleep(24 * time.Hour)
				run(c.limit - time.Second)
				if expired() {
					t.Fatal("the leader's own pause was counted")
				}
				run(2 * time.Second)
				if !expired() {
					t.Error("it does not expire after the pause")
				}
			})
		})
	}
}

// slowLog holds proposals back, as a slow fsync of the leader does.
type slowLog struct {
	Proposer
	delay atomic.Int64
}

func (s *slowLog) Propose(ctx context.Context, command fsm.Command, request fsm.RequestInfo) (fsm.Result, error) {
	time.Sleep(time.Duration(s.delay.Swap(0)))
	return s.Proposer.Propose(ctx, command, request)
}

// TestWaitingHeartbeatIsNoSilence: a DataNode sends no heartbeat while its last one waits for the log.
func TestWaitingHeartbeatIsNoSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeGroup(t)
		f.register("dn1")
		f.proposed = nil
		log := &slowLog{Proposer: f}
		d := f.newLeader(t.Context(), DefaultConfig(), log, noDataNodes{})
		go d.Reports.collect()
		go Every(t.Context(), time.Second, d.Liveness.evaluate)
		log.delay.Store(int64(time.Minute))
		report := Report{Node: 1, Incarnation: 1, Seq: 1, Instance: f.node("dn1").Instance}
		if _, err := d.Reports.Take(t.Context(), report); err != nil {
			t.Fatal(err)
		}
		time.Sleep(d.config.SuspectAfter - time.Second)
		if proposals := f.entries(); proposals != 1 {
			t.Errorf("the wait for the log was counted as silence: %d proposals", proposals)
		}
		time.Sleep(3 * time.Second)
		if f.node("dn1").Liveness != fsm.Suspect {
			t.Error("the silence after it is not counted")
		}
	})
}
