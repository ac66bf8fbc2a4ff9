package gc

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/commands"
)

type cmds = map[fsm.NodeNum][]dfs.ChunkID

func wantPlan(t *testing.T, got, want cmds) {
	t.Helper()
	if !maps.EqualFunc(got, want, slices.Equal) {
		t.Errorf("planned %v; want %v", got, want)
	}
}

// TestPlan has a case for each trap: what must not be deleted, and why it
// could be taken for garbage.
func TestPlan(t *testing.T) {
	tests := map[string]func(*world) cmds{
		"a deleted file": func(w *world) cmds {
			ids := w.write("/f", 3)
			w.write("/kept", 3)
			w.remove("/f")
			return cmds{1: ids, 2: ids}
		},
		"a file in use": func(w *world) cmds {
			w.write("/f", 3)
			return nil
		},
		"a renamed file": func(w *world) cmds {
			w.write("/f", 1)
			w.Apply(&fsm.Rename{From: w.path("/f"), To: w.path("/g")})
			return nil
		},
		"an upload in flight, its chunks reported": func(w *world) cmds {
			_, ids := w.begin("/f", 3)
			w.report(1, ids, nil)
			return nil
		},
		"an upload half committed": func(w *world) cmds {
			upload, ids := w.begin("/f", 3)
			w.report(1, ids, nil)
			w.Apply(&fsm.Commit{Upload: upload, Chunks: []fsm.StoredChunk{{ID: ids[0], Size: 1, Nodes: []fsm.NodeNum{1, 2}}}})
			return nil
		},
		"an upload given up": func(w *world) cmds {
			upload, ids := w.begin("/f", 3)
			w.report(1, ids[:2], nil)
			w.Apply(&fsm.AbortUpload{Upload: upload})
			return cmds{1: ids[:2]}
		},
		"a chunk that arrives after its upload was given up": func(w *world) cmds {
			upload, ids := w.begin("/f", 3)
			w.Apply(&fsm.AbortUpload{Upload: upload})
			w.report(2, ids[1:], nil)
			return cmds{2: ids[1:]}
		},
		"an unconfirmed replica, which may still be on its way": func(w *world) cmds {
			upload, ids := w.begin("/f", 2)
			w.report(1, ids, nil)
			w.commit(upload, ids)
			w.remove("/f")
			return cmds{1: ids}
		},
		"a replica that is there no more": func(w *world) cmds {
			ids := w.write("/f", 1)
			w.remove("/f")
			w.report(1, nil, ids)
			return cmds{2: ids}
		},
		"a returning node before its inventory": func(w *world) cmds {
			ids := w.write("/f", 1)
			w.report(1, []dfs.ChunkID{50}, nil)
			w.remove("/f")
			w.restart(1)
			return cmds{2: ids}
		},
		"a returning node after its inventory": func(w *world) cmds {
			ids := w.write("/f", 1)
			w.remove("/f")
			w.restart(1)
			w.report(1, nil, nil) // its digest proves it
			return cmds{1: ids, 2: ids}
		},
		"a node whose reports do not add up": func(w *world) cmds {
			ids := w.write("/f", 1)
			w.remove("/f")
			w.disks[1].chunks[77] = true // which it has not reported
			w.report(1, nil, nil)
			return cmds{2: ids}
		},
		"a suspect node": func(w *world) cmds {
			ids := w.write("/f", 1)
			w.remove("/f")
			w.liveness(1, fsm.Suspect)
			return cmds{2: ids}
		},
		"a node that is down": func(w *world) cmds {
			ids := w.write("/f", 1)
			w.remove("/f")
			w.liveness(1, fsm.Down)
			return cmds{2: ids}
		},
		"a node that knows the short heartbeat only": func(w *world) cmds {
			upload, ids := w.begin("/f", 1)
			w.Apply(&fsm.AbortUpload{Upload: upload})
			num := w.Apply(&fsm.RegisterNode{ID: "short", Instance: "x"}).Node
			w.disks[num] = &disk{registration: fsm.RegisterNode{ID: "short"}, chunks: make(map[dfs.ChunkID]bool)}
			w.report(num, ids, nil)
			return nil
		},
		"a draining node": func(w *world) cmds {
			ids := w.write("/f", 1)
			w.remove("/f")
			w.Apply(&fsm.SetService{Node: 1, Service: fsm.Draining})
			return cmds{1: ids, 2: ids}
		},
		"an ID never handed out": func(w *world) cmds {
			w.write("/f", 1)
			w.report(1, []dfs.ChunkID{2, 1000}, nil)
			return nil
		},
		"an ID never handed out, which the counter has passed": func(w *world) cmds {
			w.report(1, []dfs.ChunkID{2}, nil)
			w.write("/f", 5)
			return nil
		},
		"chunks of a history that was given up": func(w *world) cmds {
			_, open := w.begin("/open", 2)
			w.report(1, open, nil)
			after := w.Freeze().AppliedIndex()
			lost := open[1] + 1 // handed out later, as far as anybody knows
			state := w.Freeze()
			state.Renew(fsm.Renewal{Member: fsm.Member{ID: "nn1"}})
			w.Replace(state)
			w.report(1, []dfs.ChunkID{lost, lost + 500}, nil)
			ids := w.write("/f", 1) // what is deleted afterwards is deleted as ever
			w.report(1, nil, nil)
			w.remove("/f")
			if w.Freeze().AppliedIndex() <= after || len(w.Freeze().Lost()) != 1 {
				w.t.Fatalf("lost are %v", w.Freeze().Lost())
			}
			return cmds{1: ids, 2: ids}
		},
		"a forgotten node": func(w *world) cmds {
			w.Apply(&fsm.RaiseLevel{Level: fsm.MaxLevel, Needs: "x"})
			ids := w.write("/f", 1)
			w.report(1, []dfs.ChunkID{ids[0], 1000}, nil)
			w.remove("/f")
			w.liveness(1, fsm.Down)
			w.Apply(&fsm.ForgetNode{Node: 1})
			return cmds{2: ids}
		},
		"a chunk forgotten, which comes back": func(w *world) cmds {
			ids := w.write("/f", 1)
			w.remove("/f")
			w.report(1, nil, ids)
			w.report(2, nil, ids)
			w.report(1, ids, nil)
			return cmds{1: ids}
		},
	}
	for name, build := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 2)
			want := build(w)
			wantPlan(t, w.plan(), want)
			if got := Plan(w.Freeze(), 0, new(commands.Pending), wide(), new(Cursor)); len(got) != 0 {
				t.Errorf("planned before anything was old enough: %v", got)
			}
		})
	}
}

