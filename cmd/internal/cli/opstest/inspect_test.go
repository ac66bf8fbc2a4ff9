package opstest_test

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli"
	operatorcli "github.com/dfs-go/dfs-go/cmd/internal/cli/operator"
	"github.com/dfs-go/dfs-go/datanode"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/offsite/archive"
	"github.com/dfs-go/dfs-go/server/daemon"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/leak"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestMain(m *testing.M) {
	archive.MakeCoders()
	virtual.Main(m)
}

func decoded[T any](t *testing.T, text string) (v T) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		t.Fatal(err)
	}
	return v
}

// operator runs the command line as the operator, and returns all that it prints: first what
// went to standard output, then the rest.
func operator(t *testing.T, cluster *inproc.Cluster, want int, args ...string) string {
	t.Helper()
	var out, notices bytes.Buffer
	line := append([]string{"--namenodes", strings.Join(cluster.URLs(), ","), "--secret-file", cluster.SecretFile()}, args...)
	if code := cli.Main(port.Context(t), line, strings.NewReader(""), &out, &notices); code != want {
		t.Fatalf("dfs %q: exit %d, want %d\n%s%s", args, code, want, &out, &notices)
	}
	t.Logf("$ dfs %s\n%.2000s%.2000s", strings.Join(args, " "), &out, &notices)
	return out.String() + notices.String()
}

func says(t *testing.T, text string, patterns ...string) {
	t.Helper()
	for _, pattern := range patterns {
		if !regexp.MustCompile(pattern).MatchString(text) {
			t.Errorf("no %q in %.3000s", pattern, text)
		}
	}
}

// ownLogs gives each daemon a log of its own, as a process has.
func ownLogs(t *testing.T) func(*inproc.Config) {
	open := func(id dfs.NodeID) (hclog.Logger, func() []byte) {
		sink, err := daemon.NewLogSink(io.Discard, daemon.DefaultLogLimit)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { sink.Close(time.Second) })
		return hclog.New(&hclog.LoggerOptions{Name: string(id), Output: sink}), sink.Recent
	}
	return func(config *inproc.Config) {
		inproc.OnNameNodes(func(n *namenode.Config) { n.Logger, n.RecentLog = open(n.ID) })(config)
		inproc.OnDataNodes(func(d *datanode.Config) { d.Logger, d.RecentLog = open(d.ID) })(config)
	}
}

func store(t *testing.T, c *client.Client, path string, data []byte, chunkSize int64) {
	t.Helper()
	if _, err := c.Upload(t.Context(), path, bytes.NewReader(data), client.UploadOptions{Size: int64(len(data)), ChunkSize: chunkSize}); err != nil {
		t.Fatal(err)
	}
}

