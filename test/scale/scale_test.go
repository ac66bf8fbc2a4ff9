//go:build linux

package scale

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/testbed/faults"
)

// Environment variables.
const (
	filesVariable  = "DFS_SCALE_FILES"  // the sizes, with spaces between; asks for the benchmark
	fillVariable   = "DFS_SCALE_FILL"   // longest time for growing to one size; then it measures at the size reached
	memoryVariable = "DFS_SCALE_MEMORY" // -memory of each NameNode
)

const (
	victim     = "dn4"
	baseline   = 10 * time.Second // of load before a DataNode is killed
	loadedTime = 30 * time.Second // of a repair under load, at most; the rest runs without
	patience   = 10 * time.Minute // for anything to make progress
	poll       = 100 * time.Millisecond
	mib        = 1 << 20
)

func TestMain(m *testing.M) { os.Exit(faults.Main(m)) }

type run struct {
	*faults.Bed
	t     *testing.T
	load  *load
	http  *http.Client
	began time.Time
	size  int64 // files, as the rows name it
}

func TestScale(t *testing.T) {
	var sizes []int64
	for text := range strings.FieldsSeq(os.Getenv(filesVariable)) {
		size, err := strconv.ParseInt(text, 10, 64)
		if err != nil || size < 1 {
			t.Fatalf("%s has %q and should have numbers above 0", filesVariable, text)
		}
		sizes = append(sizes, size)
	}
	if len(sizes) == 0 {
		t.Skip("this benchmark runs with 'make bench-scale'")
	}
	fillTime, err := time.ParseDuration(cmp.Or(os.Getenv(fillVariable), "24h"))
	if err != nil {
		t.Fatalf("%s: %v", fillVariable, err)
	}
	flags := []string{"-balance=false"} // it would fill the replaced DataNode during the next measurement
	if memory := os.Getenv(memoryVariable); memory != "" {
		flags = append(flags, "-memory", memory)
	}
	bed := faults.New(t, faults.Options{NameNodes: 3, DataNodes: 4, NameNodeFlags: flags})
	r := &run{Bed: bed, t: t, load: &load{client: bed.Client()}, http: &http.Client{Transport: bed.Transport(), Timeout: time.Minute}, began: time.Now()}
	for i, size := range sizes {
		if i > 0 {
			r.replaceVictim()
		}
		if r.load.stored.Load() >= size {
			t.Fatalf("the measurements before have stored %d files already: choose a size above %d", r.load.stored.Load(), size)
		}
		r.fill(size, fillTime)
		r.memory()
		r.failOver()
		r.repair()
	}
}

// row prints a figure at once.
func (r *run) row(name, format string, values ...any) {
	fmt.Printf("%5.0fs %9d files  %-32s %s\n", time.Since(r.began).Seconds(), r.size, name, fmt.Sprintf(format, values...))
}

func (r *run) until(what string, done func() bool) {
	r.t.Helper()
	for began := time.Now(); !done(); time.Sleep(poll) {
		if time.Since(began) > patience {
			r.t.Fatalf("gave up waiting until %s, after %s", what, patience)
		}
	}
}

func (r *run) get(url string) (string, error) {
	response, err := r.http.Get(url)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", url, response.Status)
	}
	return string(body), err
}

// field returns the number after a prefix at the beginning of a line, NaN if there is none.
func field(text, prefix string) float64 {
	_, rest, _ := strings.Cut(text, "\n"+prefix)
	value := math.NaN()
	_, _ = fmt.Sscan(rest, &value) // it stays NaN
	return value
}

// metric returns NaN when the NameNode does not respond or lacks the metric.
func (r *run) metric(id, name string) float64 {
	text, err := r.get(r.URL(id) + protocol.Metrics.Pattern)
	if err != nil {
		return math.NaN()
	}
	return field(text, name+" ")
}

func (r *run) fill(size int64, limit time.Duration) {
	const logBytes, snapshotBytes = "dfs_namenode_raft_log_bytes_total", "dfs_namenode_raft_snapshot_bytes_total"
	leader, before := r.Leader(), r.load.stored.Load()
	log, snapshots, term := r.metric(leader, logBytes), r.metric(leader, snapshotBytes), r.metric(leader, "dfs_namenode_raft_term")
	rate, timeUp := r.load.meter(), time.After(limit)
	ended, stop := r.load.start(r.t.Context(), size)
	for filling := true; filling; {
		recent := r.load.meter()
		select {
		case <-ended:
			filling = false
		case <-timeUp:
			filling = false
		case <-time.After(30 * time.Second):
			r.size = r.load.stored.Load()
			r.row("(filling)", "%.0f files/s", recent())
		}
	}
	longest, err := stop()
	if err != nil {
		r.t.Errorf("the cluster is measured at the size that it has reached: %v", err)
	}
	r.size = r.load.stored.Load()
	r.row("store rate", "%.0f files/s", rate())
	r.row("longest pause of a client", "%.2f s, with %d uploads at a time and %.0f elections", longest.Seconds(), writers, r.metric(leader, "dfs_namenode_raft_term")-term)
	log, snapshots = r.metric(leader, logBytes)-log, r.metric(leader, snapshotBytes)-snapshots
	if math.IsNaN(log + snapshots) {
		r.t.Errorf("%s does not tell the bytes that it has written", leader)
	}
	changes := float64(r.size - before)
	r.row("bytes written per change", "%.0f of log, %.0f of snapshots: ratio %.2f", log/changes, snapshots/changes, snapshots/log)
}