// Exactly what was garbage at the cutoff is old enough, whatever the clocks of
// the leaders said: the next entry may carry the same time, or an earlier one.
func TestCutoffIsExact(t *testing.T) {
	w := newWorld(t, 2)
	first, second := w.write("/f", 1), w.write("/g", 1)
	upload, third := w.begin("/h", 1)
	w.Apply(&fsm.AbortUpload{Upload: upload})
	w.remove("/f")
	deleted := w.Index
	w.remove("/g") // the clock has not moved
	w.Time = w.Time.AddDate(0, 1, 0)
	w.report(1, third, nil) // an orphan
	arrived := w.Index
	w.Time = w.Time.AddDate(0, -2, 0)
	w.report(2, nil, nil)
	for cutoff, want := range map[uint64]cmds{
		deleted - 1: nil,
		deleted:     {1: first, 2: first},
		deleted + 1: {1: slices.Concat(first, second), 2: slices.Concat(first, second)},
		arrived:     {1: slices.Concat(first, second, third), 2: slices.Concat(first, second)},
	} {
		wantPlan(t, byNode(Plan(w.Freeze(), cutoff, new(commands.Pending), wide(), new(Cursor))), want)
	}
}

// What was ordered is not planned again before its deadline, and counts as
// under way.
func TestPlanBesidesTheQueue(t *testing.T) {
	w := newWorld(t, 2)
	ids := w.write("/f", 5)
	w.remove("/f")
	now := time.Now()
	queue := commands.New(time.Now())
	limits := Limits{Look: 100, PerNode: 3}
	plan := func() cmds { return byNode(Plan(w.Freeze(), w.Index, queue.Pending(), limits, new(Cursor))) }
	round := func() cmds {
		commands := Plan(w.Freeze(), w.Index, queue.Pending(), limits, new(Cursor))
		queue.Add(now, Commands(commands)...)
		return byNode(commands)
	}
	wantPlan(t, round(), cmds{1: ids[:3], 2: ids[:3]})
	wantPlan(t, plan(), nil)
	if got := w.take(queue, now, 1); !slices.Equal(got, ids[:3]) {
		t.Errorf("took %v", got)
	}
	w.report(1, nil, ids[:2])
	w.settle(queue, now.Add(commands.Timeout-1))
	wantPlan(t, plan(), cmds{1: ids[3:]})
	w.settle(queue, now.Add(commands.Timeout))
	w.settle(queue, now.Add(commands.Timeout+commands.Pause))
	wantPlan(t, plan(), cmds{1: ids[2:], 2: ids[:3]})
}