func TestLocateAndScrub(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		cluster, c := inproc.Run(t, 1, 3)
		run := func(want int, args ...string) string { t.Helper(); return operator(t, cluster, want, args...) }
		files := map[string][]byte{"/d/small": inproc.Content(1000, 1), "/d/sub/large": inproc.Content(300<<10, 2), "/other": inproc.Content(10, 3)}
		for path, data := range files {
			store(t, c, path, data, 1<<20)
		}
		run(0, "cp", "/d/small", "/twin")
		says(t, run(0, "admin", "scrub", "--wait"), `dn2 +3 +3 +0`, "Nothing is damaged: 9 good")

		var small admin.Chunk
		for i, path := range []string{"/d/sub/large", "/d/small"} {
			small = decoded[admin.Chunk](t, run(0, "admin", "locate", "--json", path))
			if len(small.Replicas) != 3 {
				t.Fatalf("%+v", small)
			}
			for _, r := range small.Replicas {
				whole, err := os.ReadFile(r.File)
				if err != nil || r.Packed != (i == 1) || !strings.HasPrefix(r.File, r.Disk) || !bytes.HasPrefix(whole[r.Offset:], files[path]) {
					t.Fatalf("%s does not lie at %+v: %v", path, r, err)
				}
			}
			inproc.Flip(t, small.Replicas[i].File, small.Replicas[i].Offset+5)
		}
		says(t, run(0, "admin", "locate", small.ID), "in /d/small at byte 0", "in /twin at", `dn3 +- +up +held +/.*segments.* at byte \d+`)
		run(0, "admin", "scrub", "--wait", "/other")
		run(0, "admin", "scrub", "--wait", "dn3")
		says(t, run(1, "admin", "scrub", "--wait", "d"), "NOT clean: 2 damaged", `dn1 +/d/sub/large`, small.ID+` +dn2 +.*/twin`)
		virtual.Eventually(t, "both are repaired", func() bool {
			report := decoded[admin.ScrubReport](t, operatorJSON(t, cluster, "admin", "scrub", "--wait"))
			return report.Clean && report.Good == 9
		})

		says(t, run(1, "admin", "scrub", "nobody"), "no DataNode nobody, and nothing at /nobody")
		says(t, run(1, "admin", "locate", "ffffffffffffffff"), "has no chunk")
		run(1, "admin", "locate", "/nothing")
		run(2, "admin", "scrub", "--stop", "--wait")
		if _, err := admin.New(inproc.ClientWith(t, cluster, inproc.NewKey(t, c, "monitor", "metrics"))).ScrubNodes(t.Context()); !errors.Is(err, client.ErrForbidden) {
			t.Errorf("a monitor scrubs: %v", err)
		}

		if err := cluster.Stop("dn3"); err != nil {
			t.Fatal(err)
		}
		says(t, run(0, "admin", "locate", "/d/small"), `dn3 .* unknown +DataNode dn3`)
		says(t, run(1, "admin", "scrub", "--wait", "/d"), `dn3 +2 +0 +0 +2 .*DataNode dn3`, "2 not checked")
	})
}

// operatorJSON returns what a subcommand prints with --json, whatever its exit code.
func operatorJSON(t *testing.T, cluster *inproc.Cluster, args ...string) string {
	var out bytes.Buffer
	line := append([]string{"--namenodes", strings.Join(cluster.URLs(), ","), "--secret-file", cluster.SecretFile(), "--json"}, args...)
	cli.Main(port.Context(t), line, strings.NewReader(""), &out, io.Discard)
	return out.String()
}

// A page ends in the middle of a file, and the next goes on there.
func TestLocateInPages(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		_, c := inproc.Run(t, 1, 2)
		const size = 64 << 10
		store(t, c, "/d/a", inproc.Content(10, 1), size)
		store(t, c, "/d/b", make([]byte, 514*size), size)
		store(t, c, "/d/c", inproc.Content(10, 1), size)
		for path, want := range map[string]int{"/d": 516, "/d/b": 514} {
			seen := make(map[admin.Use]bool)
			count := 0
			err := admin.New(c).Locate(t.Context(), path, admin.Current, func(chunk admin.Chunk) error {
				seen[chunk.Files[0]] = chunk.Replicas[0].State == admin.ReplicaHeld
				count++
				return nil
			})
			if err != nil || count != want || len(seen) != want || !seen[admin.Use{Path: "/d/b", Offset: 513 * size, Replication: 3}] {
				t.Errorf("%s has %d chunks, %d of them different; want %d: %v", path, count, len(seen), want, err)
			}
		}
	})
}

func TestScrubOutlivesTheLeader(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		var slow atomic.Bool
		cluster, c := inproc.Run(t, 3, 2, inproc.OnDataNodes(func(d *datanode.Config) {
			d.DiskHook = func(op disk.Op, _ string) error {
				if op == disk.OpRead && slow.Load() {
					<-time.After(time.Second) // a slow disk, but none that hangs
				}
				return nil
			}
		}))
		store(t, c, "/f", inproc.Content(60*128<<10, 1), 128<<10)
		slow.Store(true)
		stopped, err := admin.New(c).ScrubNodes(t.Context(), "dn1")
		if err != nil {
			t.Fatal(err)
		}
		says(t, operator(t, cluster, 0, "admin", "scrub", "--stop"), "dn1: 1 stopped")
		if report, err := stopped.Wait(t.Context(), func(admin.ScrubReport) {}); err != nil || report.Clean || report.Unchecked == 0 {
			t.Errorf("after a stop: %+v, %v", report, err)
		}
		scrub, err := admin.New(c).ScrubPath(t.Context(), "/f")
		if err != nil {
			t.Fatal(err)
		}
		if err := cluster.Stop(inproc.LeaderID(t, c)); err != nil {
			t.Fatal(err)
		}
		report, err := scrub.Wait(t.Context(), func(admin.ScrubReport) { slow.Store(false) })
		if err != nil || !report.Clean || report.Good != 120 {
			t.Errorf("%+v, %v", report, err)
		}
	})
}

