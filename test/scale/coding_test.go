//go:build linux

package scale

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/klauspost/reedsolomon"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/fsm/fleet"
	"github.com/dfs-go/dfs-go/fsm/storage"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/testbed/faults"
)

// codingBench is six DataNodes with three files of one size, and a seventh that comes later.
type codingBench struct {
	*faults.Bed
	t    *testing.T
	c    *client.Client
	size int64
	rows bytes.Buffer
}

// TestCodingFigures measures 4+2 beside three replicas, the library and the disk, in one run.
func TestCodingFigures(t *testing.T) {
	if os.Getenv("DFS_CODING_MIB") == "" {
		t.Skip("erasure coding is measured with 'make bench-coding'")
	}
	b := &codingBench{t: t, size: int64(faults.Count(t, "DFS_CODING_MIB", 0)+15) / 16 * 16 << 20}
	b.Bed = faults.New(t, faults.Options{
		NameNodes: 1, DataNodes: 7,
		NameNodeFlags: []string{"-trim-delay", "1s", "-suspect-after", "6s", "-down-after", "8s", "-balance=false"}, DataNodeFlags: []string{"-trash-keep", "1s"},
	})
	b.c = b.Client()
	b.Stop("dn7")
	b.waitDown("dn7")
	for _, dir := range []string{"/plain", "/idle", "/busy"} {
		_, err := b.c.Upload(t.Context(), dir+"/f", io.LimitReader(rand.NewChaCha8([32]byte{dir[1]}), b.size), client.UploadOptions{Size: b.size})
		b.must(err)
	}
	b.references()
	b.conversion()
	b.reads()
	b.loss()
	b.row("NameNode memory, more for a coded chunk", "%.0f bytes\tabout 40", stripeMemory(t))
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintf(table, "4+2, files of %d MiB\tmeasured\ttarget\n%s", b.size>>20, &b.rows)
	b.must(table.Flush())
}

func (b *codingBench) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

func (b *codingBench) row(name, format string, args ...any) {
	fmt.Fprintf(&b.rows, name+"\t"+format+"\n", args...)
}

func mibPerSecond(bytes int64, since time.Time) float64 {
	return float64(bytes) / (1 << 20) / time.Since(since).Seconds()
}

// references are the library on one core, and the disk with an fsync for each chunk.
func (b *codingBench) references() {
	coder, err := reedsolomon.New(4, 2, reedsolomon.WithCauchyMatrix(), reedsolomon.WithMaxGoroutines(1))
	b.must(err)
	shards := reedsolomon.AllocAligned(6, dfs.DefaultChunkSize)
	for _, shard := range shards {
		_, _ = rand.NewChaCha8([32]byte{}).Read(shard) // never fails
	}
	began := time.Now()
	for range b.size / (4 * dfs.DefaultChunkSize) {
		b.must(coder.Encode(shards))
	}
	b.row("the library encodes", "%.0f MiB/s\t", mibPerSecond(b.size, began))
	began = time.Now()
	for range b.size / dfs.DefaultChunkSize {
		shards[0] = shards[0][:0]
		b.must(coder.ReconstructData(shards))
	}
	b.row("the library rebuilds", "%.0f MiB/s\t", mibPerSecond(b.size, began))
	file, err := os.Create(b.Path("disk"))
	b.must(err)
	defer file.Close()
	began = time.Now()
	for range b.size / dfs.DefaultChunkSize {
		_, err := file.Write(shards[1])
		b.must(err)
		b.must(file.Sync())
	}
	b.row("the disk writes", "%.0f MiB/s\t", mibPerSecond(b.size, began))
}

// stripeBytes returns what the DataNodes that run have read for stripes.
func (b *codingBench) stripeBytes() (sum float64) {
	for _, id := range slices.DeleteFunc(b.DataNodes(), func(id string) bool { return !b.Running(id) }) {
		text, err := admin.New(b.c).Metrics(b.t.Context(), b.URL(id))
		b.must(err)
		found := regexp.MustCompile(`(?m)^dfs_datanode_stripe_read_bytes_total (\S+)`).FindStringSubmatch(text)
		value, err := strconv.ParseFloat(found[1], 64)
		b.must(err)
		sum += value
	}
	return sum
}

func (b *codingBench) code(dir string) {
	_, err := b.c.SetPolicy(b.t.Context(), dir, client.PolicyChange{Set: map[string]string{client.SettingRedundancy: "4+2", client.SettingEncodeAfter: "0s"}})
	b.must(err)
}

func (b *codingBench) converted(dir string) bool {
	policy, err := b.c.Policy(b.t.Context(), dir)
	b.must(err)
	return len(policy.Waiting) == 0
}

func (b *codingBench) waitConverted(dir string) {
	for !b.converted(dir) {
		time.Sleep(100 * time.Millisecond)
	}
}

func (b *codingBench) waitDown(id string) {
	b.WaitUntil(id+" is down", func() bool {
		nodes, err := admin.New(b.c).Nodes(b.t.Context())
		return err == nil && slices.ContainsFunc(nodes, func(n admin.Node) bool { return n.ID == id && n.State == admin.StateDown })
	})
}

