//go:build linux

package browser

import (
	"context"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

var scaleFlag = flag.Bool("scale", false, "run TestScale")

// TestScale measures the page with 50 DataNodes, and ten directories of 100,000 files each.
func TestScale(t *testing.T) {
	if !*scaleFlag {
		t.Skip("it takes minutes, and runs with 'make bench NAME=dashboard'")
	}
	bed := faults.New(t, faults.Options{NameNodes: 3, DataNodes: 50, NameNodeFlags: []string{
		"-heartbeat-timeout", "5s", "-election-timeout", "5s", "-snapshot-interval", "1h", // neither is to fall into the measurement
	}})
	fill(t, bed.Client())
	key, leader := bed.Key("ops", "admin"), bed.Leader()
	tab := Open(t, bed)
	tab.LogIn(leader, key) // the worst case: the leader also serves the page
	var closed, one, open []float64
	for range 4 {
		tab.click("header", "Log out")
		closed = append(closed, busyShare(t, bed.PID(leader)))
		tab.enter(key)
		tab.waitFor(".tile", "")
		one = append(one, busyShare(t, bed.PID(leader)))
		leave := watch(t, bed, leader, key, viewers-1)
		open = append(open, busyShare(t, bed.PID(leader)))
		leave()
	}
	// The quietest turns are compared: a collection of the whole heap, or a survey of the leader,
	// falls into some of them with the page and without it.
	// Pages share some of the work, so the first is measured alone, too.
	first, each := slices.Min(one)-slices.Min(closed), (slices.Min(open)-slices.Min(closed))/viewers
	t.Logf("percent of a core that the leader takes without a page: %.2f; with one: %.2f; with %d: %.2f", closed, one, viewers, open)
	t.Logf("the first costs %.2f, and each of %d costs %.2f", first, viewers, each)
	if max(first, each) > 1 || bed.Leader() != leader {
		t.Error("the page costs the leader more than 1% of a core, or another one leads now")
	}
	tab.visit("#events")

	for _, step := range []struct{ what, script, selector, text string }{
		{"the overview", `location.hash = 'overview'`, ".tile", "1,000,0"},
		{"50 DataNodes", `location.hash = 'nodes'`, "tr", "dn50"},
		{"a directory", `location.hash = 'files?path=/d9'`, ".entry", "photo-000099"},
		{"its next page", `document.querySelector('.pager :last-child').click()`, ".entry", "photo-000199"},
		{"its last name, by the beginning", `document.querySelector('.search input').focus(), document.execCommand('insertText', false, 'photo-09999')`, ".entry", "photo-099999"},
		{"a search of 20,000 names", `document.querySelector('.search').requestSubmit()`, ".empty", "20,000"},
		{"the quotas of all", `location.hash = 'quotas'`, "td", "1,000,000"},
	} {
		took := eval[float64](tab, `new Promise(resolve => {
			const began = performance.now();
			const look = () => [...document.querySelectorAll(%s)].some(e => e.textContent.includes(%s)) ? resolve(performance.now() - began) : requestAnimationFrame(look);
			`+step.script+`; look();
		})`, step.selector, step.text)
		elements := eval[int](tab, `document.querySelectorAll('*').length`)
		if t.Logf("%s: %.0f ms, %d elements", step.what, took, elements); elements > 3000 {
			t.Errorf("%s takes too many elements", step.what)
		}
	}
}

// viewers is how many pages are open at once: what one costs is less than the leader's own work varies by.
const viewers = 20

// watch takes the news as so many pages would, until leave is called.
func watch(t *testing.T, bed *faults.Bed, nameNode, key string, pages int) (leave func()) {
	ctx, cancel := context.WithCancel(t.Context())
	transport := bed.Transport()
	var reading sync.WaitGroup
	for range pages {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, bed.URL(nameNode)+"/ui/api/live", nil)
		if err != nil {
			t.Fatal(err)
		}
		request.Header.Set("Authorization", "Bearer "+key)
		response, err := transport.RoundTrip(request)
		if err != nil || response.StatusCode != http.StatusOK {
			t.Fatalf("a viewer is refused: %v %v", response, err)
		}
		reading.Go(func() {
			defer response.Body.Close()
			if _, err := io.Copy(io.Discard, response.Body); ctx.Err() == nil {
				t.Errorf("the news have ended early: %v", err)
			}
		})
	}
	return func() {
		cancel()
		reading.Wait()
	}
}

// fill makes copies, which move no bytes.
func fill(t *testing.T, c *client.Client) {
	_, err := c.Upload(t.Context(), "/d0/photo-000000.jpg", strings.NewReader("x"), client.UploadOptions{})
	var group errgroup.Group
	group.SetLimit(256)
	for i := 1; i < 100_000 && err == nil; i++ {
		group.Go(func() error {
			return c.Copy(t.Context(), "/d0/photo-000000.jpg", fmt.Sprintf("/d0/photo-%06d.jpg", i), client.Placing{})
		})
	}
	if err == nil {
		err = group.Wait()
	}
	for i := 1; i < 10 && err == nil; i++ {
		err = c.CopyAll(t.Context(), "/d0", fmt.Sprint("/d", i), client.Placing{})
	}
	if err != nil {
		t.Fatal(err)
	}
}

// busyShare returns the percent of a core that a process takes in ten seconds, in which a page
// asks for the status five times and for the history once.
func busyShare(t *testing.T, pid int) float64 {
	before, began := cpuTime(t, pid), time.Now()
	time.Sleep(10 * time.Second)
	return 100 * float64(cpuTime(t, pid)-before) / float64(time.Since(began))
}

func cpuTime(t *testing.T, pid int) (sum time.Duration) {
	threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", pid))
	if err != nil || len(threads) == 0 {
		t.Fatalf("the kernel does not tell the time of process %d: %v", pid, err)
	}
	for _, name := range threads {
		var ran time.Duration
		text, err := os.ReadFile(name)
		if err == nil {
			_, err = fmt.Sscan(string(text), &ran)
		}
		if err != nil {
			t.Fatal(err)
		}
		sum += ran
	}
	return sum
}