func recentLog(t *testing.T, c *client.Client, id string) string {
	t.Helper()
	servers, err := admin.New(c).Servers(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	log, err := admin.New(c).RecentLog(t.Context(), servers[slices.IndexFunc(servers, func(s admin.Server) bool { return s.ID == id })])
	if err != nil {
		t.Fatal(err)
	}
	return string(log)
}

func TestLogLevelAndTraces(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		cluster, c := inproc.Run(t, 1, 2, ownLogs(t))
		run := func(want int, args ...string) string { t.Helper(); return operator(t, cluster, want, args...) }
		logged := func(id, pattern string) {
			t.Helper()
			virtual.Eventually(t, id+" logs "+pattern, func() bool { return regexp.MustCompile(pattern).MatchString(recentLog(t, c, id)) })
		}
		ctx, trace := client.WithTrace(t.Context())
		if _, err := admin.New(inproc.ClientWith(t, cluster, inproc.NewKey(t, c, "reader", "read:/a"))).Fsck(ctx); !errors.Is(err, client.ErrForbidden) {
			t.Fatal(err)
		}
		logged("nn1", `WARN.*trace=`+trace)

		says(t, run(0, "admin", "log-level", "debug", "--for", "1h"), `nn1 +debug +back to info in`, `dn2 +debug +back to info in`)
		local := filepath.Join(t.TempDir(), "large")
		if err := os.WriteFile(local, inproc.Content(2<<20, 1), 0o600); err != nil {
			t.Fatal(err)
		}
		trace = regexp.MustCompile(`trace ID (\w+)`).FindStringSubmatch(run(0, "-v", "put", local, "/large"))[1]
		logged("nn1", `/commit .*trace=`+trace)
		logged("dn1", `PUT.*trace=`+trace)
		logged("dn2", `PUT.*trace=`+trace)

		traces := make([]string, 8) // of small files, which share batches
		var putting sync.WaitGroup
		for i := range traces {
			putting.Go(func() {
				ctx, trace := client.WithTrace(t.Context())
				if _, err := c.Upload(ctx, fmt.Sprint("/small", i), strings.NewReader("data"), client.UploadOptions{Size: 4}); err != nil {
					t.Error(err)
				}
				traces[i] = trace
			})
		}
		putting.Wait()
		for i, trace := range traces {
			logged("nn1", `(PUT|/commit) .*trace=`+trace+`\s`) // without a chunk in stock it is uploaded like a large one
			for line := range strings.Lines(recentLog(t, c, "nn1")) {
				if strings.Contains(line, fmt.Sprint("name=/small", i)) && !strings.Contains(line, "trace="+trace+" ") {
					t.Errorf("the trace ID is not %s in %s", trace, line)
				}
			}
			logged("dn1", `PUT.*trace=`+trace+`\s`)
		}

		run(0, "admin", "log-level", "trace", "--for", "1ms", "dn1")
		logged("dn1", "has fallen back: level=info")
		run(0, "admin", "log-level", "warn", "dn2")
		says(t, run(0, "admin", "log-level"), `nn1 +debug`, `dn1 +info +-`, `dn2 +warn +-`)
		says(t, run(2, "admin", "log-level", "loud"), "no daemon")
		run(2, "admin", "log-level", "--for", "1m")
		if err := cluster.Stop("dn2"); err != nil {
			t.Fatal(err)
		}
		says(t, run(1, "admin", "log-level", "--json", "error"), `"level": "error"`, "dn2 does not respond")
	})
}

