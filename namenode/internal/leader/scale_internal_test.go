package leader

import (
	"bufio"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/storage"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/internal/plan"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/repair"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/striping"
	"github.com/dfs-go/dfs-go/test/testbed/fsmtest"
)

var scaleChunks = flag.Int("chunks", 50_000_000, "how many chunks BenchmarkLargeFiles stores")

const (
	scaleNodes    = 6
	chunksPerFile = 256 // 1 GiB
)

// storedAs is how the chunks of a largeFiles are stored.
type storedAs struct {
	replicas int
	reduced  bool // compressed, with a digest for dedup
	code     dfs.Redundancy
}

// largeFiles is a state machine that is filled with files of 1 GiB.
type largeFiles struct {
	storedAs
	*fsmtest.Machine
	files   int
	reports []fsm.NodeReport // the next of each DataNode
}

func newLargeFiles(t testing.TB, how storedAs) *largeFiles {
	l := &largeFiles{storedAs: how, Machine: fsmtest.New(t)}
	l.Apply(&fsm.RaiseLevel{Level: fsm.MaxLevel, Needs: "x"})
	for i := range scaleNodes {
		num := l.Register(dfs.NodeID(fmt.Sprint("dn", i+1)))
		l.reports = append(l.reports, fsm.NodeReport{Node: num, Incarnation: 1, Capacity: 1 << 50, Free: 1 << 49, Writable: true})
	}
	return l
}

// hold has a DataNode list a chunk in its next report.
func (l *largeFiles) hold(node fsm.NodeNum, id dfs.ChunkID) {
	report := &l.reports[node-1]
	report.Added = append(report.Added, id)
	report.Digest = report.Digest.Add(id)
	report.Count++
}

func (l *largeFiles) report() {
	l.Apply(&fsm.Heartbeats{Reports: l.reports})
	for i := range l.reports {
		l.reports[i].Added = nil
	}
}

// nodesFrom returns count DataNodes in a row.
func nodesFrom(first, count int) (nodes []fsm.NodeNum) {
	for i := range count {
		nodes = append(nodes, fsm.NodeNum(1+(first+i)%scaleNodes))
	}
	return nodes
}

func (l *largeFiles) addFile() {
	path := pathOf(fmt.Sprintf("/videos/%04d/%07d.mkv", l.files/1000, l.files))
	l.files++
	targets := make([][]fsm.NodeNum, chunksPerFile)
	for i := range targets {
		targets[i] = nodesFrom(i, l.replicas)
	}
	upload := l.Apply(&fsm.BeginUpload{Path: path, Replication: l.replicas, ChunkSize: dfs.DefaultChunkSize, Targets: targets})
	var chunks []fsm.StoredChunk
	var contents fsm.RecordContents
	for i, nodes := range targets {
		chunk := fsm.StoredChunk{ID: upload.First + dfs.ChunkID(i), Size: dfs.DefaultChunkSize, Checksum: dfs.Checksum(i) * 2654435761, Nodes: nodes}
		if l.reduced {
			chunk.Size /= 2
			content := dfs.Content{Length: dfs.DefaultChunkSize, Digest: dfs.SHA256{1}}
			contents.Chunks = append(contents.Chunks, storage.Examined{Upload: upload.Upload, ID: chunk.ID, Size: chunk.Size, Checksum: chunk.Checksum, Content: content})
		}
		for _, node := range nodes {
			l.hold(node, chunk.ID)
		}
		chunks = append(chunks, chunk)
	}
	l.report()
	if l.reduced {
		l.Apply(&contents)
	}
	l.Apply(&fsm.Commit{Upload: upload.Upload, Final: true, Chunks: chunks})
	for first := 0; l.code.Coded() && first < chunksPerFile; first += int(l.code.Data) {
		l.addStripe(first, chunks[first:first+int(l.code.Data)])
	}
}

func (l *largeFiles) addStripe(firstNode int, chunks []fsm.StoredChunk) {
	begin := fsm.BeginStripe{Parity: l.code.Parity}
	for _, chunk := range chunks {
		begin.Data = append(begin.Data, chunk.ID)
	}
	stripe := l.Apply(&begin).First
	retained := nodesFrom(firstNode, int(l.code.Data+l.code.Parity))
	for i, node := range retained[l.code.Data:] {
		l.hold(node, stripe+dfs.ChunkID(i))
	}
	l.report()
	l.Apply(&fsm.SealStripe{Stripe: stripe, Retained: retained, Checksums: make([]dfs.Checksum, l.code.Parity)})
}

