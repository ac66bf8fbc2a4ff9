package leader

import (
	"slices"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func TestScheduledSnapshots(t *testing.T) {
	g := newFakeGroup(t)
	g.apply(&fsm.RaiseLevel{Level: fsm.MaxLevel, Needs: "x"})
	g.apply(&fsm.TakeSnapshot{Path: dfs.Root, Name: "auto-by-hand"})
	g.apply(&fsm.ScheduleSnapshots{Path: dfs.Root, Seconds: 3600, Keep: 2, KeepDaily: 2})
	d := &schedules{group: g.group()}
	expect := func(want ...string) {
		t.Helper()
		state := g.Freeze()
		if got := state.SnapshotNames(must(state.Stat(dfs.Root)).Inode); !slices.Equal(got, append([]string{"auto-by-hand"}, want...)) {
			t.Fatalf("the snapshots are %v", got)
		}
	}
	now := time.Date(2030, 1, 1, 9, 30, 0, 0, time.UTC)
	for range 3 * 48 {
		d.follow(now)
		now = now.Add(30 * time.Minute)
	}
	expect("auto-20300103T000000Z", "auto-20300104T000000Z", "auto-20300104T080000Z", "auto-20300104T090000Z")

	d = &schedules{group: g.group()} // a new leader, within the same hour
	d.follow(now)
	expect("auto-20300103T000000Z", "auto-20300104T000000Z", "auto-20300104T080000Z", "auto-20300104T090000Z")

	d.follow(now.AddDate(1, 0, 0)) // after an outage, or by a wrong clock
	expect("auto-20300104T000000Z", "auto-20300104T090000Z", "auto-20310104T093000Z")

	d.follow(now.Add(time.Hour)) // the time was set back: the one from the future takes nobody's place
	expect("auto-20300104T000000Z", "auto-20300104T090000Z", "auto-20310104T093000Z", "auto-20300104T103000Z")

	g.apply(&fsm.ScheduleSnapshots{Path: dfs.Root})
	d.follow(now.AddDate(2, 0, 0))
	expect("auto-20300104T000000Z", "auto-20300104T090000Z", "auto-20310104T093000Z", "auto-20300104T103000Z")
}
