package scenario

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/localfs/durable"
)

// pairRows need a cluster with shards-per-server 2. A pair is two shards of a stripe on one server.
var pairRows = []row{
	{"code files in pairs", codeInPairs, paired},
	{"delete files that share stripes in pairs", replacePairedStripes, paired},
	{"drain a disk with pairs", drainPairs, paired},
	{"take two disks away from pairs, until after the rebuild", unmountTwoDisks, paired},
	{"move chunk files to the disk of their partners", mergeDisks, paired | plain},
}

// In pairs, these survive one server, since it may hold two shards.
var (
	twoParities   = redundancy{"4+2", 1}
	threeParities = redundancy{"5+3", 1} // needs four servers
)

func allowPairs(c *cluster) { c.must("admin", "config", "set", "shards-per-server", "2", "--yes") }

// setUpPairs gives a history stripes in pairs from its first round on.
func setUpPairs(r *run) {
	r.settle()
	allowPairs(r.cluster)
	r.weakest = min(r.weakest, 1)
	r.redundancies = filter(r.redundancies, func(other redundancy) bool { return other.flag != "4+2" })
	r.redundancies = append(r.redundancies, twoParities)
	if len(r.bed.Servers()) > 3 {
		r.redundancies = append(r.redundancies, threeParities)
	}
	newPairedDirectory(r)
}

// newPairedDirectory writes files of one chunk each, and watches how they are coded 4+2.
func newPairedDirectory(r *run) (dir string) {
	r.settle()
	r.names++
	dir = fmt.Sprint("/users/pairs", r.names)
	r.must("mkdir", "-p", dir)
	r.must("policy", "set", dir, "--allow-weaker", "--redundancy", "4+2", "--encode-after", "1h")
	for range 16 {
		r.apply(route{cliProtocol, alice}, putting(r.newName(dir), r.randomBytes(100_000)))
	}
	r.must("policy", "set", dir, "--encode-after", "0s")
	r.mustWhileWatching("policy", "wait", dir)
	return dir
}

// mustWhileWatching is must on a cluster without faults. It checks the margin whenever the disks change meanwhile.
func (r *run) mustWhileWatching(args ...string) {
	r.insist("run dfs "+strings.Join(args, " "), func() error { return r.operateWhileWatching(args...) })
}

func (r *run) operateWhileWatching(args ...string) error {
	command := r.bed.Command("", args...)
	result := make(chan error, 1)
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { result <- errorOf(execute(command, "", r.Timeout)) })
	r.watchMargin(func() bool { return len(result) > 0 })
	return <-result
}

// pairsIn returns how many pairs the stripes of a directory have, by server.
func (c *cluster) pairsIn(dir string) map[string]int {
	held := c.readDisks()
	pairs := make(map[string]int)
	for _, shards := range c.stripesIn(dir) {
		counts := make(map[string]int)
		for _, id := range shards {
			if locations := held[id]; len(locations) == 1 {
				counts[locations[0].server]++
			}
		}
		for server, count := range counts {
			pairs[server] += count / 2
			if pairs[server] == 0 {
				delete(pairs, server)
			}
		}
	}
	return pairs
}

// stripesIn returns the parity of the stripes of a directory, and their data chunks that its files use, by the first parity chunk.
func (c *cluster) stripesIn(dir string) (stripes map[string][]string) {
	c.insist("list the stripes of "+dir, func() error {
		stripes = make(map[string][]string)
		return admin.New(c.library).Locate(c.t.Context(), dir, admin.Current, func(chunk admin.Chunk) error {
			if len(chunk.Parity) > 0 {
				shards := slices.Concat(stripes[chunk.Parity[0]], chunk.Parity, []string{chunk.ID})
				slices.Sort(shards)
				stripes[chunk.Parity[0]] = slices.Compact(shards)
			}
			return nil
		})
	})
	return stripes
}

// pickPairHolders returns up to so many servers that hold pairs of a directory.
func (r *run) pickPairHolders(dir string, count int) []string {
	pairs := r.pairsIn(dir)
	return sample(r.random, filter(r.bed.Servers(), func(id string) bool { return pairs[id] > 0 }), count)
}

