//go:build linux

package bench

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// The workloads of this file use the native client, through 'dfs bench'.

func (t *turn) largeFile() int { return t.size("SIZE", gib, 64*mib) }

func storeRows(size int) (one, four, small string) {
	return "one file of " + byteSize(size) + ", MiB/s", "four of " + byteSize(size/4) + " at once, MiB/s", "4 KiB files, 16 clients, per second"
}

func storeFiles(t *turn) {
	c, size := t.servers(3), t.largeFile()
	one, four, small := storeRows(size)
	t.record(one, c.bench("put --count 1 --size %d", size)["put"].mibRate(), timesPeer(0.85))
	t.record(four, c.bench("put --count 4 --concurrency 4 --size %d", size/4)["put"].mibRate(), timesPeer(0.9))
	t.record(small, c.bench("small --size 4KiB --concurrency 16 --duration %s", t.duration())["put small"].Rate, timesPeer(2))
}

func readRows(size int) (one, eight, small string) {
	return "one file of " + byteSize(size) + ", MiB/s", byteSize(size/8) + " files, 8 readers, MiB/s", "4 KiB files, 16 readers, per second"
}

func readFiles(t *turn) {
	c, size := t.servers(3), t.largeFile()
	one, eight, small := readRows(size)
	t.record(one, c.bench("get --count 3 --warm-up 500ms --size %d", size)["get"].mibRate(), timesPeer(0.8))
	t.record(eight, c.bench("get --count 24 --concurrency 8 --warm-up 500ms --size %d", size/8)["get"].mibRate(), timesPeer(0.9))
	t.record(small, c.bench("small --size 4KiB --concurrency 16 --duration %s", t.duration())["get small"].Rate, timesPeer(0.15))
}

const (
	mkdirRow  = "mkdir or put, 128 clients, per second"
	createRow = "create an empty file or put, 128 clients, per second"
	statRow   = "linearizable stat or get, 64 clients, per second"
)

func (c *cluster) metadataRate(operation string, clients int) float64 {
	return c.bench("meta --operations %s --concurrency %d --warm-up 500ms --duration %s", operation, clients, c.t.duration())[operation].Rate
}

func changeMetadata(t *turn) {
	c := t.servers(3)
	t.record(mkdirRow, c.metadataRate("mkdir", 128), timesPeer(1.5))
	t.record(createRow, c.metadataRate("create", 128), timesPeer(0.75))
	t.record(statRow, c.metadataRate("stat", 64), timesPeer(1))
	names := t.size("NAMES", 100_000, 10_000)
	listing := c.bench("meta --operations list --names %d --per-directory %[1]d --concurrency 1 --count 5", names)["list"]
	t.record("list "+number(float64(names))+" names of one directory, s", listing.P50, atMost(1))
}

// A server is always secured, so separate daemons stand for a cluster without a secret.
var securityModes = []system{
	ours(func(t *turn) { useBriefly(t.servers(3)) }),
	{name: "`encrypt-traffic false`", measure: func(t *turn) { useBriefly(t.plainServers()) }},
	peer("daemons without a secret", func(t *turn) { useBriefly(t.start(faults.Options{NameNodes: 3, DataNodes: 3, Open: true})) }),
}

func useBriefly(c *cluster) {
	t := c.t
	small, size := c.bench("small --size 4KiB --concurrency 16 --duration %s", t.duration()), t.largeFile()/4
	t.record("put 4 KiB, per second", small["put small"].Rate)
	t.record("get 4 KiB, per second", small["get small"].Rate)
	t.record("mkdir, per second", c.metadataRate("mkdir", 128))
	t.record("stat, per second", c.metadataRate("stat", 64))
	t.record("put "+byteSize(size)+", MiB/s", c.bench("put --count 1 --size %d", size)["put"].mibRate())
	t.record("get "+byteSize(size)+", MiB/s", c.bench("get --count 4 --warm-up 500ms --size %d", size)["get"].mibRate())
}

