package leader

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
)

func TestTrashExpiresOnlyByAConfirmedTime(t *testing.T) {
	const keep = 24 * time.Hour
	synctest.Test(t, func(t *testing.T) {
		g := newFakeGroup(t)
		g.apply(&fsm.RaiseLevel{Level: fsm.MaxLevel, Needs: "x"})
		task := &trash{group: g.group()}
		task.self.SetSettings(testSettings().With(clusterconfig.TrashExpiry, keep.String()))
		task.Clock = g.clockWith(ClockUnconfirmed)
		remove := func() {
			dir := pathOf("/d")
			g.apply(&fsm.Mkdir{Path: dir})
			g.apply(&fsm.Delete{Path: dir, Conditions: &fsm.DeleteConditions{Trash: true}})
		}
		expectAfter := func(d time.Duration, want int) {
			t.Helper()
			time.Sleep(d)
			g.apply(&fsm.Purge{}) // brings the time
			task.round()
			left := 0
			g.Freeze().TrashAfter("", func(*fsm.Trashed) bool { left++; return true })
			if left != want {
				t.Errorf("%d items are in the trash; want %d", left, want)
			}
		}
		remove()
		expectAfter(2*keep, 1)
		task.Clock = g.clockWith(ClockConfirmed)
		expectAfter(0, 0)

		// One item is dated too early, and one a year ahead.
		remove()
		g.index++
		must(g.Apply(g.index, fsm.Encode(&fsm.Purge{}, "", time.Now().AddDate(1, 0, 0))))
		remove()
		time.Sleep(2 * keep)
		g.apply(&fsm.SetClock{})
		expectAfter(keep-time.Second, 2)
		remove()
		expectAfter(time.Second, 1)
		expectAfter(keep, 0)
	})
}

func TestAShorterExpirySparesAnItemThatIsDatedAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newFakeGroup(t)
		g.apply(&fsm.RaiseLevel{Level: fsm.MaxLevel, Needs: "x"})
		task := &trash{group: g.group()}
		g.index++
		must(g.Apply(g.index, fsm.Encode(&fsm.Purge{}, "", time.Now().AddDate(1, 0, 0))))
		g.apply(&fsm.Mkdir{Path: pathOf("/d")})
		g.apply(&fsm.Delete{Path: pathOf("/d"), Conditions: &fsm.DeleteConditions{Trash: true}})
		g.apply(&fsm.SetClock{})
		time.Sleep(time.Minute)
		shortened := clusterconfig.Table(nil).Set(clusterconfig.TrashExpiry, "1s", false)
		for _, table := range []clusterconfig.Table{shortened.Spare(clusterconfig.TrashExpiry, nil, time.Now()), shortened} {
			task.self.SetSettings(clusterconfig.ValuesOn("nn1", new(health.LocalSettings), table.ResolveAll()))
			spared := trashGraceOf(task.settings())
			time.Sleep(time.Minute)
			g.apply(&fsm.Purge{}) // brings the time
			task.round()
			left := false
			g.Freeze().TrashAfter("", func(*fsm.Trashed) bool { left = true; return false })
			if left != (spared.Earlier > 0) {
				t.Errorf("with %+v, the item is in the trash: %t", spared, left)
			}
		}
	})
}
