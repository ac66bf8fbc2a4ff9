//go:build linux

package scale

import (
	"math"
	"net/http"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/testbed/faults"
)

// deletedVariable is how many files of one chunk TestDeletion deletes.
const deletedVariable = "DFS_SCALE_DELETE"

// TestDeletion measures what clients keep of their throughput while a large tree is deleted.
func TestDeletion(t *testing.T) {
	text := os.Getenv(deletedVariable)
	if text == "" {
		t.Skipf("this benchmark runs with %s=1000000", deletedVariable)
	}
	size, err := strconv.ParseInt(text, 10, 64)
	if err != nil || size < 1 {
		t.Fatalf("%s is %q and should be a number above 0", deletedVariable, text)
	}
	flags := []string{"-balance=false", "-reclaim-grace=0"} // an idle minute would flatter the mean
	if memory := os.Getenv(memoryVariable); memory != "" {
		flags = append(flags, "-memory", memory)
	}
	bed := faults.New(t, faults.Options{NameNodes: 3, DataNodes: 4, NameNodeFlags: flags, DataNodeFlags: []string{"-trash-keep=0"}})
	r := &run{Bed: bed, t: t, load: &load{client: bed.Client()}, http: &http.Client{Transport: bed.Transport(), Timeout: time.Minute}, began: time.Now()}
	r.fill(size, 24*time.Hour)
	if err := r.load.client.Rename(t.Context(), "/scale", "/old"); err != nil {
		t.Fatal(err)
	}
	r.deleteTree("/old")
}

// deleteTree deletes under load. That ends after loadedTime at the latest, or it would fill the namespace.
func (r *run) deleteTree(dir string) {
	rate := r.load.meter()
	ordered := func() (sum float64) {
		for _, id := range r.NameNodes() { // the leader may change
			sum += r.metric(id, "dfs_namenode_deletes_ordered_total")
		}
		return sum
	}
	_, stop := r.load.start(r.t.Context(), math.MaxInt64)
	time.Sleep(baseline)
	before, earlier := rate(), ordered()
	if err := r.load.client.RemoveAll(r.t.Context(), dir); err != nil {
		r.t.Error(err)
	}
	began, replicas := time.Now(), 3*float64(r.size)
	rate = r.load.meter()
	for time.Since(began) < loadedTime && ordered()-earlier < replicas {
		time.Sleep(5 * poll)
	}
	during := rate()
	r.row("client throughput during deletion", "%.2f: %.0f files/s, %.0f before", during/before, during, before)
	r.row("deletion rate with clients", "%.0f replicas/s", (ordered()-earlier)/time.Since(began).Seconds())
	longest, err := stop()
	if err != nil {
		r.t.Error(err)
	}
	r.row("longest pause of a client", "%.2f s", longest.Seconds())
	r.until("all replicas are deleted", func() bool {
		if ordered()-earlier < replicas*2/3 { // each chunk has two replicas at least, and fsck is slow
			return false
		}
		report, err := admin.New(r.load.client).Fsck(r.t.Context())
		return err == nil && report.Orphaned == 0
	})
	r.row("time to delete", "%.1f s", time.Since(began).Seconds())
}
