package striping

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/commands"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/repair"
)

var (
	seedFlag = flag.Uint64("seed", 0, "of the first run of the model; 0 takes a new one")
	runsFlag = flag.Int("runs", 4, "of the model")
)

// TestModel lets users, operators and failures do what they like to a cluster. The world checks after
// each step of the cluster that no margin has fallen below what is promised.
func TestModel(t *testing.T) {
	first := *seedFlag
	if first == 0 {
		first = uint64(time.Now().UnixNano())
	}
	for seed := first; seed < first+uint64(*runsFlag) && !t.Failed(); seed++ {
		t.Logf("to repeat: go test -run '^TestModel$' -runs 1 -seed %d", seed)
		racks := [][]string{make([]string, 4), make([]string, 6), make([]string, 7), {"a", "a", "b", "b", "c", "c"}}[seed%4]
		w := newWorld(t, seed, racks...)
		w.flaky = true
		w.setPolicy("/d0", "encode-after=0s redundancy=4+2")
		w.setPolicy("/d1", "encode-after=3s redundancy=2+1")
		for range 150 {
			w.act()
			w.tick()
			w.checkSurvey()
		}
		w.finish()
	}
}

func (w *world) act() {
	dir := func() string { return fmt.Sprint("/d", w.random.IntN(5)%3) }
	file := func() dfs.Path { return w.path(fmt.Sprint(dir(), "/f", w.random.IntN(4))) }
	d := w.disks[w.random.IntN(len(w.disks))]
	var command fsm.Command // may be refused
	switch w.random.IntN(32) {
	case 0, 1, 2, 3, 4, 5:
		w.write(file().String(), 1+w.random.Int64N(5*chunkSize))
	case 6:
		command = &fsm.Delete{Path: file(), Conditions: &fsm.DeleteConditions{Trash: w.random.IntN(2) == 0}}
	case 7:
		command = &fsm.Copy{From: file(), To: file(), Replace: true}
	case 8:
		command = &fsm.Rename{From: file(), To: file(), Conditions: &dfs.Placing{Replace: true}}
	case 9:
		command = []fsm.Command{&fsm.TakeSnapshot{Path: w.path(dir()), Name: "s"}, &fsm.DeleteSnapshot{Path: w.path(dir()), Name: "s"}}[w.random.IntN(2)]
	case 10:
		w.obeyAll(false) // a trim that is under way was ordered for the old promise
		command, w.changed = &fsm.SetReplication{Path: file(), Replication: 1 + w.random.IntN(4)}, true
	case 11:
		w.setPolicy(dir(), "encode-after=1s redundancy="+[]string{"2", "3", "2+1", "3+1", "2+2", "4+2", "8+3"}[w.random.IntN(7)])
	case 12:
		w.stop(d)
	case 13, 14, 15, 16:
		d.down = false
	case 17: // a damaged replica
		if ids := slices.Sorted(maps.Keys(d.chunks)); len(ids) > 0 {
			delete(d.chunks, ids[w.random.IntN(len(ids))])
		}
	case 18:
		command = &fsm.SetService{Node: d.num, Service: fsm.Draining}
	case 19, 20, 21:
		command = &fsm.SetService{Node: d.num, Service: fsm.InService}
	case 22:
		w.restart()
	case 23:
		w.obeyAll(false)
		w.now = w.now.Add(recodeAfter)
	case 24:
		if len(w.disks) < 8 && w.random.IntN(4) == 0 {
			w.addNode("")
		}
	}
	if command != nil {
		_, _ = w.apply(command)
	}
	w.report()
}

// checkSurvey holds what fsck would say against the disks.
func (w *world) checkSurvey() {
	report := repair.Survey(repair.ViewOf(w.state()), 0, nil)
	if report.Chunks > 0 && report.Margin != w.lowestMargin() {
		w.t.Fatalf("the survey finds the margin %d, and it is %d", report.Margin, w.lowestMargin())
	}
	if wrong := w.state().Miscounted(); wrong != 0 {
		w.t.Fatalf("%d chunks are miscounted", wrong)
	}
}

