//go:build linux

package bench

import (
	"io"
	"math"
	"math/rand/v2"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// fillNewServer compares how fast an empty server gets shards by a rebuild and by balancing, beside so
// many files that scans are far apart. Small chunks stand in for a large cluster's many.
func fillNewServer(t *turn) {
	const chunkSize = 128 << 10
	files, size := int64(t.size("FILES", 2_000_000, 20_000)), int64(t.size("MIB", 1536, 384))*mib
	settings := []string{scaleMemory()}
	r := newRun(t.servers(3, settings...))
	t.run(r.Command("admin", "config", "set", "balance", "false"))
	ended, stop := r.load.start(t.Context(), files)
	<-ended
	_, err := stop()
	t.must(err)
	t.record("files", float64(r.load.stored.Load()))
	alone := r.clientRate(func() { time.Sleep(baseline) })

	r.victim = r.AddServer(faults.Server{Env: settings}) // it gets nothing but shards
	r.WaitReady()
	_, err = r.load.client.Upload(t.Context(), "/coded/f", io.LimitReader(rand.NewChaCha8([32]byte{}), size), client.UploadOptions{Size: size, ChunkSize: chunkSize})
	t.must(err)
	t.run(r.Command("policy", "set", "/coded", "--allow-weaker", "--redundancy", "3+1", "--encode-after", "0s"))
	t.run(r.Command("policy", "wait", "/coded"))
	r.Kill(r.victim)
	r.until(r.victim+" is down", func() bool { return r.victimNode().State == protocol.StateDown })

	part := size / 3 / 4 // of a server's shards
	rebuild := r.fillRates(r.AddServer(faults.Server{Env: settings}), part)
	t.run(r.Command("policy", "wait", "/coded"))
	r.Retire(r.victim)
	last := r.AddServer(faults.Server{Env: settings})
	t.run(r.Command("admin", "config", "set", "balance", "true"))
	balance := r.fillRates(last, part)

	record := func(name string, rates fillRates) {
		t.record(name+": idle, MiB/s", rates.idle)
		t.record(name+": beside clients, MiB/s", rates.busy)
		t.record(name+": share of their throughput that clients keep", rates.clients/alone)
	}
	record("a rebuild", rebuild)
	record("balancing", balance)
	t.record("balancing over a rebuild, idle", balance.idle/rebuild.idle, atLeast(0.8))
	t.record("clients' throughput during balancing over that during a rebuild", balance.clients/rebuild.clients, atLeast(0.9))
}

// fillRates are in MiB a second, and for the clients in files.
type fillRates struct{ idle, busy, clients float64 }

// fillRates times two parts of a server's shards, from the first shard on: one idle, one beside clients.
func (r *run) fillRates(id string, part int64) (rates fillRates) {
	held := func() int64 { return chunkFileBytes(r.Dirs(id)) }
	timePart := func() float64 {
		began, before := time.Now(), held()
		r.until(id+" has more shards", func() bool { return held() >= before+part })
		return mibPerSecond(held()-before, began)
	}
	r.until(id+" has a shard", func() bool { return held() > 0 })
	rates.idle = timePart()
	rates.clients = r.clientRate(func() { rates.busy = timePart() })
	return rates
}

// clientRate returns how many files a second clients store while something lasts.
func (r *run) clientRate(while func()) float64 {
	meter := r.load.meter()
	_, stop := r.load.start(r.t.Context(), math.MaxInt64)
	while()
	rate := meter()
	_, err := stop()
	r.t.must(err)
	return rate
}
