package namenode_test

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/namenode/backup"
	"github.com/dfs-go/dfs-go/namenode/renewal"
)

const million = 1_000_000

// writer fills a machine with files of one chunk with three replicas, which the
// DataNodes report a thousand at a time.
type writer struct {
	b     *testing.B
	m     *fsm.Machine
	index uint64
	files int

	added  []dfs.ChunkID
	digest dfs.Digest
	seq    uint64
}

func (w *writer) apply(c fsm.Command) fsm.Result {
	w.index++
	result, err := w.m.Apply(w.index, fsm.Encode(c, "", time.UnixMilli(1_900_000_000_000)))
	if err != nil {
		w.b.Fatalf("%T: %v", c, err)
	}
	return result
}

func (w *writer) file() {
	path, err := dfs.ParsePath(fmt.Sprintf("/albums/%04d/photo-%06d.jpg", w.files/1000, w.files))
	if err != nil {
		w.b.Fatal(err)
	}
	w.files++
	nodes := []fsm.NodeNum{1, 2, 3}
	begun := w.apply(&fsm.BeginUpload{Path: path, Replication: 3, ChunkSize: 4 << 20, Targets: [][]fsm.NodeNum{nodes}})
	w.apply(&fsm.Commit{Upload: begun.Upload, Final: true, Chunks: []fsm.StoredChunk{{ID: begun.First, Size: 1000, Checksum: dfs.Checksum(begun.First), Nodes: nodes}}})
	w.added, w.digest = append(w.added, begun.First), w.digest.Add(begun.First)
	if len(w.added) < 1000 {
		return
	}
	w.seq++
	var reports fsm.Heartbeats
	for _, num := range nodes {
		reports.Reports = append(reports.Reports, fsm.NodeReport{
			Node: num, Incarnation: 1, Seq: w.seq, Capacity: 1 << 40, Free: 1 << 39, Writable: true,
			Count: int64(w.files), Digest: w.digest, Added: w.added,
		})
	}
	w.apply(&reports)
	w.added = w.added[:0]
}

// BenchmarkMillionFiles reports how long the backup of a million files takes, the
// longest that an Apply took meanwhile, and how long it takes from the backup to
// the first response of a NameNode that was restored. One round is enough.
func BenchmarkMillionFiles(b *testing.B) {
	for b.Loop() {
		w := &writer{b: b, m: fsm.New(nil)}
		w.apply(&fsm.InitCluster{ClusterID: dfs.NewClusterID()})
		w.apply(&fsm.SetMember{ID: "nn1", Instance: "i", URL: "http://127.0.0.1:1", RaftAddr: "127.0.0.1:2"})
		for i := range 3 {
			w.apply(&fsm.RegisterNode{ID: dfs.NodeID(fmt.Sprint("dn", i+1)), URL: "http://127.0.0.1:3", Instance: fmt.Sprint(i), Incarnation: 1})
		}
		for w.files < million {
			w.file()
		}
		file := filepath.Join(b.TempDir(), "x.dfsbackup")
		backUpUnderLoad(b, w, file)
		restoreAndAsk(b, file)
	}
}

func backUpUnderLoad(b *testing.B, w *writer, file string) {
	f, err := os.Create(file)
	if err != nil {
		b.Fatal(err)
	}
	frozen, began := w.m.Freeze(), time.Now()
	written := make(chan error, 1)
	go func() {
		_, err := backup.Write(f, frozen, backup.Header{NodeID: "nn1", Created: began, Term: 1})
		written <- err
	}()
	var longest time.Duration
	for len(written) == 0 {
		before := time.Now()
		w.file()
		w.added = w.added[:min(len(w.added), 900)] // no report
		longest = max(longest, time.Since(before))
	}
	if err := <-written; err != nil {
		b.Fatal(err)
	}
	b.ReportMetric(time.Since(began).Seconds(), "s-backup")
	b.ReportMetric(longest.Seconds()*1000, "ms-longest-file")
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		b.Fatal(err)
	}
	began = time.Now()
	if _, err := backup.Verify(f); err != nil {
		b.Fatal(err)
	}
	b.ReportMetric(time.Since(began).Seconds(), "s-verify")
	info, err := f.Stat()
	if err != nil {
		b.Fatal(err)
	}
	b.ReportMetric(float64(info.Size())/1e6, "MB")
	if err := f.Close(); err != nil {
		b.Fatal(err)
	}
}

func restoreAndAsk(b *testing.B, file string) {
	began := time.Now()
	config := namenode.Config{
		ID: "nn1", Addr: "127.0.0.1:0", RaftAddr: "127.0.0.1:0", MetaDir: filepath.Join(b.TempDir(), "meta"), Timing: cluster.DefaultTiming(),
	}
	if _, err := renewal.Restore(b.Context(), renewal.RestoreConfig{ID: "nn1", MetaDir: config.MetaDir, File: file}); err != nil {
		b.Fatal(err)
	}
	b.ReportMetric(time.Since(began).Seconds(), "s-restore")
	n, err := namenode.New(config)
	if err == nil {
		err = n.Open(b.Context())
	}
	if err != nil {
		b.Fatal(err)
	}
	for {
		response, err := http.Get(n.URL() + "/stat?path=/albums/0999/photo-999999.jpg")
		if err != nil {
			b.Fatal(err)
		}
		body, err := io.ReadAll(response.Body)
		if err := response.Body.Close(); err != nil {
			b.Fatal(err)
		}
		if err == nil && response.StatusCode == http.StatusOK && bytes.Contains(body, []byte("photo-999999")) {
			break
		}
		time.Sleep(10 * time.Millisecond)
	}
	b.ReportMetric(time.Since(began).Seconds(), "s-until-answered")
	if err := n.Close(b.Context()); err != nil {
		b.Fatal(err)
	}
}