// finish makes sure that a cluster whose nodes are all back keeps every promise that it still can,
// and gives all space back in the end.
func (w *world) finish() {
	w.flaky = false
	for _, d := range w.disks {
		d.down = false
		w.must(&fsm.SetService{Node: d.num, Service: fsm.InService})
	}
	w.report()
	w.now = w.now.Add(commands.Timeout)
	w.settle()
	for id, c := range w.margins() {
		if c.margin >= 0 && c.margin < c.promised {
			w.t.Fatalf("chunk %s is left with the margin %d, and %d is promised", id, c.margin, c.promised)
		}
	}
	if w.lowestMargin() >= 0 && slices.ContainsFunc(w.account("/").Waiting, func(p protocol.PolicyWaiting) bool { return p.State == protocol.WaitingConverts }) {
		w.t.Fatalf("'dfs policy wait' would wait for ever: %+v", w.account("/"))
	}
	for _, dir := range []string{"/d0", "/d1", "/d2"} {
		_, _ = w.apply(&fsm.DeleteSnapshot{Path: w.path(dir), Name: "s"}) // there may be none
		_, _ = w.apply(&fsm.Delete{Path: w.path(dir), Recursive: true})
	}
	for item := range func(yield func(*fsm.Trashed) bool) { w.state().TrashAfter("", yield) } {
		w.must(&fsm.EmptyTrash{IDs: []string{item.ID}})
	}
	if w.settle(); w.used() != 0 || w.state().StripeCount() != 0 {
		w.t.Fatalf("without any file, %d bytes and %d stripes are left", w.used(), w.state().StripeCount())
	}
}

// codedWorld has a file of 24 chunks under 4+2, as far as that fits.
func codedWorld(t *testing.T, racks ...string) *world {
	w := newWorld(t, 1, racks...)
	w.setPolicy("/d", "encode-after=0s redundancy=4+2")
	w.write("/d/f", 24*chunkSize)
	w.settle()
	return w
}

func (w *world) want(codes string, margin int, cost float64) {
	w.t.Helper()
	account := w.account("/")
	if got := float64(w.used()) / float64(account.Bytes); fmt.Sprint(w.codes()) != "map["+codes+"]" || w.lowestMargin() != margin || got < cost || got > 1.01*cost {
		w.t.Fatalf("stripes %v, margin %d, cost %.3f; want %s, %d, %.3f; %+v", w.codes(), w.lowestMargin(), got, codes, margin, cost, account)
	}
}

func (w *world) wantWaiting(dir string, causes ...string) {
	w.t.Helper()
	var got []string
	for _, waiting := range w.account(dir).Waiting {
		got = append(got, waiting.Cause)
	}
	if !slices.Equal(got, causes) {
		w.t.Fatalf("%s waits for %v, want %v", dir, got, causes)
	}
}

func TestCodesFitTheCluster(t *testing.T) {
	for _, c := range []struct {
		racks, codes string
		cost         float64
	}{
		{",,", "", 3}, {",,,", "2+2:12", 2}, {",,,,", "3+2:8", 1.666}, {",,,,,", "4+2:6", 1.5}, {",,,,,,,", "4+2:6", 1.5},
		{"a,a,a,b,b,b", "2+2:12", 2}, {"a,a,a,b,b,b,c,c", "4+2:6", 1.5}, {"a,a,a,a,a,a", "4+2:6", 1.5},
	} {
		w := codedWorld(t, strings.Split(c.racks, ",")...)
		w.want(c.codes, 2, c.cost)
		w.wantWaiting("/d")
		if report := repair.Survey(repair.ViewOf(w.state()), 1, nil); len(report.Problems) > 0 || report.Saved != 72*chunkSize-w.used() {
			t.Errorf("racks %s: %+v", c.racks, report)
		}
	}
}

func TestLostNodes(t *testing.T) {
	w := codedWorld(t, make([]string, 6)...)
	w.stop(w.disks[0])
	if w.settle(); w.done[protocol.CommandReconstruct]+w.done["*fsm.DissolveStripe"] > 0 || w.lowestMargin() != 1 {
		t.Fatalf("a reboot is not free: %v", w.done)
	}
	w.wantWaiting("/d", "datanodes_down")
	w.addNode("")
	w.settle()
	w.want("4+2:6", 2, 1.5)

	w.stop(w.disks[1])
	w.now = w.now.Add(recodeAfter)
	w.settle()
	w.want("3+2:8", 2, 1.666)

	w.disks[0].down, w.disks[1].down = false, false
	w.settle()
	w.want("4+2:6", 2, 1.5)
}

// A policy that also lowers the replication has replicas trimmed while their stripe is encoded.
func TestAStripeThatLosesAReplicaWaitsForNoTimeout(t *testing.T) {
	w := plainWorld(t, 6)
	w.write("/d/f", 4*chunkSize)
	w.setPolicy("/d", "encode-after=0s redundancy=4+2")
	for w.done[protocol.CommandEncode] == 0 {
		w.tick()
	}
	for id, work := range w.planner.active {
		retainedNode := slices.IndexFunc(w.disks, func(d *disk) bool { return d.num == work.retained[0] })
		delete(w.disks[retainedNode].chunks, w.state().StripeOf(id).Data[0])
	}
	w.report()
	for began := w.now; w.done["*fsm.SealStripe"] == 0; w.tick() {
		if waited := w.now.Sub(began); waited > commands.Timeout/2 {
			t.Fatalf("no stripe is sealed after %v: %v", waited, w.done)
		}
	}
}