// A round looks at so much and no more; the next one goes on from there, and
// garbage and orphans do not keep each other waiting.
func TestRoundsGoOnWhereTheLastOneStopped(t *testing.T) {
	w := newWorld(t, 3)
	upload, late := w.begin("/late", 6)
	w.Apply(&fsm.AbortUpload{Upload: upload})
	w.report(1, late[:2], nil)
	w.report(3, late[2:], nil)
	ids := w.write("/f", 5)
	w.remove("/f")
	var cursor Cursor
	queue := commands.New(time.Now())
	want := []cmds{
		{1: {ids[0], ids[1], late[0], late[1]}, 2: ids[:2]},
		{1: ids[2:4], 2: ids[2:4], 3: late[2:4]},
		{1: ids[4:], 2: ids[4:], 3: late[4:]},
		nil,
	}
	for i := range want {
		plan := Plan(w.Freeze(), w.Index, queue.Pending(), Limits{Look: 2, PerNode: 100}, &cursor)
		wantPlan(t, byNode(plan), want[i])
		queue.Add(time.Now(), Commands(plan)...)
	}
	// Again from the beginning, within few rounds, when nothing came of it.
	again := make(map[fsm.NodeNum]int)
	for range 8 {
		for _, o := range Plan(w.Freeze(), w.Index, new(commands.Pending), Limits{Look: 2, PerNode: 100}, &cursor) {
			again[o.Node] += len(o.Chunks)
		}
	}
	if again[1] < 7 || again[2] < 5 || again[3] < 4 {
		t.Errorf("planned again: %v", again)
	}
}

// A node that has all it can have does not keep the others waiting, nor is it
// left out when it has room again.
func TestFullNode(t *testing.T) {
	w := newWorld(t, 3)
	upload, late := w.begin("/late", 9)
	w.Apply(&fsm.AbortUpload{Upload: upload})
	for num := range w.disks {
		w.report(num, late[:3*num], nil)
	}
	var cursor Cursor
	left := map[fsm.NodeNum]int{1: 3, 2: 6, 3: 9}
	for round := 0; len(left) > 0; round++ {
		if round == 20 {
			t.Fatalf("left: %v", left)
		}
		for _, o := range Plan(w.Freeze(), w.Index, new(commands.Pending), Limits{Look: 100, PerNode: 2}, &cursor) {
			if len(o.Chunks) > 2 {
				t.Fatalf("%d chunks for node %d", len(o.Chunks), o.Node)
			}
			if left[o.Node] -= len(o.Chunks); left[o.Node] == 0 {
				delete(left, o.Node)
			}
			w.report(o.Node, nil, o.Chunks)
		}
	}
}