// chunkBytes returns the size of the chunk files of the DataNodes that match a pattern.
func (b *codingBench) chunkBytes(pattern string) (bytes int64) {
	paths, err := filepath.Glob(filepath.Join(b.Path(pattern), "chunks", "*", "*"))
	b.must(err)
	for _, path := range paths {
		info, err := os.Stat(path)
		b.must(err)
		bytes += info.Size()
	}
	return bytes
}

func (b *codingBench) conversion() {
	before, began := b.chunkBytes("dn*"), time.Now()
	b.code("/idle")
	b.waitConverted("/idle")
	b.row("conversion", "%.0f MiB/s\t", mibPerSecond(b.size, began))
	b.row("bytes read for it, over the data", "%.2f\tat most 5", b.stripeBytes()/float64(b.size))
	b.row("disk over logical bytes", "%.3f\tat most 1.575", float64(b.chunkBytes("dn*")-before+3*b.size)/float64(b.size))

	alone := b.bestRead("/plain/f")
	b.code("/busy")
	read, began := int64(0), time.Now()
	for ; read == 0 || !b.converted("/busy"); read += b.size {
		b.read("/plain/f")
	}
	b.row("foreground reads during conversion, over alone", "%.2f\tat least 0.8", mibPerSecond(read, began)/alone)
}

func (b *codingBench) read(path string) float64 {
	began := time.Now()
	_, err := b.c.Download(b.t.Context(), path, io.Discard, client.DownloadOptions{})
	b.must(err)
	return mibPerSecond(b.size, began)
}

func (b *codingBench) bestRead(path string) float64 {
	return max(b.read(path), b.read(path), b.read(path))
}

func (b *codingBench) reads() {
	plain, coded := b.bestRead("/plain/f"), b.bestRead("/idle/f")
	b.row("healthy coded read over replicated", "%.2f (%.0f MiB/s)\tat least 0.95", coded/plain, coded)
}

// latency returns the median time of reading a block of the chunks at some offsets.
func (b *codingBench) latency(path string, offsets []int64) time.Duration {
	file, err := b.c.Open(b.t.Context(), path)
	b.must(err)
	defer file.Close()
	var times []time.Duration
	for i := range int64(200) {
		began := time.Now()
		_, err := file.ReadAt(make([]byte, dfs.BlockSize), offsets[i%int64(len(offsets))]+i*7%64*dfs.BlockSize)
		b.must(err)
		times = append(times, time.Since(began))
	}
	slices.Sort(times)
	return times[len(times)/2]
}

// loss kills the holder of the first chunk, and then lets the spare DataNode come.
func (b *codingBench) loss() {
	b.must(b.c.Delete(b.t.Context(), "/plain/f", client.DeleteOptions{Permanent: true})) // or its repair would be measured, too
	var victim string
	var offsets []int64
	b.must(admin.New(b.c).Locate(b.t.Context(), "/idle/f", admin.Current, func(c admin.Chunk) error {
		if victim == "" || victim == c.Replicas[0].Node {
			victim, offsets = c.Replicas[0].Node, append(offsets, c.Files[0].Offset)
		}
		return nil
	}))
	healthy := b.latency("/idle/f", offsets)
	b.Kill(victim)
	b.waitDown(victim)
	degraded := b.latency("/idle/f", offsets)
	b.row("degraded 64-KiB read over healthy", "%.1f (%s)\tat most 6", float64(degraded)/float64(healthy), degraded.Round(time.Microsecond))
	b.row("whole read with one DataNode down", "%.0f MiB/s\t", b.bestRead("/idle/f"))

	before, began := b.stripeBytes(), time.Now()
	b.Start("dn7")
	b.waitConverted("/")
	lost := b.chunkBytes("dn7")
	b.row("rebuilding on one DataNode", "%.0f MiB/s\t", mibPerSecond(lost, began))
	b.row("bytes read for it, over the loss", "%.2f\tat most 4.4", (b.stripeBytes()-before)/float64(lost))
}

// stripeMemory returns what stripes and their parity chunks take for each data chunk.
func stripeMemory(t *testing.T) float64 {
	const chunks = 1 << 18
	heap := func() float64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return float64(stats.HeapAlloc)
	}
	ledger := storage.NewLedger()
	for ; ledger.NextChunk <= chunks; ledger.NextChunk++ {
		ledger.Chunks.Set(ledger.NextChunk, chunk.Chunk{Size: dfs.DefaultChunkSize, Refs: 1})
	}
	keepers := []chunk.NodeNum{1, 2, 3, 4, 5, 6}
	for _, num := range keepers {
		ledger.Nodes.Rows.Set(num, new(fleet.Row))
	}
	before := heap()
	for id := dfs.ChunkID(1); id < chunks; id += 4 {
		stripe, err := ledger.BeginStripe([]dfs.ChunkID{id, id + 1, id + 2, id + 3}, 2)
		for i, shard := range []dfs.ChunkID{id, id + 1, id + 2, id + 3, stripe, stripe + 1} {
			c, _ := ledger.Chunks.Get(shard)
			c.AddReplica(keepers[i])
			ledger.Chunks.Set(shard, c)
		}
		if err = cmp.Or(err, ledger.SealStripeAt(storage.Moment{}, stripe, keepers, make([]dfs.Checksum, 2))); err != nil {
			t.Fatal(err)
		}
	}
	defer runtime.KeepAlive(&ledger)
	return (heap() - before) / chunks
}
