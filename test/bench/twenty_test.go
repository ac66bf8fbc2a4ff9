//go:build linux

package bench

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// runTwenty measures what grows with the number of servers.
func runTwenty(t *turn) {
	c := t.start(faults.Options{Network: faults.Namespaces, Timeout: timeout, Servers: make([]faults.Server, 3)})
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

	c.starve(time.Duration(t.size("STARVED_SECONDS", 300, 20))*time.Second, writes)
	began = time.Now()
	r.until("a write succeeds", writes)
	t.record("from the end of starvation to the first write, s", time.Since(began).Seconds(), atMost(30))
	r.until("all have recovered", isHealthy)
	t.record("until the cluster is healthy again, s", time.Since(began).Seconds())
}

// starve gives each server 1 % of a processor for a time, while a client goes on trying to write.
func (c *cluster) starve(length time.Duration, writes func() bool) {
	for _, id := range c.Servers() {
		c.CPUQuota(id, 1)
	}
	tried, written, abandoned := 0, 0, 0
	for end := time.Now().Add(length); time.Now().Before(end); time.Sleep(time.Second) {
		tried++
		if writes() {
			written++
		}
		for _, id := range c.Servers() {
			abandoned = max(abandoned, c.abandonedConnections(id))
		}
	}
	for _, id := range c.Servers() {
		c.CPUQuota(id, 10_000)
	}
	c.t.record("writes that succeed within 5 s while starved, %", 100*float64(written)/float64(tried))
	c.t.record("most connections at one server whose callers have left", float64(abandoned))
}

// abandonedConnections counts the sockets of a server in the state CLOSE_WAIT.
func (c *cluster) abandonedConnections(id string) (count int) {
	const closeWait = "08"
	table, err := os.ReadFile(fmt.Sprintf("/proc/%d/net/tcp", c.PID(id)))
	c.t.must(err)
	table6, _ := os.ReadFile(fmt.Sprintf("/proc/%d/net/tcp6", c.PID(id))) // the kernel may lack IPv6
	for line := range strings.Lines(string(table) + string(table6)) {
		if fields := strings.Fields(line); len(fields) > 3 && fields[3] == closeWait {
			count++
		}
	}
	return count
}