func (l *largeFiles) growTo(chunks int) {
	for l.files*chunksPerFile < chunks {
		l.addFile()
	}
}

func liveHeap() int64 {
	runtime.GC()
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// The leader refuses writes by the state's Weight, so that must not be below what the heap holds.
func TestWeightCoversTheHeap(t *testing.T) {
	const chunks = 100 * chunksPerFile
	for name, how := range map[string]storedAs{
		"three replicas":  {replicas: 3},
		"six replicas":    {replicas: 6},
		"compressed":      {replicas: 3, reduced: true},
		"2+1":             {replicas: 1, code: dfs.Redundancy{Data: 2, Parity: 1}},
		"4+2":             {replicas: 1, code: dfs.Redundancy{Data: 4, Parity: 2}},
		"4+2, compressed": {replicas: 1, code: dfs.Redundancy{Data: 4, Parity: 2}, reduced: true},
	} {
		l := newLargeFiles(t, how)
		before := liveHeap()
		l.growTo(chunks)
		heap := liveHeap() - before
		weight := l.Freeze().Weight()
		t.Logf("%s: a chunk takes %d bytes and counts as %d", name, heap/chunks, weight/chunks)
		if weight < heap || weight > 3*heap {
			t.Errorf("%s: the state takes %d bytes and counts as %d", name, heap, weight)
		}
	}
}

// BenchmarkLargeFiles reports what replicated chunks cost a NameNode, at a tenth of -chunks and at
// all of them. Times are processor seconds. Run it with -benchtime=1x.
func BenchmarkLargeFiles(b *testing.B) {
	before := liveHeap()
	l := newLargeFiles(b, storedAs{replicas: 3})
	for _, chunks := range []int{*scaleChunks / 10, *scaleChunks} {
		l.growTo(chunks)
		heap := liveHeap() - before
		b.Run(fmt.Sprint(chunks), func(b *testing.B) {
			for b.Loop() {
				measureState(b, l.Freeze())
			}
			b.ReportMetric(float64(heap)/1e6, "MB-heap")
		})
	}
}

func measureState(b *testing.B, state *fsm.State) {
	timed := func(what string, do func() error) {
		runtime.GC()
		var before, after unix.Rusage
		_ = unix.Getrusage(unix.RUSAGE_SELF, &before) // it fails only for bad arguments
		if err := do(); err != nil {
			b.Fatal(err)
		}
		_ = unix.Getrusage(unix.RUSAGE_SELF, &after)
		used := after.Utime.Nano() + after.Stime.Nano() - before.Utime.Nano() - before.Stime.Nano()
		b.ReportMetric(time.Duration(used).Seconds(), "s-"+what)
	}
	file, err := os.Create(filepath.Join(b.TempDir(), "snapshot"))
	if err != nil {
		b.Fatal(err)
	}
	defer file.Close()
	timed("snapshot", func() error { return state.WriteSnapshot(file) })
	size, err := file.Seek(0, io.SeekCurrent)
	if err != nil {
		b.Fatal(err)
	}
	timed("restart", func() error {
		if _, err := file.Seek(0, io.SeekStart); err != nil {
			return err
		}
		_, err := fsm.ReadSnapshot(bufio.NewReaderSize(file, 1<<20))
		return err
	})
	timed("replication-scan", func() error {
		if report := repair.Survey(repair.ViewOf(state), 1000, newRandom()); report.Under > 0 {
			return fmt.Errorf("%d chunks lack replicas", report.Under)
		}
		return nil
	})
	timed("stripe-scan", func() error {
		nodes := plan.NodesOf(state)
		for i := range nodes {
			nodes[i].Steady = true
		}
		striping.Scan(&striping.View{State: state, Nodes: nodes})
		return nil
	})
	b.ReportMetric(float64(size)/1e6, "MB-snapshot")
	b.ReportMetric(float64(state.Weight())/1e6, "MB-counted")
}
