//go:build linux

package bench

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
	"github.com/dfs-go/dfs-go/test/testbed/harddisk"
)

const kib, mib, gib = 1 << 10, 1 << 20, 1 << 30

var (
	selected   = flag.String("workloads", "", "names of workloads, with commas between, or 'all'")
	quick      = flag.Bool("quick", false, "use small sizes")
	previous   = flag.String("previous", "", "a revision to measure as well")
	resultsDir = flag.String("results", "", "directory of the results files")
)

// workload is one table.
type workload struct {
	name    string
	systems []system
	once    bool // a turn takes too long to repeat
	folded  bool // see results.Folded
}

// system is one column.
type system struct {
	name    string
	peer    bool // the product is compared with it
	apart   bool // but it is not as durable, so no ratio in the table refers to it
	measure func(*turn)
}

const product = "DFS-Go"

func ours(measure func(*turn)) system { return system{name: product, measure: measure} }

func peer(name string, measure func(*turn)) system {
	return system{name: name, peer: true, measure: measure}
}

var workloads = []workload{
	{name: "jobs", systems: jobSystems, once: true, folded: true},
	{name: "s3", systems: slices.Insert(objectStores(useObjects), 1, withoutTLS(useObjects))},
	{name: "s3-medium", systems: objectStores(listAndStoreMedium)},
	{name: "mount", systems: fileSystems},
	{name: "mount-short", systems: shortFileSystems},
	{name: "latency", systems: smallSystems},
	{name: "streams", systems: []system{ours(addStreams)}, once: true},
	{name: "large-read", systems: largeReaders},
	{name: "ranges", systems: objectStores(readRanges)},
	{name: "slow", systems: slowStores, once: true},
	{name: "database", systems: databaseMounts},
	{name: "chunk-size", systems: chunkSizes},
	{name: "held-back", systems: []system{ours(holdBackForADatabase)}, once: true},
	{name: "network", systems: shapedStores},
	{name: "waits", systems: waitingMounts, once: true},
	{name: "disk", systems: []system{ours(storeFiles), peer("raw files", storeRawFiles)}},
	{name: "hdd", systems: modelDiskStores, once: true},
	{name: "reads", systems: []system{ours(readFiles), peer("nginx", readFromNginx)}},
	{name: "metadata", systems: []system{ours(changeMetadata), peer("etcd", changeEtcd)}},
	{name: "gateway", systems: []system{ours(throughGateway), peer("native client", withoutGateway)}},
	{name: "security", systems: securityModes},
	{name: "failures", systems: []system{ours(loseServers)}, once: true},
	{name: "upkeep", systems: []system{ours(readBesideMaintenance)}},
	{name: "appends", systems: []system{ours(appendVersions)}, once: true},
	{name: "curves", systems: curves(), once: true},
	{name: "memory", systems: []system{ours(weighProcesses)}, once: true},
	{name: "bucket", systems: []system{ours(listLargeBucket)}, once: true},
	{name: "trees", systems: []system{ours(useTrees)}, once: true},
	{name: "scale", systems: []system{ours(growNamespace)}, once: true},
	{name: "new-server", systems: []system{ours(fillNewServer)}, once: true},
	{name: "millions", systems: []system{ours(runMillions)}, once: true},
	{name: "twenty", systems: []system{ours(runTwenty)}, once: true},
	{name: "deletion", systems: []system{ours(deleteLargeTree)}, once: true},
	{name: "coding", systems: []system{ours(codeFiles)}, once: true},
	{name: "pairs", systems: codesOfThree},
	{name: "reduction", systems: []system{ours(reduceOurs), peer("restic", reduceRestic)}, once: true},
	{name: "dedup-index", systems: []system{ours(indexChunks)}, once: true},
	{name: "offsite", systems: offsiteTools, once: true},
	{name: "offsite-scale", systems: []system{ours(copyManyFiles)}, once: true},
}

