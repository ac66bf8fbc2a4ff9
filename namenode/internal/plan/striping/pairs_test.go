package striping

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/plan"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/repair"
)

// pairedWorld has shards-per-server 2, servers with so many drives for 160 chunks in all, and a file of 120 chunks under a code.
func pairedWorld(t *testing.T, code string, drives ...int) *world {
	w := newWorld(t, 1)
	for _, count := range drives {
		w.addServer("", slices.Repeat([]int64{160 / int64(count)}, count)...)
	}
	w.setShardsPerServer("2")
	w.setPolicy("/d", "encode-after=0s redundancy="+code)
	if !w.write("/d/f", 120*chunkSize) {
		t.Fatal("the file does not fit")
	}
	w.settle()
	return w
}

// survey is what fsck would say once the DataNodes have swept.
func (w *world) survey() *repair.Report {
	view := repair.ViewOf(w.state())
	view.Pairs = w.sweptPairs()
	return repair.Survey(view, 10, nil)
}

// serverMargin is lowestMargin in whole DataNodes.
func (w *world) serverMargin() int {
	w.wholeNodes = true
	defer func() { w.wholeNodes = false }()
	return w.lowestMargin()
}

func (w *world) pairedStripes() (count int) {
	s := plainSite(w.state())
	for stripe := range w.state().Stripes {
		if plan.PairsIn(s.holders(w.state().ShardsOf(stripe), (*node).Live)) {
			count++
		}
	}
	return count
}

// expectMargins checks the drives, and that fsck finds the same.
func (w *world) expectMargins(servers, disks int) {
	w.t.Helper()
	if w.serverMargin() != servers || w.lowestMargin() != disks {
		w.t.Fatalf("the files survive %d servers or %d disks, not %d or %d: %s", w.serverMargin(), w.lowestMargin(), servers, disks, w)
	}
	if r := w.survey(); r.Margin != servers || r.DiskMargin != disks {
		w.t.Fatalf("the survey finds %d servers or %d disks, not %d or %d", r.Margin, r.DiskMargin, servers, disks)
	}
}

func (w *world) expectCodes(want string) {
	w.t.Helper()
	if got := strings.Join(slices.Sorted(maps.Keys(w.codes())), " "); got != want {
		w.t.Fatalf("the codes are %q, not %q: %s", got, want, w)
	}
}

func (w *world) expectNoneDissolved() {
	w.t.Helper()
	if count := w.done["*fsm.DissolveStripe"]; count > 0 {
		w.t.Fatalf("%d stripes were dissolved: %s", count, w)
	}
}

func TestCodesFitTheSlots(t *testing.T) {
	for _, c := range []struct {
		policy         string
		drives         []int
		code           string
		servers, disks int
	}{
		{"4+2", []int{4, 4, 4}, "4+2", 1, 2},
		{"8+2", []int{2, 2, 2}, "4+2", 1, 2},
		{"4+2", []int{4, 4, 1}, "3+2", 1, 2},
		{"4+2", []int{1, 1, 1}, "", 2, 2},
		{"4+1", []int{4, 4, 4}, "2+1", 1, 1},
		{"2+2", []int{4, 4, 4, 4}, "2+2", 2, 2},
		{"4+2", []int{4, 1, 4, 1}, "4+2", 1, 2},
		{"5+3", []int{4, 4, 4, 4}, "5+3", 1, 3},
		{"4+2", []int{4, 4, 4, 4, 4}, "4+2", 1, 2},
		{"4+2", []int{4, 4, 4, 4, 4, 4}, "4+2", 2, 2},
	} {
		t.Run(fmt.Sprint(c.policy, c.drives), func(t *testing.T) {
			w := pairedWorld(t, c.policy, c.drives...)
			w.expectCodes(c.code)
			w.expectMargins(c.servers, c.disks)
			account := w.account("/d")
			if paired := c.servers < c.disks; account.Pairs != paired || (account.PairBytes > 0) != paired {
				t.Errorf("the policy has pairs: %t, of %d bytes", account.Pairs, account.PairBytes)
			}
			if most := 1.01 * account.InUse.Cost() * 120 * chunkSize; float64(w.used()) > most || !w.survey().Healthy() || len(account.Waiting) > 0 {
				t.Errorf("the work is not done: %s", w)
			}
		})
	}
}

func TestTooFewServersMakeNoPairs(t *testing.T) {
	for servers, policy := range map[int]string{2: "4+2", 3: "3+3"} {
		pairedWorld(t, policy, slices.Repeat([]int{4}, servers)...).expectCodes("")
	}
}