func codeInPairs(r *run) {
	dir := newPairedDirectory(r)
	pairs := r.pairsIn(dir)
	if len(pairs) > 0 {
		r.did("coded %s with the pairs %v", dir, pairs)
	}
}

// replacePairedStripes deletes one file of each stripe. The others get new parity, and no replicas meanwhile.
func replacePairedStripes(r *run) {
	dir := newPairedDirectory(r)
	old := r.stripesIn(dir)
	shortened := make(map[string]bool)
	for _, name := range r.below(dir) {
		if parity := r.chunksOf(name)[0].Parity; len(parity) > 0 && !shortened[parity[0]] {
			shortened[parity[0]] = true
			r.insist("delete "+name, func() error { return r.erase(name) })
			r.retire(name)
		}
	}
	replaced := r.watchMargin(func() bool {
		for stripe := range r.stripesIn(dir) {
			if old[stripe] != nil {
				return false
			}
		}
		return true
	})
	if pairs := r.pairsIn(dir); replaced && len(pairs) > 0 {
		r.did("had %d stripes replaced by others with the pairs %v", len(old), pairs)
	}
}

// drainPairs leaves a server two disks at least.
func drainPairs(r *run) {
	dir := newPairedDirectory(r)
	for _, id := range r.pickPairHolders(dir, 1) {
		old := pick(r.random, r.dataDisks(id))
		for len(r.dataDisks(id)) < 3 {
			r.must("admin", "disk", "add", id, r.newDisk(id))
		}
		remove := []string{"admin", "disk", "remove", id, old}
		if r.random.IntN(3) == 0 {
			interrupt(r, id, remove...)
			r.settle()
		}
		r.mustWhileWatching(remove...)
		r.check(os.RemoveAll(old))
		r.bed.ForgetDisk(id, old)
		r.did("drained a disk of %s, which holds pairs", id)
	}
}

// unmountTwoDisks leaves the shards time to be rebuilt, perhaps beside their partners. Then the disks return.
func unmountTwoDisks(r *run) {
	dir := newPairedDirectory(r)
	victims := r.pickPairHolders(dir, 2)
	r.troubled = true
	for _, id := range victims {
		r.bed.Stop(id)
		r.unmount(pick(r.random, r.dataDisks(id)))
		r.bed.Start(id)
		r.bed.WaitReady()
	}
	r.verify(r.cluster, reports, "without two disks", r.below(dir))
	if r.random.IntN(2) == 0 {
		kill(r, sample(r.random, victims, 1))
		r.bed.Start()
	}
	stripes := r.stripesIn(dir)
	err := eventually(r.Timeout/2, func() error {
		held := r.readDisks()
		for _, shards := range stripes {
			if slices.ContainsFunc(shards, func(id string) bool { return len(held[id]) == 0 }) {
				return fmt.Errorf("a shard of %v is missing", shards)
			}
		}
		return nil
	})
	r.record("operator: has waited for the rebuild: %v", resultOf(err))
	if err == nil && len(victims) == 2 {
		r.did("kept a disk each of %v away until their shards were rebuilt", victims)
	}
}

// mergeDisks moves the chunk files of one disk to another while their server is stopped, as an operator does with 'cp -a'.
func mergeDisks(r *run) {
	dir := newPairedDirectory(r)
	for _, id := range r.pickPairHolders(dir, 1) {
		disks := sample(r.random, r.dataDisks(id), 2)
		r.troubled = true
		r.bed.Stop(id)
		names, err := filepath.Glob(filepath.Join(disks[0], "chunks/*/*"))
		r.check(err)
		r.record("operator: moves %d chunk files from %s to %s", len(names), disks[0], disks[1])
		for _, name := range names {
			data, err := os.ReadFile(name)
			r.check(err)
			r.check(durable.Replace(disks[1]+strings.TrimPrefix(name, disks[0]), data))
			r.check(os.Remove(name))
		}
		r.bed.Start(id)
		r.bed.WaitReady()
		if len(names) > 0 {
			r.did("moved %d chunk files of %s to another disk", len(names), id)
		}
	}
}