func TestMain(m *testing.M) {
	harddisk.ServeIfAsked()
	_ = os.Unsetenv("AWS_CA_BUNDLE") // rclone and the SDK for Go refuse to start with some
	os.Exit(faults.Main(m))
}

func TestMeasure(t *testing.T) {
	if *selected == "" {
		t.Skip("benchmarks run with 'make bench NAME=...'")
	}
	chosen, err := choose(*selected)
	if err != nil {
		t.Fatal(err)
	}
	for _, w := range chosen {
		t.Run(w.name, w.run)
	}
}

func choose(list string) (chosen []workload, err error) {
	if list == "all" {
		return workloads, nil
	}
	var known []string
	for _, w := range workloads {
		known = append(known, w.name)
	}
	for name := range strings.SplitSeq(list, ",") {
		at := slices.Index(known, name)
		if at < 0 {
			return nil, fmt.Errorf("there is no workload %q; choose among: %s", name, strings.Join(known, " "))
		}
		if !slices.ContainsFunc(chosen, func(w workload) bool { return w.name == name }) {
			chosen = append(chosen, workloads[at])
		}
	}
	return chosen, nil
}

// run gives each system its turns, in an order that is reversed for each round.
func (w workload) run(t *testing.T) {
	all := &results{Workload: w.name, Time: time.Now().UTC(), Commit: commit(t), Machine: machine(t), Quick: *quick, Turns: 1, Folded: w.folded}
	if !w.once {
		all.Turns = countIn(t, "RUNS", 5)
	}
	systems := slices.Clone(w.systems)
	if *previous != "" {
		binary := faults.Earlier(t, *previous)
		systems = append(systems, system{name: *previous, measure: func(t *turn) {
			t.binary, t.previous = binary, true
			w.systems[0].measure(t)
		}})
	}
	for round := range all.Turns {
		for _, s := range systems {
			syscall.Sync()
			name := fmt.Sprint(s.name, "-", round) // a repeated name would put a # into paths, which MinIO refuses
			t.Run(name, func(t *testing.T) { s.measure(&turn{T: t, column: s.name, peer: s.peer, apart: s.apart, results: all}) })
		}
		slices.Reverse(systems)
	}
	all.Complete = !t.Failed()
	if err := all.save(*resultsDir); err != nil {
		t.Error(err)
	}
	fmt.Printf("\n%s\n%s\n", w.name, all.table(true, true))
}

func commit(t *testing.T) string {
	out, err := exec.Command("git", "describe", "--always", "--dirty", "--abbrev=8").Output()
	if err != nil {
		t.Fatalf("name the commit: %v", err)
	}
	return strings.TrimSpace(string(out))
}

func machine(t *testing.T) string {
	info, err := os.ReadFile("/proc/cpuinfo")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(info), "model name\t: ")
	model, _, _ := strings.Cut(rest, "\n")
	return strings.TrimSpace(fmt.Sprintf("%d × %s %s", runtime.NumCPU(), runtime.GOARCH, model))
}

// TestPublish puts the tables of all results files into the manual.
func TestPublish(t *testing.T) {
	if *resultsDir == "" {
		t.Skip("tables are published with 'scripts/bench.sh publish'")
	}
	files, err := filepath.Glob(filepath.Join(*resultsDir, "*.json"))
	if err != nil || len(files) == 0 {
		t.Fatalf("%s has no results: %v", *resultsDir, err)
	}
	if err := publish([]string{"../../docs/performance.md", "../../docs/dev/benchmarks.md"}, files); err != nil {
		t.Fatal(err)
	}
}

func TestUsageNamesAllWorkloads(t *testing.T) {
	usage, err := exec.Command("../../scripts/bench.sh", "--help").Output()
	if err != nil {
		t.Fatal(err)
	}
	for _, w := range workloads {
		if !strings.Contains(string(usage), "\n  "+w.name+" ") {
			t.Errorf("scripts/bench.sh --help does not list %s", w.name)
		}
	}
}
