//go:build linux

package bench

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/storage"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/backup"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

const (
	chunksPerFile = 16
	realFiles     = 200
	failovers     = 5 // with the index, and as many without
	// The bound of the index in bytes, as docs/runbooks/storage.md states it.
	indexPerChunk, indexPerFile = 64, 24
)

// indexBench is three NameNodes with many deduplicated files in /d. Their chunks lie on DataNodes
// that exist only in the state, and count as suspect. A few more files are real; the index reaches them last.
type indexBench struct {
	*run
	c      *client.Client
	probes int
}

// indexChunks measures one state with and without its index. Separate daemons show a NameNode's own memory.
func indexChunks(t *turn) {
	c := t.start(faults.Options{NameNodes: 1, DataNodes: 3, Open: true, NameNodeFlags: []string{"-down-after", "2h", "-balance=false"}})
	b := &indexBench{run: newRun(c), c: c.Client()}
	b.size = int64(t.size("CHUNKS", 1<<20, 1<<18) / chunksPerFile)
	t.record("deduplicated chunks", float64(b.size*chunksPerFile))
	b.t.must(b.c.MkdirAll(t.Context(), "/d"))
	b.dedup("on")
	for i := range realFiles {
		b.upload("/d/last/", i)
	}
	b.grow()
	b.indexMemory()
	var with, without, matched []float64
	for range failovers {
		b.dedup("on")
		b.until("the index is built", b.matches)
		change, match := b.killLeader(true)
		with, matched = append(with, change.Seconds()), append(matched, match.Seconds())
		b.dedup("off")
		change, _ = b.killLeader(false)
		without = append(without, change.Seconds())
	}
	t.record("failover without the index, median of 5, s", median(without))
	t.record("failover with the index, s", median(with))
	t.record("from then until an upload is matched, s", median(matched))
}

func (b *indexBench) dedup(setting string) {
	_, err := b.c.SetPolicy(b.t.Context(), "/d", client.PolicyChange{Set: map[string]string{client.SettingDedup: setting}})
	b.t.must(err)
}

// upload stores real file number i, and returns how many bytes were sent.
func (b *indexBench) upload(dir string, i int) (sent int64) {
	result, err := b.c.Upload(b.t.Context(), fmt.Sprint(dir, i), strings.NewReader(fmt.Sprint("content ", i)), client.UploadOptions{})
	b.t.must(err)
	return result.Sent
}

// matches tells whether the index has reached the real files. Each is asked for once: its copy
// would be the witness from then on.
func (b *indexBench) matches() bool {
	if b.probes++; b.probes > realFiles {
		b.t.Fatalf("%d uploads were not enough for the index to be built", realFiles)
	}
	return b.upload("/d/probe", b.probes-1) == 0
}

// grow restores the cluster from a backup to which the files were added, and adds two NameNodes.
func (b *indexBench) grow() {
	var header backup.Header
	m := fsm.New(nil)
	b.t.must(admin.New(b.c).Backup(b.t.Context(), "", func(r io.Reader) (err error) {
		var state *fsm.State
		if header, state, err = backup.Read(r); err == nil {
			m.Replace(state)
		}
		return err
	}))
	b.Kill("nn1")
	b.Wipe("nn1")
	b.addFiles(m)
	file, err := os.Create(b.Path("grown.dfsbackup"))
	b.t.must(err)
	_, err = backup.Write(file, m.Freeze(), header)
	b.t.must(err, file.Close())
	if out, err := b.Command("namenode", "restore", "-id", "nn1", "-meta-dir", b.Dir("nn1"), file.Name()).CombinedOutput(); err != nil {
		b.t.Fatalf("%v: %s", err, out)
	}
	b.Start("nn1")
	b.WaitReady()
	for range 2 {
		id := b.AddNameNode("nn1")
		b.WaitUntil(id+" has joined", func() bool { return admin.New(b.c).Join(b.t.Context(), b.Member(id)) == nil })
	}
	b.WaitReady()
	b.c = b.Client()
}

