//go:build linux

package bench

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"net/http"
	"os"
	"time"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

const (
	baseline   = 10 * time.Second // of load before a server is killed
	loadedTime = 30 * time.Second // of a repair under load, at most; the rest runs without
	timeout    = 10 * time.Minute // for anything to make progress
	poll       = 100 * time.Millisecond
)

// run is a cluster under a load of small files.
type run struct {
	*faults.Bed
	t      *turn
	load   *load
	http   *http.Client
	size   int64  // files
	victim string // a server without a NameNode
}

func newRun(c *cluster) *run {
	return &run{Bed: c.Bed, t: c.t, load: &load{client: c.Client()}, http: &http.Client{Transport: c.Transport(), Timeout: time.Minute}, victim: "s4"}
}

// largeSettings turn balancing off, which would fill a new server during a measurement.
func largeSettings() []string {
	return []string{"DFS_NAMENODE_BALANCE=false", scaleMemory()}
}

func scaleMemory() string { return "DFS_NAMENODE_MEMORY=" + cmp.Or(os.Getenv("SCALE_MEMORY"), "6GiB") }

// growNamespace measures at two sizes what must not grow faster than the namespace.
func growNamespace(t *turn) {
	fillTime, err := time.ParseDuration(cmp.Or(os.Getenv("SCALE_FILL"), "24h"))
	t.must(err)
	r := newRun(t.servers(4, largeSettings()...))
	for i, size := range []int{t.size("SCALE_FIRST", 1_000_000, 20_000), t.size("SCALE_FILES", 10_000_000, 400_000)} {
		t.column = []string{"at first", "grown"}[i]
		if i > 0 {
			r.Retire(r.victim)
			r.victim = r.AddServer(faults.Server{Env: largeSettings()})
			r.WaitReady()
		}
		if r.load.stored.Load() >= int64(size) {
			t.Fatalf("the measurements before have stored %d files already: choose more", r.load.stored.Load())
		}
		r.fill(int64(size), fillTime)
		r.memory()
		r.failOver()
		r.restartAtWorst()
		r.repair()
	}
}

func (r *run) until(what string, done func() bool) {
	r.t.Helper()
	for began := time.Now(); !done(); time.Sleep(poll) {
		if time.Since(began) > timeout {
			r.t.Fatalf("gave up waiting until %s, after %s", what, timeout)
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
			fmt.Printf("%d files, %.0f a second\n", r.load.stored.Load(), recent())
		}
	}
	longest, err := stop()
	if err != nil {
		r.t.Errorf("the cluster is measured at the size that it has reached: %v", err)
	}
	r.size = r.load.stored.Load()
	r.t.record("files", float64(r.size))
	r.t.record("stored per second", rate())
	r.t.record("longest upload meanwhile, s", longest.Seconds())
	r.t.record("elections meanwhile", r.metric(leader, "dfs_namenode_raft_term")-term)
	files := float64(r.size - before)
	r.t.record("bytes of log per new file", (r.metric(leader, logBytes)-log)/files)
	r.t.record("bytes of Raft snapshots per new file", (r.metric(leader, snapshotBytes)-snapshots)/files)
}

func (r *run) memory() {
	var now, peak float64 // of the largest voter
	for _, id := range r.NameNodes() {
		now, peak = max(now, r.t.memoryMiB("VmRSS", r.PID(id))), max(peak, r.t.memoryMiB("VmHWM", r.PID(id)))
	}
	r.t.record("NameNode state, MiB", r.metric(r.Leader(), "dfs_namenode_state_bytes")/mib)
	r.t.record("resident memory of a server, MiB", now)
	r.t.record("its peak, MiB", peak)
}

// failOver kills the leader, and starts it again.
func (r *run) failOver() {
	old, began := r.Leader(), time.Now()
	r.Kill(old)
	r.until("a change succeeds", func() bool { return r.load.client.MkdirAll(r.t.Context(), fmt.Sprintf("/failover/%d", r.size)) == nil })
	r.t.record("from killing the leader to the next change, s", time.Since(began).Seconds())
	r.t.record("from its start until it has caught up, s", r.catchUp(old).Seconds())
	r.WaitReady()
}

