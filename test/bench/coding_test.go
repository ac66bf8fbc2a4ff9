//go:build linux

package bench

import (
	"cmp"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"time"

	"github.com/klauspost/reedsolomon"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/fsm/fleet"
	"github.com/dfs-go/dfs-go/fsm/storage"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// codingBench is six servers with three files of one size, and a seventh that comes later.
type codingBench struct {
	*run
	c    *client.Client
	size int64
}

// codeFiles measures 4+2 beside three replicas, the library and the disk.
func codeFiles(t *turn) {
	c := t.servers(7, "DFS_NAMENODE_TRIM_DELAY=1s", "DFS_NAMENODE_SUSPECT_AFTER=6s", "DFS_NAMENODE_DOWN_AFTER=8s", "DFS_NAMENODE_BALANCE=false", "DFS_DATANODE_TRASH_KEEP=1s")
	b := &codingBench{run: newRun(c), c: c.Client(), size: int64(t.size("MIB", 1024, 32)+15) / 16 * 16 * mib}
	b.Stop("s7")
	b.waitDown("s7")
	for _, dir := range []string{"/plain", "/idle", "/busy"} {
		_, err := b.c.Upload(t.Context(), dir+"/f", io.LimitReader(rand.NewChaCha8([32]byte{dir[1]}), b.size), client.UploadOptions{Size: b.size})
		t.must(err)
	}
	t.record("size of a file, MiB", float64(b.size/mib))
	b.references()
	b.conversion()
	b.reads()
	b.loss()
	t.record("NameNode memory for a coded chunk, bytes more", stripeMemory(t))
}

func mibPerSecond(bytes int64, since time.Time) float64 {
	return float64(bytes) / (1 << 20) / time.Since(since).Seconds()
}

// references are the library on one core, and the disk with an fsync for each chunk.
func (b *codingBench) references() {
	coder, err := reedsolomon.New(4, 2, reedsolomon.WithCauchyMatrix(), reedsolomon.WithMaxGoroutines(1))
	b.t.must(err)
	shards := reedsolomon.AllocAligned(6, dfs.DefaultChunkSize)
	for _, shard := range shards {
		_, _ = rand.NewChaCha8([32]byte{}).Read(shard) // never fails
	}
	began := time.Now()
	for range b.size / (4 * dfs.DefaultChunkSize) {
		b.t.must(coder.Encode(shards))
	}
	b.t.record("the library encodes, MiB/s", mibPerSecond(b.size, began))
	began = time.Now()
	for range b.size / dfs.DefaultChunkSize {
		shards[0] = shards[0][:0]
		b.t.must(coder.ReconstructData(shards))
	}
	b.t.record("the library rebuilds, MiB/s", mibPerSecond(b.size, began))
	file, err := os.Create(b.Path("disk"))
	b.t.must(err)
	defer file.Close()
	began = time.Now()
	for range b.size / dfs.DefaultChunkSize {
		_, err := file.Write(shards[1])
		b.t.must(err)
		b.t.must(file.Sync())
	}
	b.t.record("the disk writes, MiB/s", mibPerSecond(b.size, began))
}

// stripeBytes returns what the DataNodes that run have read for stripes.
func (b *codingBench) stripeBytes() (sum float64) {
	for _, id := range slices.DeleteFunc(b.DataNodes(), func(id string) bool { return !b.Running(id) }) {
		text, err := b.get(b.URL(b.Leader()) + "/nodes/" + id + "/metrics")
		b.t.must(err)
		sum += field(text, "dfs_datanode_stripe_read_bytes_total ")
	}
	return sum
}

func (b *codingBench) code(dir string) {
	_, err := b.c.SetPolicy(b.t.Context(), dir, client.PolicyChange{Set: map[string]string{client.SettingRedundancy: "4+2", client.SettingEncodeAfter: "0s"}})
	b.t.must(err)
}

func (b *codingBench) converted(dir string) bool {
	policy, err := b.c.Policy(b.t.Context(), dir)
	b.t.must(err)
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
	paths, err := filepath.Glob(filepath.Join(b.Path(pattern), "data", "chunks", "*", "*"))
	b.t.must(err)
	for _, path := range paths {
		info, err := os.Stat(path)
		b.t.must(err)
		bytes += info.Size()
	}
	return bytes
}

func (b *codingBench) conversion() {
	before, began := b.chunkBytes("s?"), time.Now()
	b.code("/idle")
	b.waitConverted("/idle")
	b.t.record("conversion, MiB/s", mibPerSecond(b.size, began))
	b.t.record("bytes read for it, over the data", b.stripeBytes()/float64(b.size), atMost(5))
	b.t.record("disk over logical bytes", float64(b.chunkBytes("s?")-before+3*b.size)/float64(b.size), atMost(1.575))

	alone := b.bestRead("/plain/f")
	b.code("/busy")
	read, began := int64(0), time.Now()
	for ; read == 0 || !b.converted("/busy"); read += b.size {
		b.read("/plain/f")
	}
	b.t.record("foreground reads during conversion, over alone", mibPerSecond(read, began)/alone, atLeast(0.8))
}

func (b *codingBench) read(path string) float64 {
	began := time.Now()
	_, err := b.c.Download(b.t.Context(), path, io.Discard, client.DownloadOptions{})
	b.t.must(err)
	return mibPerSecond(b.size, began)
}

func (b *codingBench) bestRead(path string) float64 {
	return max(b.read(path), b.read(path), b.read(path))
}

func (b *codingBench) reads() {
	plain, coded := b.bestRead("/plain/f"), b.bestRead("/idle/f")
	b.t.record("healthy coded read over replicated", coded/plain, atLeast(0.95))
}

// latency returns the median time of reading a block of the chunks at some offsets.
func (b *codingBench) latency(path string, offsets []int64) time.Duration {
	file, err := b.c.Open(b.t.Context(), path)
	b.t.must(err)
	defer file.Close()
	var times []time.Duration
	for i := range int64(200) {
		began := time.Now()
		_, err := file.ReadAt(make([]byte, dfs.BlockSize), offsets[i%int64(len(offsets))]+i*7%64*dfs.BlockSize)
		b.t.must(err)
		times = append(times, time.Since(began))
	}
	slices.Sort(times)
	return times[len(times)/2]
}

// loss kills the holder of the first chunk, and then lets the spare DataNode come.
func (b *codingBench) loss() {
	b.t.must(b.c.Delete(b.t.Context(), "/plain/f", client.DeleteOptions{Permanent: true})) // or its repair would be measured, too
	var victim string
	var offsets []int64
	b.t.must(admin.New(b.c).Locate(b.t.Context(), "/idle/f", admin.Current, func(c admin.Chunk) error {
		if victim == "" || victim == c.Replicas[0].Node {
			victim, offsets = c.Replicas[0].Node, append(offsets, c.Files[0].Offset)
		}
		return nil
	}))
	healthy := b.latency("/idle/f", offsets)
	b.Kill(victim)
	b.waitDown(victim)
	degraded := b.latency("/idle/f", offsets)
	b.t.record("latency of a degraded 64 KiB read over a healthy one", float64(degraded)/float64(healthy), atMost(6))
	b.t.record("whole read with one DataNode down, MiB/s", b.bestRead("/idle/f"))

	before, began := b.stripeBytes(), time.Now()
	b.Start("s7")
	b.waitConverted("/")
	lost := b.chunkBytes("s7")
	b.t.record("rebuilding on one DataNode, MiB/s", mibPerSecond(lost, began))
	b.t.record("bytes read for it, over the loss", (b.stripeBytes()-before)/float64(lost), atMost(4.4))
}

// stripeMemory returns what stripes and their parity chunks take for each data chunk.
func stripeMemory(t *turn) float64 {
	const chunks = 1 << 18
	heap := func() float64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC() // pools empty in two steps
		runtime.ReadMemStats(&stats)
		return float64(stats.HeapAlloc)
	}
	ledger := storage.NewChunkMap()
	for ; ledger.NextChunk <= chunks; ledger.NextChunk++ {
		ledger.Chunks.Set(ledger.NextChunk, chunk.Chunk{Size: dfs.DefaultChunkSize, Refs: 1})
	}
	retained := []chunk.NodeNum{1, 2, 3, 4, 5, 6}
	for _, num := range retained {
		ledger.Nodes.Rows.Set(num, new(fleet.Row))
	}
	before := heap()
	for id := dfs.ChunkID(1); id < chunks; id += 4 {
		stripe, err := ledger.BeginStripe([]dfs.ChunkID{id, id + 1, id + 2, id + 3}, 2)
		for i, shard := range []dfs.ChunkID{id, id + 1, id + 2, id + 3, stripe, stripe + 1} {
			c, _ := ledger.Chunks.Get(shard)
			c.AddReplica(retained[i])
			ledger.Chunks.Set(shard, c)
		}
		if err = cmp.Or(err, ledger.SealStripeAt(storage.Moment{}, stripe, retained, make([]dfs.Checksum, 2))); err != nil {
			t.Fatal(err)
		}
	}
	defer runtime.KeepAlive(&ledger)
	return (heap() - before) / chunks
}
