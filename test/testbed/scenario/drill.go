package scenario

import (
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"
)

// drill is the life of three servers with four disks each, which code all files in pairs.
var drill = []row{
	{"fill the disks to 70 %", fillWithPairs, 0},
	{"lose two disks, and replace them", replaceTwoDisks, 0},
	{"reboot a server", rebootOneServer, 0},
	{"drain a disk, add one, and cut the power during the moves", drainAndCutPower, 0},
	{"grow to six servers", growOutOfPairs, 0},
}

// RunPairsDrill takes one cluster through the drill while users work, and checks all invariants after each step.
func RunPairsDrill(t *testing.T, seed uint64, driver Driver) {
	const freeSpace = 160 << 20 // a drain leaves 5 % of each file system free, and the reserve is part of that size
	driver.Pairs = true
	r := &run{model: newModel(24 * time.Hour), random: rand.New(rand.NewPCG(seed, 0)), weakest: 1}
	r.chooseFeatures(3, 3)
	r.redundancies = []redundancy{twoParities}
	machine := Machine{Rooms: slices.Repeat([]int64{freeSpace}, 4)}
	r.cluster = newCluster(newHistory(t, seed), &driver, Site{Machines: slices.Repeat([]Machine{machine}, 3), TrueDays: true})
	defer r.summarize()
	r.settle()
	allowPairs(r.cluster)
	createUsersAndAreas(r)
	renewTemporaryCredentials(r)
	for _, step := range drill {
		t.Logf("at %s: %s", r.elapsed(), step.name)
		r.backUp()
		r.step(step)
		for _, invariant := range invariants {
			r.step(invariant)
		}
		t.Logf("the disks are %d %% full, with the pairs %v", r.percentFull(), r.pairsIn("/"))
	}
	r.killMounts()
	r.bed.SameState(r.library)
}

const drillDir = "/users/bulk"

// bulkProtocol uploads with the default size of chunks. The command line of the histories cuts them small.
var bulkProtocol = protocol{
	name: "CLI",
	put:  func(c caller, name, data string) error { return errorOf(c.dfs(data, "put", "-", name)) },
}

func (c *cluster) percentFull() int64 {
	space := c.status().Capacity
	return 100 * space.RawUsed / (space.RawUsed + space.RawFree)
}

// fillWithPairs writes in batches, since files take twice their final space until they are coded.
func fillWithPairs(r *run) {
	const fileSize = 2 << 20
	r.must("mkdir", "-p", drillDir)
	r.must("policy", "set", drillDir, "--redundancy", "4+2", "--encode-after", "0s")
	for r.percentFull() < 70 {
		space := r.status().Capacity
		lacking := (space.RawUsed+space.RawFree)*7/10 - space.RawUsed
		for range 1 + min(lacking*2/3, space.RawFree/5)/fileSize {
			r.apply(route{bulkProtocol, alice}, putting(r.newName(drillDir), r.randomBytes(fileSize)))
		}
		r.work(10)
		r.mustWhileWatching("policy", "wait", drillDir)
		checkSpaceReports(r) // waits until the removed replicas are reported
	}
	if pairs := r.pairsIn(drillDir); len(pairs) < 3 {
		r.abort(reports, "three servers with four disks each code 4+2 with the pairs %v", pairs)
	}
}

// newEqualDisk returns a disk that is as large as the first ones.
func (r *run) newEqualDisk(id string) (dir string) {
	return r.newDiskWith(id, r.machines[id].Rooms[0])
}

func replaceTwoDisks(r *run) {
	var lost []location
	r.troubled = true
	for _, id := range sample(r.random, r.bed.Servers(), 2) {
		dir := pick(r.random, r.bed.Dirs(id))
		r.record("operator: the disk of %s breaks", dir)
		r.bed.BreakDisk(dir)
		lost = append(lost, location{id, dir})
	}
	r.work(20)
	r.verify(r.cluster, durability, "with two dead disks", r.below(""))
	for _, disk := range lost {
		r.must("admin", "disk", "remove", disk.server, disk.dir)
		r.bed.ForgetDisk(disk.server, disk.dir)
		r.must("admin", "disk", "add", disk.server, r.newEqualDisk(disk.server))
		r.work(10)
	}
}

func rebootOneServer(r *run) {
	id := pick(r.random, r.bed.Servers())
	r.insist("get leave to reboot "+id, func() error { return errorOf(r.operate("admin", "reboot-check", id)) })
	r.troubled = true
	r.bed.Stop(id)
	expectService(r, "during the reboot of "+id, "")
	r.work(15)
}

// drainAndCutPower cuts the power twice: during the drain, and while the server fills the new disk.
func drainAndCutPower(r *run) {
	id := pick(r.random, r.bed.Servers())
	old := pick(r.random, r.bed.Dirs(id))
	fresh := r.newEqualDisk(id)
	r.must("admin", "disk", "add", id, fresh)
	cutPowerDuringMove(r, id, fresh)

	r.must("admin", "disk", "remove", id, old, "--no-wait")
	cutPowerDuringMove(r, id, old)
	r.mustWhileWatching("admin", "disk", "remove", id, old)
	r.check(os.RemoveAll(old))
	r.bed.ForgetDisk(id, old)
	r.work(15)
}

// cutPowerDuringMove waits until a disk of a server gains or loses a chunk file. A packed chunk that
// leaves dir shows only as a file on another disk.
func cutPowerDuringMove(r *run, id, dir string) {
	inFiles := func() (bytes []int64) {
		for _, each := range append(slices.Clone(r.bed.Dirs(id)), dir) {
			bytes = append(bytes, bytesIn(each, "chunks/*/*"))
		}
		return bytes
	}
	before := inFiles()
	for end := time.Now().Add(r.Timeout); slices.Equal(inFiles(), before); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			r.abort(convergence, "no chunk moves to or from %s", dir)
		}
	}
	r.troubled = true
	r.bed.PowerCut(id)
	r.record("operator: %s loses its power; its disks had %d bytes of chunk files, and have %d", id, before, inFiles())
	r.work(10)
	r.settle()
	checkMargin(r)
}

func growOutOfPairs(r *run) {
	for range 3 {
		addServer(r)
		r.work(10)
	}
	r.settle()
	if !r.watchMargin(func() bool { return len(r.pairsIn("/")) == 0 }) {
		r.violate(convergence, "operator", "six servers still have the pairs %v", r.pairsIn("/"))
	}
}
