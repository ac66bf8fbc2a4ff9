package gc

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/storage"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/commands"
)

func (w *world) backUp() { w.Apply(&fsm.NoteBackups{Begun: w.Index, Complete: w.Index}) }

func (w *world) pass(d time.Duration) {
	w.Time = w.Time.Add(d)
	w.report(1, nil, nil)
}

// forBackups is the hold of a leader whose time is confirmed.
func (w *world) forBackups() Hold {
	return Hold{Since: 1, ForNewestBackup: true, ForBackupsAfter: w.Time.Add(-storage.GarbageHold)}
}

func TestGarbageIsHeldBack(t *testing.T) {
	const overADay = storage.GarbageHold + time.Hour
	fill := func(w *world, node fsm.NodeNum, timesFree float64) {
		w.disks[node].used = int64(timesFree * (1 << 39))
		w.report(node, nil, nil)
	}
	for name, then := range map[string]func(*world, []dfs.ChunkID) cmds{
		"for the newest backup, however old": func(w *world, _ []dfs.ChunkID) cmds {
			w.pass(30 * overADay)
			return nil
		},
		"for an old backup while the next is only begun": func(w *world, _ []dfs.ChunkID) cmds {
			w.pass(overADay)
			w.Apply(&fsm.NoteBackups{Begun: w.Index})
			return nil
		},
		"for a backup of the last day": func(w *world, _ []dfs.ChunkID) cmds {
			w.backUp()
			w.pass(storage.GarbageHold - time.Minute)
			return nil
		},
		"not for an older one": func(w *world, ids []dfs.ChunkID) cmds {
			w.backUp()
			w.pass(overADay)
			return cmds{1: ids, 2: ids}
		},
		"not what is newer than the backup": func(w *world, _ []dfs.ChunkID) cmds {
			ids := w.write("/new", 3)
			w.remove("/new")
			return cmds{1: ids, 2: ids}
		},
		"anew when the clock is set": func(w *world, _ []dfs.ChunkID) cmds {
			w.backUp()
			w.Time = w.Time.AddDate(1, 0, 0)
			w.Apply(&fsm.SetClock{})
			return nil
		},
		"not on a node that drains": func(w *world, ids []dfs.ChunkID) cmds {
			w.Apply(&fsm.SetService{Node: 1, Service: fsm.Draining})
			return cmds{1: ids}
		},
		"for the newest backup down to a fifth of the space": func(w *world, ids []dfs.ChunkID) cmds {
			fill(w, 1, 3.5)
			fill(w, 2, 4.5)
			return cmds{2: ids}
		},
		"for an older backup likewise": func(w *world, ids []dfs.ChunkID) cmds {
			w.backUp()
			fill(w, 1, 3.5)
			fill(w, 2, 4.5)
			return cmds{2: ids}
		},
		"for the newest backup, although older ones have filled the node": func(w *world, older []dfs.ChunkID) cmds {
			w.write("/next", 5)
			w.backUp()
			w.remove("/next")
			w.disks[1].used = 4<<39 + 1 // a fifth is free without the older garbage
			w.report(1, nil, nil)
			return cmds{1: older}
		},
		"although scratch files have filled the node": func(w *world, _ []dfs.ChunkID) cmds {
			scratch := w.write("/scratch", 3)
			w.remove("/scratch")
			w.disks[1].used = 4<<39 + 1 // a fifth is free once they are gone
			w.report(1, nil, nil)
			return cmds{1: scratch, 2: scratch}
		},
	} {
		for _, level := range []uint64{dfs.HoldLevel, fsm.MaxLevel} {
			t.Run(fmt.Sprint(name, " at level ", level), func(t *testing.T) {
				w := newWorld(t, 3)
				w.Apply(&fsm.RaiseLevel{Level: level, Needs: "x"})
				ids := w.write("/f", 5)
				w.backUp()
				w.remove("/f")
				want := then(w, ids)
				w.Reload()
				limits := wide()
				limits.Hold = w.forBackups()
				limits.Census = limits.Hold.Count(w.Freeze())
				wantPlan(t, byNode(Plan(w.Freeze(), w.Index, new(commands.Pending), limits, new(Cursor))), want)
			})
		}
	}
}

func TestScratchFilesSinceTheCensusCostABackupNothing(t *testing.T) {
	w := newWorld(t, 3)
	w.Apply(&fsm.RaiseLevel{Level: fsm.MaxLevel, Needs: "x"})
	w.write("/f", 5)
	w.backUp()
	w.remove("/f")
	limits := wide()
	limits.Hold = w.forBackups()
	limits.Census = limits.Hold.Count(w.Freeze())
	scratch := w.write("/scratch", 3)
	w.remove("/scratch")
	w.disks[1].used = 4<<39 + 1 // a fifth is free once they are gone
	w.report(1, nil, nil)
	wantPlan(t, byNode(Plan(w.Freeze(), w.Index, new(commands.Pending), limits, new(Cursor))), cmds{1: scratch, 2: scratch})
}