func TestPairsKeepTheRackLimit(t *testing.T) {
	w := newWorld(t, 1)
	for _, rack := range []string{"a", "a", "b", "c"} {
		w.addServer(rack, 40, 40)
	}
	w.setShardsPerServer("2")
	w.setPolicy("/d", "encode-after=0s redundancy=8+2")
	w.write("/d/f", 24*chunkSize)
	w.settle()
	w.expectCodes("4+2")
	if exposed := w.exposed("a"); len(exposed) > 0 {
		t.Fatalf("chunks %v do not survive the loss of rack a", exposed)
	}
}

func TestAuditThatIgnoresPairsSealsNothing(t *testing.T) {
	w := pairedWorld(t, "3", 4, 4, 4)
	w.ignoresPairs = true
	w.setPolicy("/d", "encode-after=0s redundancy=4+2")
	for range 20 {
		w.tick()
	}
	if w.done[protocol.CommandAudit] == 0 || w.done["*fsm.SealStripe"] > 0 {
		t.Fatalf("%d audits have led to %d seals", w.done[protocol.CommandAudit], w.done["*fsm.SealStripe"])
	}
}

func TestAuditFromBeforeARestartOfAKeeperSealsNothing(t *testing.T) {
	w := pairedWorld(t, "3", 4, 4, 4)
	w.setPolicy("/d", "encode-after=0s redundancy=4+2")
	for w.done[protocol.CommandAudit] == 0 {
		w.tick()
	}
	// An audit that dn1 itself has made is void anyway.
	var stale []dfs.ChunkID
	for id, work := range w.planner.active {
		if len(work.tasks) == 1 && work.tasks[0].kind == protocol.CommandAudit && work.tasks[0].node != w.disks[0].num {
			stale = append(stale, id)
		}
	}
	if len(stale) == 0 {
		t.Fatal("no other DataNode has audited a stripe")
	}
	w.disks[0].restarts++
	w.must(&fsm.RegisterNode{ID: "dn1", URL: "http://dn1", Instance: "dn1", Incarnation: 2})
	w.report()
	w.tick()
	for _, id := range stale {
		if stripe := w.state().StripeOf(id); stripe != nil && stripe.Phase != fsm.Encoding {
			t.Fatalf("stripe %s is sealed, and nobody has looked at the disks of dn1 since its restart", id)
		}
	}
	w.settle()
	w.expectMargins(1, 2)
}

func TestPairsAreRebuiltOnAnotherDisk(t *testing.T) {
	w := pairedWorld(t, "4+2", 4, 4, 4)
	w.disks[0].loseDrive(1)
	w.report()
	w.expectMargins(0, 1)
	problem := w.survey().Problems[0]
	if outlook := repair.OutlookOf(&problem, w.view().Nodes, w.random); problem.Kind != repair.Under || outlook != repair.Possible {
		t.Fatalf("a lost disk is a problem of kind %d, with the outlook %d", problem.Kind, outlook)
	}
	w.disks[1].loseDrive(2)
	w.report()
	w.settle()
	w.expectMargins(1, 2)
	w.expectNoneDissolved()
}

func TestLostServerOfFourIsRebuiltInPairs(t *testing.T) {
	w := pairedWorld(t, "4+2", 4, 4, 4, 4)
	w.stop(w.disks[0])
	w.settle()
	w.now = w.now.Add(recodeAfter)
	w.settle()
	w.expectMargins(1, 2)
	w.expectNoneDissolved()
}

func TestLostServerOfThreeIsAwaited(t *testing.T) {
	w := pairedWorld(t, "4+2", 4, 4, 4)
	w.write("/d/f", 40*chunkSize) // so that the two others have room for replicas
	w.settle()
	w.stop(w.disks[0])
	w.settle()
	w.expectMargins(0, 0)
	w.expectNoneDissolved()
	w.now = w.now.Add(recodeAfter)
	w.settle()
	w.expectMargins(1, 1)
}

func TestPairOnOneDiskIsReported(t *testing.T) {
	w := pairedWorld(t, "4+2", 4, 4, 4)
	d := w.disks[1]
	pair := SiblingsOf(w.state(), d.num, slices.Sorted(maps.Keys(d.chunks)))[0]
	if !pair.Needed || len(pair.Others) != 5 {
		t.Fatalf("the DataNode is told %+v", pair)
	}
	d.on[pair.Chunk] = d.on[pair.Partner]
	w.expectMargins(1, 1)
	if r := w.survey(); r.Healthy() || r.OnTooFewDisks != 4 || !slices.Equal(r.Problems[0].OnOneDisk, []fsm.NodeNum{d.num}) {
		t.Fatalf("the survey finds %+v", r)
	}
	w.sweep(d, true)
	w.expectMargins(1, 2)
}