// TestRandomReclaim lets files, uploads and nodes come and go while plans are
// carried out late, and makes sure of what must never happen.
func TestRandomReclaim(t *testing.T) {
	seed := uint64(time.Now().UnixNano())
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 1))
	w := newWorld(t, 2)
	queue, cursor, now := commands.New(time.Now()), new(Cursor), time.Now()
	type open struct {
		id  dfs.UploadID
		ids []dfs.ChunkID
	}
	var uploads []open
	var late []Command // what a node was told and has not carried out
	unreported := make(map[fsm.NodeNum][]dfs.ChunkID)
	names := []string{"/a", "/b", "/c", "/d"}
	deleted := 0
	for range 2000 {
		now = now.Add(time.Duration(random.IntN(5000)) * time.Millisecond)
		num := fsm.NodeNum(1 + random.IntN(2))
		switch random.IntN(9) {
		case 0:
			name := names[random.IntN(len(names))]
			if _, err := w.Freeze().Stat(w.path(name)); err == nil {
				w.remove(name)
			}
			id, ids := w.begin(name, 1+random.IntN(4))
			uploads = append(uploads, open{id, ids})
		case 1, 2:
			if len(uploads) == 0 {
				continue
			}
			u := uploads[0]
			uploads = uploads[1:]
			upload, err := w.Freeze().Upload(u.id)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := w.Freeze().Stat(w.path(upload.Path)); err == nil || random.IntN(3) == 0 {
				w.Apply(&fsm.AbortUpload{Upload: u.id})
			} else {
				w.commit(u.id, u.ids[:1+random.IntN(len(u.ids))])
			}
			w.report(num, u.ids, nil) // also what was given up or left out
			unreported[3-num] = append(unreported[3-num], u.ids...)
		case 3:
			if len(uploads) > 0 {
				w.report(num, uploads[0].ids, nil)
			}
		case 4:
			w.restart(num)
		case 5:
			w.report(num, unreported[num], nil)
			unreported[num] = nil
		case 6, 7:
			w.settle(queue, now)
			queue.Add(now, Commands(Plan(w.Freeze(), max(w.Index, 20)-uint64(random.IntN(20)), queue.Pending(), Limits{Look: 10, PerNode: 4}, cursor))...)
			if ids := w.take(queue, now, num); len(ids) > 0 {
				late = append(late, Command{num, ids})
			}
		case 8:
			if len(late) == 0 {
				continue
			}
			at := random.IntN(len(late))
			o := late[at]
			late = slices.Delete(late, at, at+1)
			w.report(o.Node, nil, o.Chunks)
			deleted += len(o.Chunks)
			w.checkFiles()
		}
		if t.Failed() {
			return
		}
	}
	if deleted < 20 {
		t.Errorf("only %d replicas were deleted", deleted)
	}
	for _, u := range uploads {
		w.Apply(&fsm.AbortUpload{Upload: u.id})
	}
	for num, ids := range unreported {
		w.report(num, ids, nil)
	}
	for round := 0; ; round++ {
		garbage, orphans := w.Freeze().Reclaimable()
		if garbage+orphans == 0 {
			return
		}
		if round == 1000 {
			t.Fatalf("%d chunks and %d orphans are never deleted", garbage, orphans)
		}
		now = now.Add(time.Minute)
		w.settle(queue, now)
		queue.Add(now, Commands(Plan(w.Freeze(), w.Index, queue.Pending(), Limits{Look: 10, PerNode: 4}, cursor))...)
		for num := range w.disks {
			w.report(num, nil, w.take(queue, now, num))
		}
		w.checkFiles()
	}
}

// checkFiles makes sure that every file has the replicas that it was committed
// with, on the disks as well as in the state: only orders take any away.
func (w *world) checkFiles() {
	w.t.Helper()
	w.Freeze().Walk(func(f *fsm.File) bool {
		for _, c := range f.Contents {
			if len(c.Replicas) != 2 {
				w.t.Fatalf("%s: chunk %s is on %v", f.Path, c.ID, c.Replicas)
			}
			for _, num := range c.Replicas {
				if w.Freeze().Reported(num, c.ID) && !w.disks[num].chunks[c.ID] {
					w.t.Fatalf("%s: chunk %s was deleted on %d", f.Path, c.ID, num)
				}
			}
		}
		return true
	})
}

func TestSmallChunksCostLess(t *testing.T) {
	w := newWorld(t, 2)
	w.write("/f", 20)
	w.remove("/f")
	queue, limits := commands.New(time.Now()), Limits{Look: 100, PerNode: 2, Small: 4}
	for _, want := range []int{8, 0} {
		plan := Plan(w.Freeze(), w.Freeze().AppliedIndex(), queue.Pending(), limits, new(Cursor))
		if queue.Add(time.Now(), Commands(plan)...); len(byNode(plan)[1]) != want {
			t.Errorf("planned %v, want %d on each node", plan, want)
		}
	}
}
