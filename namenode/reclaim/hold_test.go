package reclaim

import (
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/storage"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func (w *world) backUp() { w.Apply(&fsm.NoteBackups{Begun: w.Index, Complete: w.Index}) }

func (w *world) pass(d time.Duration) {
	w.Time = w.Time.Add(d)
	w.report(1, nil, nil)
}

func TestGarbageIsHeldBack(t *testing.T) {
	const overADay = storage.GarbageHold + time.Hour
	for name, test := range map[string]struct {
		forNewestBackup bool
		then            func(*world, []dfs.ChunkID) orders
	}{
		"for a day, whatever backups follow": {false, func(w *world, _ []dfs.ChunkID) orders {
			w.backUp()
			w.pass(storage.GarbageHold)
			return nil
		}},
		"each chunk for its own day": {false, func(w *world, ids []dfs.ChunkID) orders {
			w.pass(overADay / 2)
			w.write("/later", 3)
			w.remove("/later")
			w.pass(overADay / 2)
			return orders{1: ids, 2: ids}
		}},
		"anew when the clock is set": {false, func(w *world, _ []dfs.ChunkID) orders {
			w.Time = w.Time.AddDate(1, 0, 0)
			w.Apply(&fsm.SetClock{})
			return nil
		}},
		"not on a node that drains": {false, func(w *world, ids []dfs.ChunkID) orders {
			w.Apply(&fsm.SetService{Node: 1, Service: fsm.Draining})
			return orders{1: ids}
		}},
		"not on a node that is nearly full": {false, func(w *world, ids []dfs.ChunkID) orders {
			w.disks[2].used = 5 << 39
			w.report(2, nil, nil)
			return orders{2: ids}
		}},
		"for a backup while the next is only begun": {true, func(w *world, _ []dfs.ChunkID) orders {
			w.Apply(&fsm.NoteBackups{Begun: w.Index})
			return nil
		}},
		"for a backup until the next is complete": {true, func(w *world, ids []dfs.ChunkID) orders {
			w.backUp()
			return orders{1: ids, 2: ids}
		}},
		"for a backup, but not what is newer": {true, func(w *world, _ []dfs.ChunkID) orders {
			ids := w.write("/new", 3)
			w.remove("/new")
			return orders{1: ids, 2: ids}
		}},
		"for a backup, but no longer than a day": {true, func(w *world, ids []dfs.ChunkID) orders {
			w.pass(overADay)
			return orders{1: ids, 2: ids}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 3)
			w.Apply(&fsm.RaiseLevel{Level: fsm.MaxLevel, Needs: "x"})
			ids := w.write("/f", 5)
			w.backUp()
			w.remove("/f")
			want := test.then(w, ids)
			w.Reload()
			limits := wide()
			limits.Hold = Hold{Since: w.Freeze().YoungGarbageSince(), ForNewestBackup: test.forNewestBackup}
			wantPlan(t, byNode(Plan(w.Freeze(), w.Index, NewLedger(time.Minute), limits, new(Cursor))), want)
		})
	}
}

func TestGarbageOfAnEarlierLevelGetsItsDay(t *testing.T) {
	w := newWorld(t, 3)
	w.Apply(&fsm.RaiseLevel{Level: 8, Needs: "x"})
	w.write("/f", 5)
	w.remove("/f")
	held := func() int64 { return Hold{Since: w.Freeze().YoungGarbageSince()}.Bytes(w.Freeze())[1] }
	before := held()
	w.Apply(&fsm.RaiseLevel{Level: fsm.MaxLevel, Needs: "x"})
	w.pass(storage.GarbageHold)
	after := held()
	w.pass(time.Hour)
	if before == 0 || after != before || held() != 0 {
		t.Errorf("%d bytes are held back at level 8, %d a day later, and %d in the end", before, after, held())
	}
}