// A restore can bring back a stripe whose chunks have moved since.
func TestThePairAmongThreeShardsIsUndecidedUntilOneHasACopy(t *testing.T) {
	w := pairedWorld(t, "4+2", 4, 4, 4)
	shard := w.state().ShardsOf(slices.Collect(w.state().Stripes)[0])[0]
	home := w.disks[shard.Replicas[0]-1]
	other := w.disks[int(home.num)%3]
	undecided := func() bool { return SiblingsOf(w.state(), other.num, []dfs.ChunkID{shard.ID})[0].Undecided }

	delete(home.chunks, shard.ID)
	other.chunks[shard.ID] = shard.Size
	w.report()
	if !undecided() {
		t.Error("the DataNode alone has three shards, and is not told to ask again")
	}
	home.chunks[shard.ID] = shard.Size
	w.report()
	if undecided() {
		t.Error("the DataNode is told to ask again, although its pair is known")
	}
}

// The replicas that wait for their trim lie on any disk, so they do not stand in for one that was confirmed.
func TestLossBeforeTheLastTrimLowersTheMargin(t *testing.T) {
	w := pairedWorld(t, "4+2", 4, 4, 4)
	stripe := slices.Collect(w.state().Stripes)[0]
	shard := w.state().ShardsOf(stripe)[0]
	for _, d := range w.disks {
		if d.chunks[shard.ID] = shard.Size; d.num == shard.Replicas[0] {
			delete(d.chunks, shard.ID)
		}
	}
	w.report()
	if r := w.survey(); r.Healthy() || r.DiskMargin != 1 {
		t.Fatalf("the survey finds %+v", r)
	}
	w.settle()
	w.expectMargins(1, 2)
}

func TestGrowthSplitsPairs(t *testing.T) {
	for _, atOnce := range []bool{true, false} {
		w := pairedWorld(t, "4+2", 4, 4, 4)
		for _, drives := range [][]int64{{80, 80}, {160}, {40, 40, 40, 40}} {
			w.addServer("", drives...)
			if !atOnce {
				w.settle()
			}
		}
		if !w.waits(protocol.WaitingConverts) && w.pairedStripes() > 0 {
			t.Errorf("'dfs policy wait' would not wait for the pairs to be split")
		}
		w.settle()
		w.expectMargins(2, 2)
		w.expectNoneDissolved()
	}
}

func TestPairsAreSplitWithoutBalancing(t *testing.T) {
	w := pairedWorld(t, "2+2", 2, 2, 2)
	w.noBalance = true
	w.addServer("", 80, 80)
	w.settle()
	w.expectMargins(2, 2)
	w.addServer("", 80, 80)
	if w.settle(); w.disks[4].used() > 0 {
		t.Errorf("shards that are in no pair have moved: %s", w)
	}
}

func TestOneScanSplitsAllPairs(t *testing.T) {
	const stripes = 3 * maxTasks
	w := newWorld(t, 1)
	for range 3 {
		w.addServer("", 400, 400)
	}
	w.setShardsPerServer("2")
	w.setPolicy("/d", "encode-after=0s redundancy=2+2")
	w.write("/d/f", 2*stripes*chunkSize)
	w.settle()
	w.addServer("", 400, 400)
	w.planner.Replace(Scan(w.view()), false)
	if left := w.planner.ToSplit(); left != stripes || w.pairedStripes() != stripes {
		t.Fatalf("%d stripes have pairs, and %d are said to; want %d", w.pairedStripes(), left, stripes)
	}
	w.noScans = true
	for range stripes/maxTasks + 3 { // as many commands in each round as a rebuild gets, and then the trims
		w.tick()
	}
	if w.pairedStripes() > 0 || w.planner.ToSplit() > 0 {
		t.Errorf("%d stripes still have pairs, and %d are said to", w.pairedStripes(), w.planner.ToSplit())
	}
	if w.settle(); w.planner.Busy() || !w.planner.OutOfMoves() {
		t.Errorf("busy: %t; asks for a scan: %t", w.planner.Busy(), w.planner.OutOfMoves())
	}
}

