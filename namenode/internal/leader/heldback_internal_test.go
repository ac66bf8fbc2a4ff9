package leader

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/plan"
)

func TestWhatEndsTheHoldOnGarbage(t *testing.T) {
	for name, end := range map[string]func(t *testing.T, d *Leader, held int64){
		"the operator": func(t *testing.T, d *Leader, held int64) {
			if released := d.HeldBack.Release(); released != held {
				t.Errorf("%d of %d bytes are released", released, held)
			}
		},
		"an upload that needs the space": func(t *testing.T, d *Leader, held int64) {
			free := d.nodes()[0].Free
			if _, err := d.Flights.Place(plan.PlaceRequest{Chunks: 1, ChunkSize: free + held, Replication: 2}, false); dfs.CodeOf(err) != dfs.NoSpace || d.HeldBack.Bytes() != held {
				t.Errorf("an upload that would not fit anyway: %v", err)
			}
			for range 2 { // also while the garbage is being deleted
				if _, err := d.Flights.Place(plan.PlaceRequest{Chunks: 1, ChunkSize: free + 1, Replication: 2}, false); dfs.CodeOf(err) != dfs.OverLimit {
					t.Errorf("an upload that would fit: %v", err)
				}
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := lead(t, nil)
				nodes := l.start("dn1", "dn2")
				chunk := l.put("/f", nodes...)
				time.Sleep(5 * time.Second)
				l.apply(&fsm.RaiseLevel{Level: fsm.MaxLevel, Needs: "x"})
				l.apply(&fsm.NoteBackups{Complete: l.Freeze().AppliedIndex()})
				l.apply(&fsm.Delete{Path: pathOf("/f")})
				time.Sleep(3 * l.settings().Duration(clusterconfig.ReclaimGrace))
				held := l.HeldBack.Bytes()
				if held == 0 || !nodes[0].holds(chunk) || !nodes[1].holds(chunk) {
					t.Fatalf("it is not held back; %d bytes are", held)
				}
				end(t, l.Leader, held)
				time.Sleep(10 * time.Second)
				if l.HeldBack.Bytes() != 0 || nodes[0].holds(chunk) || nodes[1].holds(chunk) {
					t.Error("it is still there")
				}
			})
		})
	}
}

func TestAnUploadWaitsForTheSpaceOfAFileThatWasJustDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := lead(t, nil)
		l.put("/f", l.start("dn1", "dn2")...)
		time.Sleep(5 * time.Second)
		upload := plan.PlaceRequest{Chunks: 1, ChunkSize: l.nodes()[0].Free + 1, Replication: 2}
		if _, err := l.Flights.Place(upload, false); dfs.CodeOf(err) != dfs.NoSpace {
			t.Fatalf("before the deletion: %v", err)
		}
		l.apply(&fsm.Delete{Path: pathOf("/f")})
		if _, err := l.Flights.Place(upload, false); dfs.CodeOf(err) != dfs.OverLimit {
			t.Errorf("after the deletion: %v", err)
		}
	})
}

func TestNothingIsHeldBackWhenMemoryIsShort(t *testing.T) {
	g := newFakeGroup(t)
	g.apply(&fsm.Mkdir{Path: pathOf("/d")})
	state := g.Freeze()
	for limit, holds := range map[int64]bool{0: true, 2 * state.Weight(): true, state.Weight(): false} {
		g.self.StateBytes = limit
		held := newHeldBack(g.group())
		if got := held.hold(state, 0).Since > 0; got != holds {
			t.Errorf("with %d of %d bytes, garbage is held back: %t", state.Weight(), limit, got)
		}
	}
}

func TestAllGarbageIsHeldBackUntilTheSettingsAreKnown(t *testing.T) {
	g := newFakeGroup(t)
	for _, known := range []bool{false, true} {
		leader := g.group()
		g.self.SetSettingsComplete(known)
		if got := newHeldBack(leader).hold(g.Freeze(), 0).ForNewestBackup; got != known {
			t.Errorf("the settings are known: %t; only the chunks of backups are held back: %t", known, got)
		}
	}
}

func TestNoBackupGetsOldWhileTheTimeIsInDoubt(t *testing.T) {
	g := newFakeGroup(t)
	for _, timely := range []bool{false, true} {
		leader := g.group()
		if !timely {
			leader.Clock = g.clockWith(ClockUnconfirmed)
		}
		after := newHeldBack(leader).hold(g.Freeze(), 0).ForBackupsAfter
		if after.IsZero() || (time.Since(after) < 25*time.Hour) != timely {
			t.Errorf("the time is confirmed: %t; garbage is held back for the backups after %s", timely, after)
		}
	}
}

func TestAShorterGraceHoldsNothingBackForDownloads(t *testing.T) {
	g := newFakeGroup(t)
	for grace, holds := range map[time.Duration]bool{0: false, time.Second: false, defaultGrace: true, time.Hour: true} {
		leader := g.group()
		leader.self.SetSettings(testSettings().With(clusterconfig.ReclaimGrace, grace.String()))
		if got := newHeldBack(leader).hold(g.Freeze(), 0).ForDownloads != nil; got != holds {
			t.Errorf("with a grace of %s, chunks are held back for downloads: %t", grace, got)
		}
	}
}

func TestADiskCountsAsFailingUntilItsFreeSpaceIsKnown(t *testing.T) {
	var disks Disks
	for i, step := range []struct {
		reason string
		want   int64
	}{{"", 0}, {"full", 0}, {"silent", 7}, {"", 7}, {"", 0}} {
		disks.Record(1, &protocol.HeartbeatRequest{Vitals: &health.Vitals{Disks: []health.Disk{{Used: 100}, {Used: 7, Reason: step.reason}}}}, time.Now())
		if got := disks.BytesOnFailing(1); got != step.want {
			t.Errorf("after heartbeat %d, %d bytes are on failing disks, want %d", i, got, step.want)
		}
	}
}