func TestDrains(t *testing.T) {
	w := codedWorld(t, make([]string, 7)...)
	for i, want := range []string{"4+2:6", "3+2:8"} {
		w.must(&fsm.SetService{Node: w.disks[i].num, Service: fsm.Draining})
		if w.settle(); w.disks[i].used() != 0 || fmt.Sprint(w.codes()) != "map["+want+"]" || w.lowestMargin() != 2 {
			t.Fatalf("drain %d leaves %d bytes, %v and the margin %d", i, w.disks[i].used(), w.codes(), w.lowestMargin())
		}
	}
	if missing := CheckDrain(w.view(), w.disks[2].num).MissingSpace; missing != 0 {
		t.Errorf("empty disks lack %d bytes", missing)
	}
	for _, d := range w.disks {
		d.capacity = d.used() + 2*chunkSize
	}
	if w.report(); CheckDrain(w.view(), w.disks[2].num).MissingSpace < 8*chunkSize {
		t.Error("a drain would begin whose result cannot fit")
	}
	view := w.view()
	view.Garbage = make(map[fsm.NodeNum]int64)
	for i := range view.State.Nodes() {
		view.Garbage[w.disks[i].num] = 1000 * chunkSize
	}
	if missing := CheckDrain(view, w.disks[2].num).MissingSpace; missing != 0 {
		t.Errorf("garbage does not give way: %d bytes are lacking", missing)
	}
}

func TestABrokenStripeHoldsUpNoDrain(t *testing.T) {
	w := codedWorld(t, make([]string, 7)...)
	stripe := slices.Collect(w.state().Stripes)[0]
	for _, d := range w.disks {
		for _, id := range stripe.Data[:3] {
			delete(d.chunks, id)
		}
	}
	parity, _ := w.state().Chunk(stripe.ID)
	w.must(&fsm.SetService{Node: parity.Replicas[0], Service: fsm.Draining})
	if w.settle(); w.disks[parity.Replicas[0]-1].used() != 0 {
		t.Fatal("the drain does not end")
	}
	if w.holdersOf(stripe.ID) == 0 || w.margins()[stripe.Data[3]].margin != 2 {
		t.Fatal("the parity was given up, or the last chunk has not got its replicas")
	}
	w.wantWaiting("/d", "unreadable")
}

func TestADrainThatNarrowsTheCodeIsNotStuck(t *testing.T) {
	w := codedWorld(t, make([]string, 6)...)
	w.must(&fsm.SetService{Node: 1, Service: fsm.Draining})
	problems := w.survey().Problems
	if len(problems) == 0 {
		t.Fatal("the drain has nothing to move")
	}
	for _, problem := range problems {
		if problem.Kind != repair.Draining || repair.IsStuck(&problem, w.view().Nodes, w.random) {
			t.Fatalf("a problem of kind %d, want a drain that is not stuck", problem.Kind)
		}
	}
	if w.settle(); w.disks[0].used() != 0 {
		t.Fatal("the drain does not end")
	}
}

func TestFullDisksConvert(t *testing.T) {
	w := plainWorld(t, 6)
	w.write("/d/f", 48*chunkSize)
	for _, d := range w.disks {
		d.capacity = d.used()
	}
	w.setPolicy("/d", "encode-after=0s redundancy=4+2")
	w.settle()
	w.wantWaiting("/d", "no_space")
	w.disks[0].capacity, w.disks[1].capacity = w.disks[0].capacity+chunkSize*3/2, w.disks[1].capacity+chunkSize*3/2
	w.settle()
	w.want("4+2:12", 2, 1.5)
}

func TestStripesAcrossFiles(t *testing.T) {
	w := plainWorld(t, 6)
	w.setPolicy("/d", "encode-after=20s redundancy=4+2")
	for i := range 9 { // two sizes by turns, and one left over
		w.write(fmt.Sprint("/d/f", i), chunkSize>>(i%2*3))
	}
	w.write("/d/small", dfs.BlockSize)
	w.wantWaiting("/d", "recent", "size")
	w.now = w.now.Add(time.Minute)
	w.settle()
	w.wantWaiting("/d", "leftover", "size")
	if a := w.account("/d"); w.codes()["4+2"] != 2 || a.Stored != w.used() {
		t.Fatalf("%v, %+v, and %d bytes are used", w.codes(), a, w.used())
	}

	used := w.used()
	w.must(&fsm.Delete{Path: w.path("/d/f0")})
	if w.settle(); w.used() != used {
		t.Fatal("a deleted chunk went while it protected others")
	}
	w.now = w.now.Add(time.Minute)
	if w.settle(); w.used() > used-chunkSize || w.lowestMargin() != 2 {
		t.Fatalf("%d of %d bytes are still used, with the margin %d", w.used(), used, w.lowestMargin())
	}
}