func TestNewLeaderWaitsForSlots(t *testing.T) {
	w := pairedWorld(t, "4+2", 4, 4, 1)
	w.write("/d/new", 12*chunkSize)
	w.restart()
	w.now = w.now.Add(recodeAfter)
	w.disks[0].heard = true
	if proposals := w.planOnly(); len(proposals) > 0 {
		t.Fatalf("a leader that has heard one DataNode of three proposes %T", proposals[0].Command)
	}
	if r := w.survey(); r.Misplaced+r.Under > 0 {
		t.Fatalf("the pairs do not stand: %+v", r)
	}
	w.report()
	w.settle()
	w.expectCodes("3+2")
	w.expectNoneDissolved()
}

func (w *world) planOnly() []Proposal {
	w.planner.Replace(Scan(w.view()), false)
	return w.planner.Step(w.view(), w.now)
}

func TestReplacedStripesKeepPairsApart(t *testing.T) {
	w := pairedWorld(t, "4+2", 2, 2, 2)
	w.must(&fsm.Delete{Path: w.path("/d/f")})
	for i := range 40 {
		w.write(fmt.Sprint("/d/", i), chunkSize)
	}
	w.settle()
	for i := 0; i < 40; i += 3 {
		w.must(&fsm.Delete{Path: w.path(fmt.Sprint("/d/", i))})
	}
	w.settle()
	if w.done["*fsm.ReplaceStripe"] == 0 {
		t.Fatalf("no stripe was replaced: %s", w)
	}
	w.expectMargins(1, 2)
}

func TestOneShardPerServerAgain(t *testing.T) {
	for servers, code := range map[int]string{3: "", 4: "2+2", 5: "3+2"} {
		w := pairedWorld(t, "4+2", slices.Repeat([]int{4}, servers)...)
		if missing := SpaceToEndPairs(w.view()); missing > 0 {
			t.Fatalf("on %d servers, %d bytes are said to be missing", servers, missing)
		}
		w.setShardsPerServer("1")
		if r := w.survey(); r.OnTooFewServers != r.Chunks || r.Under > 0 {
			t.Fatalf("on %d servers, the survey finds %+v", servers, r)
		}
		w.settle()
		w.expectCodes(code)
		w.expectMargins(2, 2)
	}
}

// Without room for replicas the setting is refused. If the room goes afterwards, the pairs are still rebuilt.
func TestPairsThatCannotEnd(t *testing.T) {
	w := pairedWorld(t, "4+2", 4, 4, 4)
	w.write("/d/g", 60*chunkSize)
	w.settle()
	if SpaceToEndPairs(w.view()) == 0 {
		t.Fatalf("180 chunks are said to fit as replicas into 160: %s", w)
	}
	w.setShardsPerServer("1")
	w.settle()
	w.disks[0].loseDrive(0)
	w.report()
	w.settle()
	if w.lowestMargin() != 2 || Scan(w.view()).MissingSpace == 0 {
		t.Fatalf("the margin is %d: %s", w.lowestMargin(), w)
	}
}

func TestLostChunkGoesToAFreeSlot(t *testing.T) {
	w := pairedWorld(t, "4+2", 4, 4, 4)
	for stripe := range w.state().Stripes {
		shards := w.state().ShardsOf(stripe)
		home := w.disks[shards[0].Replicas[0]-1]
		delete(home.chunks, shards[0].ID)
		w.report()
		lost, _ := w.state().Chunk(shards[0].ID)
		if takers, err := Takers(w.state(), &lost); err != nil || w.diskOf(takers[0]) != home {
			t.Fatalf("the free slot is on node %d, and the takers are %v, %v", home.num, takers, err)
		}
	}
}

func TestChoices(t *testing.T) {
	for _, c := range []struct {
		drives []int
		want   string
	}{
		{[]int{4, 4, 4}, "3 2/2, 2+1 1/1, 4+2 1/2"},
		{[]int{4, 4, 4, 4}, "3 2/2, 3+1 1/1, 2+2 2/2, 4+2 1/2, 5+3 1/3"},
		{[]int{4, 4, 1}, "3 2/2, 2+1 1/1, 3+2 1/2"},
		{[]int{1, 1, 1}, ""},
		{[]int{4, 4}, ""},
		{[]int{4, 4, 4, 4, 4, 4}, ""},
	} {
		w := newWorld(t, 1)
		for _, count := range c.drives {
			w.addServer("", slices.Repeat([]int64{8}, count)...)
		}
		var got []string
		for _, choice := range w.account("/").Choices {
			got = append(got, fmt.Sprintf("%s %d/%d", choice.Redundancy, choice.ServerLosses, choice.DiskLosses))
		}
		if strings.Join(got, ", ") != c.want {
			t.Errorf("with %v drives the choices are %q, not %q", c.drives, got, c.want)
		}
	}
}