// unpack writes the files of a debug bundle into a directory, profiles uncompressed, and returns them.
func unpack(t *testing.T, bundle, dir string) map[string]string {
	t.Helper()
	must := func(err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}
	zipped, err := os.ReadFile(bundle)
	must(err)
	plain, err := gzip.NewReader(bytes.NewReader(zipped))
	must(err)
	files := make(map[string]string)
	for archive := tar.NewReader(plain); ; {
		entry, err := archive.Next()
		if err == io.EOF {
			return files
		}
		must(err)
		var from io.Reader = archive
		if strings.HasSuffix(entry.Name, ".pprof") {
			from, err = gzip.NewReader(archive)
			must(err)
		}
		data, err := io.ReadAll(from)
		must(err)
		must(os.WriteFile(filepath.Join(dir, strings.ReplaceAll(entry.Name, "/", "_")), data, 0o600))
		files[strings.TrimPrefix(entry.Name, "dfs-debug/")] = string(data)
	}
}

func TestDebugBundleWithoutQuorumOrSecrets(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		cluster, c := inproc.Run(t, 3, 2, ownLogs(t))
		key, bundle, dir := inproc.NewKey(t, c, "alice", "write:/"), filepath.Join(t.TempDir(), "bundle.tar.gz"), t.TempDir()
		operator(t, cluster, 0, "admin", "log-level", "trace")
		inproc.Put(t, inproc.ClientWith(t, cluster, key), "/f", inproc.Content(100, 1))
		if _, err := c.Usage(t.Context(), "/"+key[:60]); !errors.Is(err, client.ErrNotFound) { // somebody has pasted a key into the wrong place
			t.Errorf("a path that is not there: %v", err)
		}
		leader := inproc.LeaderID(t, c)
		if _, err := operatorcli.WriteBundle(t.Context(), admin.New(inproc.ClientWith(t, cluster, key)), io.Discard, operatorcli.BundleOptions{}); !errors.Is(err, client.ErrForbidden) {
			t.Errorf("a user collects a bundle: %v", err)
		}
		operator(t, cluster, 2, "debug", "bundle", "--cpu", "1h", bundle)
		others := slices.DeleteFunc([]dfs.NodeID{"nn1", "nn2", "nn3"}, func(id dfs.NodeID) bool { return id == leader })
		if err := errors.Join(cluster.Stop(others[0]), cluster.Stop(others[1]), cluster.Stop("dn2")); err != nil {
			t.Fatal(err)
		}
		virtual.Eventually(t, "nobody leads", func() bool {
			group, _, err := admin.New(c).Members(t.Context())
			status, noStatus := admin.New(c).Status(t.Context()) // which may be a moment older
			return err == nil && !group.Leads() && noStatus == nil && status.State == health.NoQuorum
		})
		says(t, operator(t, cluster, 0, "debug", "bundle", bundle), "2 of 5 daemons responded", "datanodes/dn2/ is missing", "namenodes/"+string(others[0])+"/ is missing")
		files := unpack(t, bundle, dir)
		for name, pattern := range map[string]string{
			"index.json": `"led": false`, "status.json": "no_quorum", "events.json": "events", "members.json": "nn3", "nodes.json": "dn2", "fsck.json": `"files": 1`,
			"NN/log.txt": `dfs-key-1-\[removed\]`, "NN/about.json": `(?s)"backup-keep": "24".*"files": 1`, "NN/metrics.txt": "dfs_namenode", "NN/goroutines.txt": "goroutine profile", "NN/heap.pprof": "alloc_space",
			"DN/log.txt": "DataNode is serving", "DN/about.json": `(?s)"Limits.Writes": "64".*"chunks": 1`, "DN/metrics.txt": "dfs_datanode", "DN/goroutines.txt": "goroutine profile", "DN/heap.pprof": "alloc_space",
		} {
			says(t, name+files[strings.NewReplacer("NN", "namenodes/"+string(leader), "DN", "datanodes/dn1").Replace(name)], pattern)
		}
		leaks := leak.NewWatch(t)
		leaks.Mark(inproc.SecretOf(t, cluster).Text(), inproc.SecretOf(t, cluster).Join().Text(), key)
		leaks.Files(dir)
		if err := cluster.Stop(leader); err != nil {
			t.Fatal(err)
		}
		operator(t, cluster, 3, "debug", "bundle", bundle)
		if err := errors.Join(cluster.StartNameNode(t.Context(), leader), cluster.StartNameNode(t.Context(), others[0]), cluster.StartDataNode(t.Context(), "dn2"), cluster.WaitReady(t.Context())); err != nil {
			t.Fatal(err)
		}
	})
}