func (r *run) memory() {
	var now, peak float64 // bytes, of the largest NameNode
	for _, id := range r.NameNodes() {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", r.PID(id)))
		if err != nil {
			r.t.Fatal(err)
		}
		now, peak = max(now, 1024*field(string(status), "VmRSS:")), max(peak, 1024*field(string(status), "VmHWM:"))
	}
	r.row("NameNode memory", "%.0f MiB resident (%.0f bytes per file), %.0f MiB at peak, %.0f MiB of state",
		now/mib, now/float64(r.size), peak/mib, r.metric(r.Leader(), "dfs_namenode_state_bytes")/mib)
}

// failOver kills the leader, and starts it again.
func (r *run) failOver() {
	old, began := r.Leader(), time.Now()
	r.Kill(old)
	r.until("a change succeeds", func() bool { return r.load.client.MkdirAll(r.t.Context(), fmt.Sprintf("/failover/%d", r.size)) == nil })
	r.row("failover time", "%.2f s from killing the leader to the next change", time.Since(began).Seconds())

	const applied = "dfs_namenode_applied_index"
	index := r.metric(r.Leader(), applied)
	began = time.Now()
	r.Start(old)
	r.until(old+" has caught up", func() bool { return r.metric(old, applied) >= index })
	r.row("restart time", "%.1f s until the killed NameNode has caught up", time.Since(began).Seconds())
}

// victim returns the zero Node when no leader responds.
func (r *run) victim() admin.Node {
	nodes, _ := admin.New(r.load.client).Nodes(r.t.Context())
	for _, node := range nodes {
		if node.ID == victim {
			return node
		}
	}
	return admin.Node{}
}

// copies returns how many the other DataNodes have made since their start.
func (r *run) copies(via string) (sum float64) {
	for _, id := range r.DataNodes() {
		if id == victim {
			continue
		}
		var text string
		r.until(id+" tells its metrics", func() bool {
			var err error
			text, err = r.get(r.URL(via) + "/nodes/" + id + "/metrics")
			return err == nil
		})
		if done := field(text, `dfs_datanode_orders_total{kind="copy",result="done"} `); done > 0 {
			sum += done
		}
	}
	return sum
}

// repair kills a DataNode under load. The load ends after half of the repair at the latest, so
// that there is a rate with clients and one without.
func (r *run) repair() {
	leader, rate := r.Leader(), r.load.meter()
	_, stop := r.load.start(r.t.Context(), math.MaxInt64)
	time.Sleep(baseline)
	before := rate()
	r.Kill(victim)
	r.until(victim+" is down", func() bool { return r.victim().State == protocol.StateDown })
	down, rate, earlier := time.Now(), r.load.meter(), r.copies(leader)
	lost, copied := float64(r.victim().Chunks), func() float64 { return r.copies(leader) - earlier }

	// The scan that finds the work counts for the time of the repair, not for its rates.
	r.until("the repair begins", func() bool { return copied() > 0 })
	began, first := time.Now(), copied()
	r.row("repair begins", "%.1f s after the DataNode counts as down; clients keep %.2f meanwhile", began.Sub(down).Seconds(), rate()/before)
	rate = r.load.meter()
	for time.Sleep(time.Second); time.Since(began) < loadedTime && copied() < lost/2; {
		time.Sleep(5 * poll)
	}
	loaded, during := copied(), rate()
	r.row("repair rate with clients", "%.0f replicas/s", (loaded-first)/time.Since(began).Seconds())
	r.row("client throughput during repair", "%.2f: %.0f files/s, %.0f before", during/before, during, before)
	longest, err := stop()
	if err != nil {
		r.t.Error(err)
	}
	r.row("longest pause with a dead node", "%.2f s", longest.Seconds())

	began, loaded = time.Now(), copied()
	last, total := began, loaded
	for r.metric(r.Leader(), "dfs_namenode_chunks_under_replicated") != 0 { // known only after the next scan
		time.Sleep(5 * poll)
		if now := copied(); now > total {
			last, total = time.Now(), now
		} else if time.Since(last) > patience {
			r.t.Fatalf("the repair has stopped after %.0f of %.0f replicas", total, lost)
		}
	}
	if total > loaded {
		r.row("repair rate without clients", "%.0f replicas/s", (total-loaded)/last.Sub(began).Seconds())
	}
	took := last.Sub(down).Seconds()
	r.row("time to repair a dead node", "%.1f s for %.0f replicas: %.0f replicas/s", took, total, total/took)
}

// replaceVictim starts the dead DataNode with an empty disk, and approves its new key as its log says.
func (r *run) replaceVictim() {
	r.Wipe(victim)
	logged := len(r.Log(victim))
	r.Start(victim)
	advice := regexp.MustCompile(`'dfs (admin node allow [^']+)'`)
	var found []string
	r.WaitUntil(victim+" asks for approval", func() bool {
		found = advice.FindStringSubmatch(r.Log(victim)[logged:])
		return found != nil
	})
	if out, err := r.Command(strings.Fields(found[1])...).CombinedOutput(); err != nil {
		r.t.Fatalf("%s: %v: %s", found[0], err, out)
	}
	r.until(victim+" is up", func() bool { return r.victim().State == protocol.StateUp })
}
