//go:build linux

package bench

import (
	"errors"
	"fmt"
	"math"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
)

// An operation takes longer by one delay for each round trip, or each fsync, that it waits for in turn.
const (
	tripDelay  = 40 * time.Millisecond
	fsyncDelay = 50 * time.Millisecond
	waitTries  = 8 // the fastest counts
)

var waitingMounts = []system{
	ours(func(t *turn) { countWaits(t) }),
	{name: "`--delegations=false`", measure: func(t *turn) { countWaits(t, "--delegations=false") }},
}

// operation is tried with a new number each time. Each finds what those before it have left under that number.
type operation struct {
	name   string
	do     func(i int) error
	fsyncs aim
}

func countWaits(t *turn, flags ...string) {
	t.need("strace")
	c := t.start(faults.Options{Servers: make([]faults.Server, 3), Network: faults.Namespaces})
	s3 := gateways.NewS3(strings.Replace(c.S3URL(c.follower()), "https:", "http:", 1), "alice", c.key)
	servers, urls := c.Servers(), c.dfs().Env
	laptop := c.NewServer(faults.Server{}) // never started
	s3.Over(&http.Client{Transport: &http.Transport{DialContext: c.Dialer(laptop)}})
	t.Cleanup(s3.Close)
	t.must(s3.Do(t.Context(), "PUT", "/box", nil).OK())
	dir := c.mountOn(func(cmd *exec.Cmd) {
		cmd.Env = append(cmd.Env, urls...) // the laptop is no NameNode
		c.RunOn(laptop, cmd)
	}, flags...).dir
	operations := fileOperations(t, filepath.Join(dir, "work"))
	if len(flags) == 0 {
		operations = append(operations,
			operation{name: "S3 PUT", do: func(i int) error { return put(s3, noise(smallSize))(t.Context(), i) }},
			operation{name: "S3 GET", do: func(i int) error { return get(s3, smallSize)(t.Context(), i) }})
	}

	setLag := c.Lag()
	round := 0
	fastest := func() (times []time.Duration) {
		for _, o := range operations {
			best := time.Duration(math.MaxInt64)
			for try := range waitTries {
				began := time.Now()
				t.must(o.do(round*waitTries + try))
				best = min(best, time.Since(began))
			}
			times = append(times, best)
		}
		round++
		return times
	}
	fastest() // to warm up
	plain := fastest()
	setLag(tripDelay / 2)
	lagged := fastest()
	setLag(0)
	defer c.SlowSyncs(fsyncDelay, servers...).Stop()
	synced := fastest()
	for i, o := range operations {
		t.record(o.name+": round trips", math.Round(max(0, float64(lagged[i]-plain[i])/float64(tripDelay))))
		t.record(o.name+": fsyncs", math.Round(max(0, float64(synced[i]-plain[i])/float64(fsyncDelay))), o.fsyncs)
	}
}

func fileOperations(t *turn, dir string) []operation {
	t.must(os.Mkdir(dir, 0o755))
	log, err := os.Create(filepath.Join(dir, "log"))
	t.must(err)
	t.Cleanup(func() { _ = log.Close() }) // the mount is gone by then
	page := noise(smallSize)
	name := func(i int) string { return filepath.Join(dir, fmt.Sprint(i)) }
	return []operation{
		{name: "write and fsync", fsyncs: atMost(2), do: func(int) error {
			_, err := log.Write(page)
			return errors.Join(err, log.Sync())
		}},
		{name: "create, write and close", do: func(i int) error { return os.WriteFile(name(i), page, 0o644) }},
		{name: "open and read", do: func(i int) error {
			_, err := os.ReadFile(name(i))
			return err
		}},
		{name: "unlink", fsyncs: atMost(1), do: func(i int) error { return os.Remove(name(i)) }},
	}
}
