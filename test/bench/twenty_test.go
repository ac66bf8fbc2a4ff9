//go:build linux

package bench

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/testbed/faults"
)

// runTwenty measures what grows with the number of servers.
func runTwenty(t *turn) {
	c := t.start(faults.Options{Network: faults.Namespaces, Patience: patience, Servers: make([]faults.Server, 3)})
	r, count := newRun(c), t.size("SERVERS", 20, 5)
	operator := admin.New(r.load.client)
	isHealthy := func() bool {
		status, err := operator.Status(t.Context())
		return err == nil && status.State == health.Healthy && len(status.DataNodes) == count
	}
	writes := func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		_, err := r.load.client.Upload(ctx, fmt.Sprint("/probe-", time.Now().UnixNano()), strings.NewReader("content"), client.UploadOptions{})
		return err == nil
	}
	t.record("servers", float64(count))

	token, err := c.Command("admin", "token", "-q").Output()
	t.must(err)
	began := time.Now()
	for len(c.Servers()) < count {
		c.StartServer(c.NewServer(faults.Server{}), "--join", strings.TrimSpace(string(token)), "--quiet")
	}
	r.until("all have joined", isHealthy)
	t.record("the others join at once, s", time.Since(began).Seconds())

	time.Sleep(baseline) // the first starts ask more often
	leader, idle := c.Leader(), time.Duration(t.size("IDLE_SECONDS", 120, 20))*time.Second
	sentBefore, receivedBefore := c.Traffic(leader)
	time.Sleep(idle)
	sent, received := c.Traffic(leader)
	perDay := float64(sent-sentBefore+received-receivedBefore) * float64(24*time.Hour/idle)
	t.record("traffic of the idle leader, GB a day", perDay/1e9, atMost(4.2))

	c.Kill(c.Servers()...)
	began = time.Now()
	c.StartAll()
	r.until("a write succeeds", writes)
	t.record("from a restart of all to the first write, s", time.Since(began).Seconds())
	r.until("all are back", isHealthy)
	t.record("until the cluster is healthy, s", time.Since(began).Seconds())

	for _, id := range c.Servers() {
		c.CPUQuota(id, 1)
	}
	for end := time.Now().Add(time.Duration(t.size("STARVED_SECONDS", 300, 20)) * time.Second); time.Now().Before(end); time.Sleep(poll) {
		writes() // clients go on trying
	}
	for _, id := range c.Servers() {
		c.CPUQuota(id, 10_000)
	}
	began = time.Now()
	r.until("a write succeeds", writes)
	t.record("from the end of starvation to the first write, s", time.Since(began).Seconds(), atMost(30))
	r.until("all have recovered", isHealthy)
	t.record("until the cluster is healthy again, s", time.Since(began).Seconds())
}
