//go:build linux

package bench

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/client/admin"
)

// The columns of the table of jobs.
const (
	putJob, listJob, syncJob, getJob        = "put", "list", "unchanged sync", "get"
	copyJob, moveJob, deleteJob, restoreJob = "copy", "move", "delete", "restore"
)

// job is a shell script, and another that checks its work. Both run in a new directory, and have these variables:
//
//	tree, n      a local tree, and the number of its files
//	top          the directory of the series in the store
//	here, there  below top: where the store has the tree, and a free name
//
// The check finds the script's output in the file out. For a move or a delete, before is how many files top had.
type job struct{ column, script, check string }

// jobFunctions are for all checks. Each store adds "holds PATH", which compares a path with the tree, and
// "files", which prints the files below top.
const jobFunctions = `
named() { local count; count=$({ grep -o '[0-9]*\.dat' || true; } | sort -u | wc -l); ((count == $1)) || { echo "$count names, want $1" >&2; false; }; }
stored() { local count; count=$(files | wc -l); ((count == $1)) || { echo "$count files, want $1" >&2; false; }; }
`

func putting(script string) job { return job{putJob, script, `holds $here`} }
func listing(script string) job { return job{listJob, script, `named $n <out`} }
func getting(script string) job { return job{getJob, script, `diff -r $tree got`} }
func copying(script string) job { return job{copyJob, script, `holds $there`} }

// syncing has a script that names the files which it transfers.
func syncing(script string) job { return job{syncJob, script, `named 0 <out`} }
func moving(script string) job  { return job{moveJob, script, `holds $there; stored $before`} }
func deleting(script string) job {
	return job{deleteJob, script, `stored $((before - n))`}
}

// jobStore is where one system keeps the files.
type jobStore struct {
	root      string // in which each series gets its top
	functions string
	env       []string
	pids      []int
	fill      string                    // a quick way to get the tree to $here; "" if there is none
	counters  func() map[string]float64 // nil for a peer
}

// jobSeries is the jobs of one interface on one system. Each job finds what those before it have left.
type jobSeries struct {
	line  string // of the table
	flat  bool   // all files are in one directory
	needs []string
	setUp string // runs before the first job, and after fill if that job is no put
	jobs  []job
	fresh func() (pid int) // begins a job with a new process, which has nothing in its caches
}

// jobRunner runs each series on two trees, of which the second has ten times the files.
type jobRunner struct {
	local string // has the trees
	made  int    // series so far
}

// tree makes files of up to 8 KiB, unless it has done so: 50 in a directory, and 2,000 below each at the top.
func (r *jobRunner) tree(t *turn, files int, flat bool) string {
	top := filepath.Join(r.local, fmt.Sprint(files, "-", flat))
	if _, err := os.Stat(top); err == nil {
		return top
	}
	source := rand.NewChaCha8([32]byte{})
	sizes, buffer := rand.New(source), make([]byte, 8*kib)
	for i := range files {
		dir, content := filepath.Join(top, fmt.Sprint("a", i/2000), fmt.Sprint("b", i/50)), buffer[:sizes.IntN(len(buffer))]
		if flat {
			dir = top
		}
		_, _ = source.Read(content) // never fails
		t.must(os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, fmt.Sprint(i, ".dat")), content, 0o644))
	}
	t.shell(top, "sync -f .")
	return top
}

// run leaves a job out of the larger tree if the smaller one shows that it would take over JOB_SECONDS.
func (r *jobRunner) run(t *turn, store jobStore, s jobSeries) {
	files, limit := t.size("FILES", 2000, 100), float64(t.size("JOB_SECONDS", 15, 1))
	t.part(s.line, func(t *turn) {
		t.need(s.needs...)
		seconds := r.measure(t, store, s, files, s.jobs)
		inTime := slices.DeleteFunc(slices.Clone(s.jobs), func(j job) bool { return 10*seconds[j.column] > limit })
		if len(inTime) > 0 && (inTime[0].column == putJob || store.fill != "") {
			r.measure(t, store, s, 10*files, inTime)
		}
	})
}