// restartAtWorst renames files until the leader takes a snapshot by itself, which shows how much log
// that takes. Then it kills the leader just before the next one.
func (r *run) restartAtWorst() {
	const logBytes, snapshotBytes = "dfs_namenode_raft_log_bytes_total", "dfs_namenode_raft_snapshot_bytes_total"
	leader := r.Leader()
	churnUntil := func(done func() bool) {
		for !done() {
			r.t.together(writers, 10*writers, func(ctx context.Context, i int) error {
				name := fmt.Sprintf("/scale/%05d/file-%08d", i/filesPerDir, i)
				if err := r.load.client.Rename(ctx, name, name+".moved"); err != nil {
					return err
				}
				return r.load.client.Rename(ctx, name+".moved", name)
			})
		}
	}
	r.t.run(r.Command("admin", "snapshot"))
	began, written := r.metric(leader, logBytes), r.metric(leader, snapshotBytes)
	churnUntil(func() bool { return r.metric(leader, snapshotBytes) > written })
	longest := r.metric(leader, logBytes) - began
	r.t.run(r.Command("admin", "snapshot"))
	began, written = r.metric(leader, logBytes), r.metric(leader, snapshotBytes)
	var replayed float64
	churnUntil(func() bool {
		if r.metric(leader, snapshotBytes) > written { // this one has come earlier, so try for less
			longest = replayed
			r.t.run(r.Command("admin", "snapshot"))
			began, written = r.metric(leader, logBytes), r.metric(leader, snapshotBytes)
		}
		replayed = r.metric(leader, logBytes) - began
		return replayed >= 0.9*longest
	})
	r.Kill(leader)
	r.t.record("log just before a Raft snapshot, MiB", replayed/mib)
	r.t.record("from a start at that moment until it has caught up, s", r.catchUp(leader).Seconds())
	r.WaitReady()
}

// catchUp starts a NameNode, and returns how long it takes to apply what the leader has applied.
func (r *run) catchUp(id string) time.Duration {
	const applied = "dfs_namenode_applied_index"
	index := r.metric(r.Leader(), applied)
	began := time.Now()
	r.Start(id)
	r.until(id+" has caught up", func() bool { return r.metric(id, applied) >= index })
	return time.Since(began)
}

// victimNode returns the zero Node when no leader responds.
func (r *run) victimNode() admin.Node {
	nodes, _ := admin.New(r.load.client).Nodes(r.t.Context())
	for _, node := range nodes {
		if node.ID == r.victim {
			return node
		}
	}
	return admin.Node{}
}

// copies returns how many the other DataNodes have made since their start.
func (r *run) copies(via string) (sum float64) {
	for _, id := range r.DataNodes() {
		if id == r.victim {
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
	r.Kill(r.victim)
	r.until(r.victim+" is down", func() bool { return r.victimNode().State == protocol.StateDown })
	down, earlier := time.Now(), r.copies(leader)
	lost, copied := float64(r.victimNode().Chunks), func() float64 { return r.copies(leader) - earlier }

	// The scan that finds the work counts for the time of the repair, not for its rates.
	r.until("the repair begins", func() bool { return copied() > 0 })
	began, first := time.Now(), copied()
	r.t.record("from a server counting as down to the first copy, s", began.Sub(down).Seconds())
	rate = r.load.meter()
	for time.Sleep(time.Second); time.Since(began) < loadedTime && copied() < lost/2; {
		time.Sleep(5 * poll)
	}
	loaded, during := copied(), rate()
	r.t.record("replicas repaired per second, beside clients", (loaded-first)/time.Since(began).Seconds())
	r.t.record("share of their throughput that clients keep", during/before)
	longest, err := stop()
	if err != nil {
		r.t.Error(err)
	}
	r.t.record("longest upload with a dead server, s", longest.Seconds())

	began, loaded = time.Now(), copied()
	last, total := began, loaded
	for r.metric(r.Leader(), "dfs_namenode_chunks_under_replicated") != 0 { // known only after the next scan
		time.Sleep(5 * poll)
		if now := copied(); now > total {
			last, total = time.Now(), now
		} else if time.Since(last) > timeout {
			r.t.Fatalf("the repair has stopped after %.0f of %.0f replicas", total, lost)
		}
	}
	if total > loaded {
		r.t.record("replicas repaired per second, idle", (total-loaded)/last.Sub(began).Seconds())
	}
	r.t.record("replicas repaired", total)
	r.t.record("time of the repair, s", last.Sub(down).Seconds())
}