func TestNothingIsWeakenedSilently(t *testing.T) {
	w := plainWorld(t, 4)
	w.write("/f", 4*chunkSize)
	w.setPolicy("/d", "encode-after=0s redundancy=2+1")
	w.must(&fsm.Rename{From: w.path("/f"), To: w.path("/d/f")})
	w.must(&fsm.TakeSnapshot{Path: w.path("/d"), Name: "s"})
	w.must(&fsm.SetReplication{Path: w.path("/d/f"), Replication: 2})
	w.settle()
	w.want("", 2, 3)
	w.wantWaiting("/d", "replication")

	w.must(&fsm.DeleteSnapshot{Path: w.path("/d"), Name: "s"})
	w.settle()
	w.want("2+1:2", 1, 1.5)

	w.must(&fsm.SetReplication{Path: w.path("/d/f"), Replication: 4})
	w.settle()
	w.want("", 3, 4)
}

func TestShardsAreBalanced(t *testing.T) {
	w := newWorld(t, 1, make([]string, 6)...)
	w.setPolicy("/d", "encode-after=0s redundancy=4+2")
	w.write("/d/f", 96*chunkSize)
	w.settle()
	w.addNode("")
	w.settle()
	w.want("4+2:24", 2, 1.5)
	if used := w.disks[6].used(); used < 16*chunkSize {
		t.Errorf("the new DataNode has got %d bytes", used)
	}
}

// A DataNode that is down stays listed as a holder of the shards that were rebuilt elsewhere.
func TestRebuiltShardsAreBalanced(t *testing.T) {
	const stripes = 24
	w := newWorld(t, 1, make([]string, 4)...)
	w.setPolicy("/d", "encode-after=0s redundancy=2+1")
	w.write("/d/f", 2*stripes*chunkSize)
	w.settle()
	w.stop(w.disks[0])
	w.settle()
	w.must(&fsm.SettleNode{Node: w.disks[0].num})
	w.addNode("")
	movable := Scan(w.view()).movable
	for _, d := range w.disks[1:4] {
		if len(movable[d.num]) != stripes {
			t.Errorf("%d of the %d shards of DataNode %d may move", len(movable[d.num]), stripes, d.num)
		}
	}
}

// TestMatchingIsMaximal compares with trying everything.
func TestMatchingIsMaximal(t *testing.T) {
	s := newSite(newWorld(t, 1, "a", "a", "a", "b", "b", "c").view())
	random := rand.New(rand.NewPCG(1, 2))
	for range 3000 {
		options, limit := make([][]fsm.NodeNum, 2+random.IntN(4)), 1+random.IntN(3)
		for i := range options {
			for _, at := range random.Perm(6)[:random.IntN(4)] {
				options[i] = append(options[i], fsm.NodeNum(at+1))
			}
		}
		paired := fsm.NodeNum(random.IntN(2) * random.IntN(7)) // the nodes up to this one have two slots
		mayPair := func(n *node) bool { return n.Num <= paired }
		fits := func(retained []fsm.NodeNum, num fsm.NodeNum) bool {
			held := len(shardsOn(retained, num))
			return (held == 0 || held == 1 && num <= paired) && len(s.filter(retained, func(n *node) bool { return n.Rack == s.nodes[num].Rack })) < limit
		}
		var most func(shard int, retained []fsm.NodeNum) int
		most = func(shard int, retained []fsm.NodeNum) int {
			if shard == len(options) {
				return len(retained)
			}
			best := most(shard+1, retained)
			for _, num := range options[shard] {
				if fits(retained, num) {
					best = max(best, most(shard+1, append(slices.Clone(retained), num)))
				}
			}
			return best
		}
		var found []fsm.NodeNum
		for shard, num := range s.matchWith(options, limit, mayPair).retained {
			if num != 0 && (!slices.Contains(options[shard], num) || !fits(found, num)) {
				t.Fatalf("%v, %d on a rack: shard %d cannot go to %d beside %v", options, limit, shard, num, found)
			} else if num != 0 {
				found = append(found, num)
			}
		}
		if len(found) != most(0, nil) {
			t.Fatalf("%v, %d on a rack: %v, and %d are possible", options, limit, found, most(0, nil))
		}
	}
}