// measure returns the seconds of each job.
func (r *jobRunner) measure(t *turn, store jobStore, s jobSeries, files int, jobs []job) map[string]float64 {
	r.made++
	dir, top := t.TempDir(), fmt.Sprint(store.root, "/", r.made)
	here, there := top+"/first", ""
	tree := r.tree(t, files, s.flat)
	shell := func(script string, variables ...string) cost {
		t.Helper()
		cmd := t.command("bash", "-euo", "pipefail", "-c", jobFunctions+store.functions+"\n"+script)
		cmd.Dir = dir
		cmd.Env = slices.Concat(os.Environ(), store.env, variables, []string{
			"HOME=" + dir, "XDG_CACHE_HOME=" + dir, "AWS_EC2_METADATA_DISABLED=true",
			"tree=" + tree, fmt.Sprint("n=", files), "top=" + top, "here=" + here, "there=" + there,
		})
		return t.run(cmd)
	}
	if jobs[0].column != putJob {
		shell(store.fill)
	}
	shell(s.setUp)
	seconds := make(map[string]float64)
	for i, j := range jobs {
		there = fmt.Sprint(top, "/next", i)
		pids, before := store.pids, "0"
		if j.column == moveJob || j.column == deleteJob {
			before = strings.TrimSpace(string(shell("files | wc -l").output))
		}
		if s.fresh != nil {
			pids = append(slices.Clone(pids), s.fresh())
		}
		row := fmt.Sprint(s.line, ", ", number(float64(files)), " files", foldAt, j.column)
		seconds[j.column] = t.timeJob(row, files, pids, store.counters, func() cost { return shell("{ " + j.script + "\n} >out") })
		shell(j.check, "before="+before)
		if j.column == moveJob {
			here = there
		}
	}
	return seconds
}

// timeJob records the rate of a job and, for whoever measures, what each file has cost.
func (t *turn) timeJob(row string, files int, pids []int, counters func() map[string]float64, run func() cost) (seconds float64) {
	used := func() map[string]float64 {
		all := make(map[string]float64)
		if counters != nil {
			all = counters()
		}
		all["processor time, ms"] = 1000 * (t.processorTime(pids) + t.childrenTime(append(slices.Clone(pids), os.Getpid())))
		return all
	}
	before := used()
	seconds = run().seconds
	after := used()
	t.record(row, float64(files)/seconds)
	for _, what := range []string{"processor time, ms", "requests", "log entries"} {
		if now, counted := after[what]; counted {
			t.record(row+", for each file: "+what, (now-before[what])/float64(files), checkAtMost(0))
		}
	}
	return seconds
}

// childrenTime is the processor time of those children of some processes that have ended.
func (t *turn) childrenTime(pids []int) (seconds float64) {
	const tick = 10 * time.Millisecond
	for _, pid := range pids {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		t.must(err)
		afterName := strings.Fields(string(stat[strings.LastIndex(string(stat), ")")+1:]))
		for _, text := range afterName[13:15] { // cutime and cstime of proc_pid_stat(5)
			ticks, err := strconv.ParseFloat(text, 64)
			t.must(err)
			seconds += ticks * tick.Seconds()
		}
	}
	return seconds
}

var (
	countedMetrics = map[string]*regexp.Regexp{
		"requests":    regexp.MustCompile(`^dfs_namenode_call_seconds_count\b`),
		"log entries": regexp.MustCompile(`^dfs_namenode_applied_index\b`),
	}
	// Each item of a batch counts by itself.
	maintenanceRoutes = regexp.MustCompile(`batch|heartbeat|metrics|leader|changes|delegation`)
)

// counters returns what the leader has done so far.
func (c *cluster) counters() map[string]float64 {
	native := c.Client()
	defer native.Close()
	text, err := admin.New(native).Metrics(c.t.Context(), c.URL(c.Leader()))
	c.t.must(err)
	sums := make(map[string]float64)
	for line := range strings.Lines(text) {
		for what, metric := range countedMetrics {
			if metric.MatchString(line) && !maintenanceRoutes.MatchString(line) {
				value, err := strconv.ParseFloat(strings.TrimSpace(line[strings.LastIndex(line, " "):]), 64)
				c.t.must(err)
				sums[what] += value
			}
		}
	}
	return sums
}