func TestANodeThatHasRecoveredSinceTheCensusKeepsItsGarbage(t *testing.T) {
	for name, c := range map[string]struct{ before, after func(*world) }{
		"it was starting": {
			func(w *world) {
				d := w.disks[1]
				d.seq++
				w.Apply(&fsm.Heartbeats{Reports: []fsm.NodeReport{{Node: 1, Incarnation: d.registration.Incarnation, Seq: d.seq}}})
			},
			func(w *world) { w.report(1, nil, nil) },
		},
		"it was draining": {
			func(w *world) { w.Apply(&fsm.SetService{Node: 1, Service: fsm.Draining}) },
			func(w *world) { w.Apply(&fsm.SetService{Node: 1, Service: fsm.InService}) },
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 3)
			w.Apply(&fsm.RaiseLevel{Level: fsm.MaxLevel, Needs: "x"})
			w.write("/f", 5)
			w.backUp()
			w.remove("/f")
			c.before(w)
			limits := wide()
			limits.Hold = w.forBackups()
			limits.Census = limits.Hold.Count(w.Freeze())
			c.after(w)
			wantPlan(t, byNode(Plan(w.Freeze(), w.Index, new(commands.Pending), limits, new(Cursor))), nil)
		})
	}
}

func TestGarbageThatReturnsWithItsDiskIsHeldBack(t *testing.T) {
	for name, c := range map[string]struct {
		then func(*world)
		held bool
	}{
		"for the newest backup":        {func(w *world) { w.pass(2 * storage.GarbageHold) }, true},
		"for a backup of the last day": {func(w *world) { w.backUp() }, true},
		"not for an older one":         {func(w *world) { w.backUp(); w.pass(2 * storage.GarbageHold) }, false},
		"not on a node that drains":    {func(w *world) { w.Apply(&fsm.SetService{Node: 1, Service: fsm.Draining}) }, false},
	} {
		for _, level := range []uint64{dfs.HoldLevel, fsm.MaxLevel} {
			for _, awayFirst := range []bool{false, true} {
				t.Run(fmt.Sprint(name, " at level ", level, ", away before the deletion: ", awayFirst), func(t *testing.T) {
					w := newWorld(t, 3)
					w.Apply(&fsm.RaiseLevel{Level: level, Needs: "x"})
					named := w.write("/f", 2)
					w.backUp()
					scratch := w.write("/scratch", 2)
					all := slices.Concat(named, scratch)
					leave := func() {
						w.report(1, nil, all)
						w.report(2, nil, all)
					}
					if awayFirst {
						leave()
					}
					w.remove("/f")
					w.remove("/scratch")
					leave()
					w.report(1, all, nil)
					c.then(w)
					limits := wide()
					limits.Hold = w.forBackups()
					planned := byNode(Plan(w.Freeze(), w.Index, new(commands.Pending), limits, new(Cursor)))[1]
					held := c.held || level == dfs.HoldLevel && name == "not for an older one" // that level cannot date an orphan
					if slices.Contains(planned, named[0]) == held || level == fsm.MaxLevel && !slices.Contains(planned, scratch[0]) {
						t.Errorf("%v are deleted; the backup names %v", planned, named)
					}
				})
			}
		}
	}
}

// failing is the bytes on failing disks.
type failing map[fsm.NodeNum]int64

func (f failing) BytesOnFailing(num fsm.NodeNum) int64 { return f[num] }

func TestADiskThatHangsIsNotFull(t *testing.T) {
	const used = 1 << 30
	for name, c := range map[string]struct {
		onFailing, free int64
		writable, held  bool
	}{
		"the only disk hangs":          {onFailing: used, held: true},
		"the larger disk hangs":        {onFailing: used * 7 / 8, free: used / 8, writable: true, held: true},
		"the process stands still":     {free: used, held: true},
		"one hangs, the other is full": {onFailing: used / 2},
		"the only disk is full":        {},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 3)
			w.Apply(&fsm.RaiseLevel{Level: fsm.MaxLevel, Needs: "x"})
			id := w.write("/f", 1)[0]
			w.backUp()
			w.remove("/f")
			d := w.disks[1]
			w.Apply(&fsm.Heartbeats{Reports: []fsm.NodeReport{{
				Node: 1, Incarnation: d.registration.Incarnation, Seq: d.seq + 1, Used: used, Free: c.free, Writable: c.writable,
				Count: 1, Digest: dfs.Digest(0).Add(id),
			}}})
			limits := wide()
			limits.Hold = w.forBackups()
			limits.Hold.Disks = failing{1: c.onFailing}
			limits.Census = limits.Hold.Count(w.Freeze())
			if planned := Plan(w.Freeze(), w.Index, new(commands.Pending), limits, new(Cursor)); (len(planned) == 0) != c.held {
				t.Errorf("the plan is %v", planned)
			}
		})
	}
}

// downloaded is the chunks that downloads need.
type downloaded []dfs.ChunkID

func (d downloaded) MayNeed(id dfs.ChunkID) bool { return slices.Contains(d, id) }

