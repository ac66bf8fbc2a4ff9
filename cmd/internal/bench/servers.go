package bench

import (
	"context"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
)

// ownUsage returns the CPU time and memory of this process so far. Linux gives Maxrss in KiB.
func ownUsage() Usage {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		return Usage{}
	}
	cpu := time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	return Usage{CPUSeconds: cpu.Seconds(), Resident: residentNow(), Peak: usage.Maxrss << 10}
}

// residentNow returns the resident bytes of this process, from the second field of /proc/self/statm; 0 without it.
func residentNow() int64 {
	content, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		return 0
	}
	fields := strings.Fields(string(content))
	if len(fields) < 2 {
		return 0
	}
	pages, err := strconv.ParseInt(fields[1], 10, 64)
	if err != nil {
		return 0
	}
	return pages * int64(os.Getpagesize())
}

// Daemons is what each daemon has used since it was started, by base URL.
type Daemons map[string]Usage

// Servers returns the usage of all daemons of a cluster, from their metrics. A daemon that does not answer is left out.
func Servers(ctx context.Context, c *client.Client) (nameNodes, dataNodes Daemons) {
	nameNodes, dataNodes = make(Daemons), make(Daemons)
	operator := admin.New(c)
	group, err := operator.Leader(ctx)
	if err == nil {
		for _, m := range group.Members {
			nameNodes.ask(ctx, operator, m.URL)
		}
	}
	nodes, err := operator.Nodes(ctx)
	if err == nil {
		for _, n := range nodes {
			dataNodes.ask(ctx, operator, n.URL)
		}
	}
	return nameNodes, dataNodes
}

// ask adds the usage of the daemon at url to d, if its metrics can be read.
func (d Daemons) ask(ctx context.Context, operator *admin.Client, url string) {
	metrics, err := operator.Metrics(ctx, url)
	if err != nil {
		return
	}
	if usage := usageOf(metrics); usage != (Usage{}) {
		d[url] = usage
	}
}

// Since returns the CPU time that all daemons have used since the earlier sample before, and their present memory.
// For a daemon that has restarted in between, the CPU time up to the restart is missing.
func (d Daemons) Since(before Daemons) (sum Usage) {
	for url, now := range d {
		used := now.Since(before[url])
		sum.CPUSeconds += used.CPUSeconds
		sum.Resident += used.Resident
	}
	return sum
}

// Since returns u, with its CPU time reduced to what was used since the earlier sample before.
func (u Usage) Since(before Usage) Usage {
	if u.CPUSeconds >= before.CPUSeconds { // otherwise it has restarted, and counts from 0
		u.CPUSeconds -= before.CPUSeconds
	}
	return u
}

// usageOf finds what a daemon uses in its metrics.
func usageOf(metrics string) (u Usage) {
	for line := range strings.Lines(metrics) {
		name, text, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		value, err := strconv.ParseFloat(text, 64)
		switch {
		case err != nil: // a comment, or another line without a plain value
		case name == "process_cpu_seconds_total":
			u.CPUSeconds = value
		case name == "process_resident_memory_bytes":
			u.Resident = int64(value)
		}
	}
	return u
}