func (b *indexBench) addFiles(m *fsm.Machine) {
	index := m.Freeze().AppliedIndex()
	apply := func(c fsm.Command) fsm.Result {
		index++
		result, err := m.Apply(index, fsm.Encode(c, "", time.Now()))
		b.t.must(err)
		return result
	}
	var nodes []fsm.NodeNum
	for i := range 3 {
		absent, id := httptest.NewServer(http.NotFoundHandler()), dfs.NodeID(fmt.Sprint("absent", i))
		b.t.Cleanup(absent.Close)
		apply(&fsm.RegisterNode{ID: id, URL: absent.URL, Instance: string(id), Incarnation: 1})
		node, _ := m.Freeze().Node(id)
		nodes = append(nodes, node.Num)
	}
	const size = 1280 << 10
	random, report := rand.NewChaCha8([32]byte{}), fsm.NodeReport{Incarnation: 1, Capacity: 1 << 50, Free: 1 << 49}
	for file := range b.size {
		path, err := dfs.ParsePath(fmt.Sprintf("/d/%04d/%d", file/1000, file))
		b.t.must(err)
		begun := apply(&fsm.BeginUpload{Path: path, Replication: 3, ChunkSize: dfs.DefaultChunkSize, Targets: slices.Repeat([][]fsm.NodeNum{nodes}, chunksPerFile)})
		contents, commit := new(fsm.RecordContents), &fsm.Commit{Upload: begun.Upload, Final: true}
		report.Seq, report.Count, report.Added = report.Seq+1, report.Count+chunksPerFile, nil
		for id := begun.First; id < begun.First+chunksPerFile; id++ {
			content := dfs.Content{Length: size}
			_, _ = random.Read(content.Digest[:]) // never fails
			contents.Chunks = append(contents.Chunks, storage.Examined{Upload: begun.Upload, ID: id, Size: size, Content: content})
			commit.Chunks = append(commit.Chunks, fsm.StoredChunk{ID: id, Size: size, Nodes: nodes})
			report.Added, report.Digest = append(report.Added, id), report.Digest.Add(id)
		}
		heartbeats := new(fsm.Heartbeats)
		for _, report.Node = range nodes {
			heartbeats.Reports = append(heartbeats.Reports, report)
		}
		apply(heartbeats)
		apply(contents)
		apply(commit)
	}
}

func (b *indexBench) resident(id string) float64 { return mib * b.t.memoryMiB("VmRSS", b.PID(id)) }

// liveHeap is the least of several looks, because the leader's scans come and go.
func (b *indexBench) liveHeap(id string) float64 {
	var looks []float64
	for range 3 {
		text, err := b.get(b.URL(id) + "/debug/pprof/heap?debug=1&gc=1")
		b.t.must(err)
		looks = append(looks, field(text, "# HeapAlloc ="))
	}
	return slices.Min(looks)
}

func (b *indexBench) indexMemory() {
	leader := b.Leader()
	before, began := b.liveHeap(leader), time.Now()
	b.until("the index is built", b.matches)
	built := time.Since(began)
	with, resident := b.liveHeap(leader), b.resident(leader)
	index, bound := with-before, float64(b.size*(chunksPerFile*indexPerChunk+indexPerFile))
	b.t.record("the index, bytes per chunk", index/float64(b.size*chunksPerFile))
	b.t.record("time to build it, s", built.Seconds())
	if !(index > 0 && index <= bound) {
		b.t.Error("the index is not within its bound")
	}
	b.dedup("off")
	b.WaitUntil("the system has the memory back", func() bool { return b.resident(leader) < resident-0.9*index })
	after := b.liveHeap(leader)
	b.t.record("leader's live heap without the index, MiB", before/mib)
	b.t.record("leader's resident memory with the index, MiB", resident/mib)
	b.t.record("the same after `--dedup off`, MiB", b.resident(leader)/mib)
	if after > before+0.1*index {
		b.t.Error("the index is not freed")
	}
}

// killLeader returns the time until the next change, and from then until an upload is matched.
func (b *indexBench) killLeader(indexed bool) (change, match time.Duration) {
	old, began := b.Leader(), time.Now()
	b.Kill(old)
	b.until("a change succeeds", func() bool { return b.c.MkdirAll(b.t.Context(), fmt.Sprint("/failover/", began.UnixNano())) == nil })
	if change = time.Since(began); indexed {
		b.until("the index is built anew", b.matches)
		match = time.Since(began) - change
	}
	b.catchUp(old)
	return change, match
}