// curves has a column for each number of clients.
func curves() (all []system) {
	for _, clients := range []int{1, 8, 64, 512} {
		all = append(all, system{name: fmt.Sprint(clients, " at once"), measure: func(t *turn) {
			c := t.servers(3)
			meta := c.bench("meta --operations mkdir,stat --warm-up 200ms --concurrency %d --duration %s", clients, t.duration())
			small := c.bench("small --warm-up 200ms --concurrency %d --duration %s", clients, t.duration())
			for _, r := range []benchResult{meta["mkdir"], meta["stat"], small["put small"], small["get small"]} {
				t.record(r.Name+", per second", r.Rate)
				t.record(r.Name+", 99th percentile, ms", 1000*r.P99)
			}
		}})
	}
	return all
}

func loseServers(t *turn) {
	c := t.servers(4)
	kills := t.size("KILLS", 20, 3)
	failover := c.benchWithFaults("failover", "--count", fmt.Sprint(kills))["failover: write"]
	t.record(fmt.Sprintf("from killing the leader to the next write, median of %d, s", kills), failover.P50, atMost(1))
	t.record("the longest of them, s", failover.Max, atMost(2))
	stored := t.size("REPAIR_SIZE", gib, 128*mib)
	repair := c.benchWithFaults("recover", "--node", "s4", "--count", "32", "--size", fmt.Sprint(stored/32))["recover"]
	t.record("repair after losing one server of four, "+byteSize(stored)+" stored, MiB/s", repair.mibRate())
}

// benchWithFaults lets 'dfs bench' kill and start servers, by requests to the bed.
func (c *cluster) benchWithFaults(args ...string) map[string]benchResult {
	c.t.need("curl")
	orders, obeyed := make(chan string), make(chan struct{}, 1)
	hook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		select {
		case orders <- r.URL.Path:
		case <-r.Context().Done():
			return
		}
		select {
		case <-obeyed:
		case <-r.Context().Done():
		}
	}))
	c.t.Cleanup(hook.Close)
	request := "curl -fsS --noproxy '*' " + hook.URL
	cmd := c.dfs(append(append([]string{"--json", "bench"}, args...), "--kill", request+"/kill/{id}", "--start", request+"/start/{id}")...)
	var result cost
	ended := make(chan error, 1)
	go func() {
		var err error
		result, err = costOf(cmd)
		ended <- err
	}()
	for {
		select {
		case err := <-ended:
			c.t.must(err)
			return c.benchResults(result.output)
		case order := <-orders:
			if id, kill := strings.CutPrefix(order, "/kill/"); kill {
				c.Kill(id)
			} else {
				c.Start(filepath.Base(order))
			}
			obeyed <- struct{}{}
		}
	}
}

func weighProcesses(t *turn) {
	c := t.servers(3)
	leader, follower := c.PID(c.Leader()), c.PID(c.follower())
	time.Sleep(t.duration()) // the start is over
	busy := func(pid int) float64 { return t.processorTime([]int{pid}) }
	watched, leaderBefore, followerBefore := 3*t.duration(), busy(leader), busy(follower)
	time.Sleep(watched)
	t.record("idle leader, percent of a core", 100*(busy(leader)-leaderBefore)/watched.Seconds(), lessIsBetter)
	t.record("idle follower, percent of a core", 100*(busy(follower)-followerBefore)/watched.Seconds(), lessIsBetter)
	t.record("idle leader, resident MiB", t.memoryMiB("VmRSS", leader), lessIsBetter)
	t.record("idle follower, resident MiB", t.memoryMiB("VmRSS", follower), lessIsBetter)

	s3, data := c.s3(c.follower()), noise(t.largeFile()/64)
	t.together(64, 64, put(s3, data))
	t.together(64, 64, get(s3, len(data)))
	t.record("server with 64 S3 clients and objects of "+byteSize(len(data))+", peak MiB", t.memoryMiB("VmHWM", follower), lessIsBetter)

	size := t.size("MEMORY_SIZE", 2*gib, 128*mib)
	upload, download := c.dfs("upload", "--no-progress", "-", "/large"), c.dfs("download", "--no-progress", "/large", "-")
	upload.Stdin, download.Stdout = io.LimitReader(rand.NewChaCha8([32]byte{}), int64(size)), io.Discard
	t.record("client uploading "+byteSize(size)+", peak MiB", t.run(upload).peakMiB, atMost(64))
	t.record("client downloading it, peak MiB", t.run(download).peakMiB, atMost(64))
}