// TestPairsOnRandomClusters runs three to seven servers with one to six unequal drives. The world checks
// each removal against the margin in drives, and that the work ends.
func TestPairsOnRandomClusters(t *testing.T) {
	for i := range uint64(*clustersFlag) {
		seed := max(1, *seedFlag) + i
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			s := &simulation{world: newWorld(t, seed), sizes: []int64{chunkSize, chunkSize, chunkSize, 900_000}}
			s.racks = pick(s.world, []string{""}, []string{""}, []string{"a", "b", "c", "d"})
			for range 3 + s.random.IntN(pick(s.world, 1, 2, 5)) {
				s.addUnequal()
			}
			s.setShardsPerServer("2")
			s.choosePolicy(pick[uint8](s.world, 2, 2, 2, 3))
			for range 2 {
				for left := 10 + s.random.IntN(20); left > 0 && s.put(); left-- {
				}
				s.settle()
			}
			for range 4 {
				s.checkPairs()
				s.disturbPairs()
			}
			s.checkPairs()
		})
	}
}

func (s *simulation) addUnequal() {
	sizes := make([]int64, 1+s.random.IntN(maxDrives))
	for i := range sizes {
		sizes[i] = pick[int64](s.world, 4, 12, 12, 24, 48)
	}
	s.addServer(pick(s.world, s.racks...), sizes...).reserve = 3 * chunkSize
}

func (s *simulation) disturbPairs() {
	d := s.disks[pick(s.world, s.working()...).Num-1]
	event := pick(s.world, "server added", "server lost", "drive replaced", "drive replaced", "drain", "deletion", "failover", "setting")
	s.t.Logf("%s (dn%d), with %d files as %s: %s", event, d.num, len(s.files), s.policy, s.world)
	switch {
	case event == "server added" && len(s.disks) < 10:
		s.addUnequal()
	case event == "server lost" && s.serverMargin() > 0 && len(s.working()) > 2:
		s.stop(d)
		s.settle()
		s.now = s.now.Add(25 * time.Hour) // no partition lasts so long
	case event == "drive replaced" && s.lowestMargin() > 0:
		d.loseDrive(s.random.IntN(len(d.sizes)))
	case event == "drain" && CheckDrain(s.view(), d.num) == DrainOutlook{} && len(s.working()) > 2:
		s.must(&fsm.SetService{Node: d.num, Service: fsm.Draining})
	case event == "deletion":
		s.files = slices.DeleteFunc(s.files, func(name string) bool {
			_, kept := s.apply(&fsm.Delete{Path: s.path(name + pick(s.world, "", "-not"))})
			return kept == nil
		})
	case event == "failover":
		before := s.done["*fsm.DissolveStripe"]
		s.restart()
		s.settle()
		if s.done["*fsm.DissolveStripe"] > before {
			s.t.Fatalf("a failover has dissolved stripes: %s", s.world)
		}
	case event == "setting" && SpaceToEndPairs(s.view()) == 0:
		s.setShardsPerServer(pick(s.world, "1", "2"))
	}
	s.report()
	s.stumble()
}

// checkPairs judges a cluster at rest.
func (s *simulation) checkPairs() {
	r := s.survey()
	if r.Chunks == 0 {
		return
	}
	if r.Margin > s.serverMargin() || r.DiskMargin > s.lowestMargin() {
		s.t.Fatalf("the survey promises %d servers or %d disks, and the files survive %d or %d: %s", r.Margin, r.DiskMargin, s.serverMargin(), s.lowestMargin(), s.world)
	}
	if r.Healthy() && (s.lowestMargin() < int(s.policy.Parity) || s.serverMargin() < 1) {
		s.t.Fatalf("the survey is healthy, and the files survive %d servers or %d disks: %s", s.serverMargin(), s.lowestMargin(), s.world)
	}
	if s.lowestMargin() < 0 {
		s.t.Fatalf("a file is lost: %s", s.world)
	}
	if s.waits(protocol.WaitingConverts) {
		s.t.Fatalf("'dfs policy wait' would wait for ever under %s: %s", s.policy, s.world)
	}
	if s.fits(s.working(), dfs.Copies(s.policy.Replication())) && s.lowestMargin() < int(s.policy.Parity) && r.OnTooFewDisks == 0 {
		s.t.Fatalf("even replicas would fit, and the margin is %d: %s", s.lowestMargin(), s.world)
	}
}