func TestADownloadGivesWayToTheNewestBackup(t *testing.T) {
	w := newWorld(t, 3)
	w.Apply(&fsm.RaiseLevel{Level: fsm.MaxLevel, Needs: "x"})
	w.write("/f", 5)
	w.backUp()
	read := w.write("/read", 3)
	w.remove("/f")
	w.remove("/read")
	w.disks[1].used = 4<<39 + 1 // a fifth is free without the download
	w.report(1, nil, nil)
	limits := wide()
	limits.Hold = w.forBackups()
	limits.Hold.ForDownloads = downloaded(read)
	limits.Census = limits.Hold.Count(w.Freeze())
	wantPlan(t, byNode(Plan(w.Freeze(), w.Index, new(commands.Pending), limits, new(Cursor))), cmds{1: read})
}

// Files come and go between backups. The model keeps what each
// backup names. While marks need no merging, nothing else may be held back.
func TestHoldAgreesWithTheBackups(t *testing.T) {
	type backup struct {
		at     time.Time
		chunks map[dfs.ChunkID]bool
	}
	for seed, pause := range []time.Duration{time.Hour, time.Hour, time.Minute} {
		random := rand.New(rand.NewPCG(uint64(seed), 0))
		w := newWorld(t, 3)
		w.Apply(&fsm.RaiseLevel{Level: fsm.MaxLevel, Needs: "x"})
		var backups []backup
		var files [8]dfs.ChunkID
		for range 300 {
			for range random.IntN(4) {
				i := random.IntN(len(files))
				if files[i] != 0 {
					w.remove(fmt.Sprint("/", i))
				}
				files[i] = w.write(fmt.Sprint("/", i), 1)[0]
			}
			taken := backup{chunks: make(map[dfs.ChunkID]bool)}
			for _, id := range files {
				taken.chunks[id] = true
			}
			w.pass(pause)
			w.backUp()
			taken.at = w.Time
			backups = append(backups, taken)
		}
		w.pass(pause / 2)
		w.Reload()
		state, hold := w.Freeze(), w.forBackups()
		state.GarbageAfter(0, func(g fsm.Garbage) bool {
			needed := slices.ContainsFunc(backups, func(b backup) bool { return b.at.After(hold.ForBackupsAfter) && b.chunks[g.ID] })
			if held := hold.priorityOf(state, &g) != notHeld; needed && !held || held && !needed && pause == time.Hour {
				t.Errorf("seed %d: chunk %s is needed: %t, and held back: %t", seed, g.ID, needed, held)
			}
			return true
		})
	}
}

func TestABackupThatIsReportedLateIsProtected(t *testing.T) {
	w := newWorld(t, 3)
	w.Apply(&fsm.RaiseLevel{Level: fsm.MaxLevel, Needs: "x"})
	w.write("/f", 1)
	late := w.Index
	w.remove("/f")
	w.backUp()
	if w.Freeze().KnowsBackups(late, late) || w.forBackups().Bytes(w.Freeze())[1] != 0 {
		t.Fatal("the backup is known before it is reported")
	}
	w.Apply(&fsm.NoteBackups{Begun: late, Complete: late})
	if !w.Freeze().KnowsBackups(late, late) || w.forBackups().Bytes(w.Freeze())[1] == 0 {
		t.Error("nothing is held back for it")
	}
}

func TestTheStateKnowsWhichBackupsHaveLostChunks(t *testing.T) {
	w := newWorld(t, 3)
	w.Apply(&fsm.RaiseLevel{Level: fsm.MaxLevel, Needs: "x"})
	expect := func(lost int64, until time.Time) {
		t.Helper()
		w.Reload()
		state := w.Freeze()
		if got := state.NamespaceBackups().Lost; got != lost || !state.IncompleteBackups().Equal(until) {
			t.Errorf("the newest has lost %d chunks, and those until %s some; want %d and %s", got, state.IncompleteBackups(), lost, until)
		}
	}
	named := w.write("/f", 2)
	w.backUp()
	taken := w.Freeze().Clock()
	scratch := w.write("/scratch", 2)
	w.remove("/scratch")
	w.remove("/f")
	w.report(1, nil, slices.Concat(named, scratch))
	w.report(2, nil, scratch)
	expect(0, time.Time{})
	w.report(2, nil, named)
	expect(2, taken)
	w.pass(time.Hour)
	w.backUp()
	expect(0, taken)
}

func TestAnUpgradeKeepsTheBackupsOfTheLastDayWhole(t *testing.T) {
	w := newWorld(t, 3)
	w.Apply(&fsm.RaiseLevel{Level: dfs.HoldLevel, Needs: "x"})
	w.write("/f", 5)
	w.backUp()
	w.remove("/f")
	w.backUp()
	held := func() int64 { return w.forBackups().Bytes(w.Freeze())[1] }
	before := held()
	w.Apply(&fsm.RaiseLevel{Level: fsm.MaxLevel, Needs: "x"})
	w.pass(storage.GarbageHold - time.Minute)
	after := held()
	w.pass(time.Hour)
	if before == 0 || after != before || held() != 0 {
		t.Errorf("%d bytes are held back before the upgrade, %d a day later, and %d in the end", before, after, held())
	}
}
