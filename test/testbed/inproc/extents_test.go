package inproc_test

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/client/transfer"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func editShared(t *testing.T, c *client.Client, name string) *client.Draft {
	t.Helper()
	entry, err := c.Stat(t.Context(), name)
	must(t, err)
	d, err := c.EditShared(t.Context(), entry, nil, client.NewScratch(t.TempDir(), 1<<30, 1))
	must(t, err)
	t.Cleanup(d.Close)
	return d
}

// fragment stores a file with small overwrites and a hole, and returns its content.
func fragment(t *testing.T, c *client.Client, name string) []byte {
	const chunk, hole = 128 << 10, 300_000
	content := inproc.Content(3*chunk, 1)
	_, err := c.Upload(t.Context(), name, bytes.NewReader(content), client.UploadOptions{ChunkSize: chunk})
	must(t, err)
	d := editShared(t, c, name)
	content = append(content, make([]byte, hole+100)...)
	for i, offset := range []int{7, 5000, 70_000, chunk - 50, 3*chunk + hole} {
		copy(content[offset:], inproc.Content(100, uint64(i+2)))
		_, err := d.WriteAt(content[offset:offset+100], int64(offset))
		must(t, err, d.Merge(client.Attributes{}))
	}
	return content
}

func TestCompactionOvertakesAReader(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		_, c := inproc.Run(t, 1, 3, inproc.OnNameNodes(func(config *namenode.Config) {
			config.CompactIdle = time.Second
			config.Set(clusterconfig.ReclaimGrace, "0")
		}))
		content := fragment(t, c, "/f")
		reader, err := c.Open(t.Context(), "/f")
		must(t, err)
		defer reader.Close()
		before := reader.Layout()
		virtual.Eventually(t, "the file is compacted and its old chunks are deleted", func() bool {
			now, err := c.Layout(t.Context(), "/f")
			report, errFsck := admin.New(c).Fsck(t.Context())
			must(t, err, errFsck)
			if now.Version != before.Version || now.Holes != before.Holes || !now.MTime.Equal(before.MTime) {
				t.Fatalf("%+v has become %+v", before, now)
			}
			return report.Healthy && report.Orphaned == 0 && !slices.ContainsFunc(now.Chunks, func(c client.Chunk) bool { return c.Extent.Length != c.Size })
		})
		inproc.Expect(t, c, "/f", content)
		_, err = c.Append(t.Context(), "/f", strings.NewReader("later"), client.UploadOptions{})
		must(t, err)
		if got, err := io.ReadAll(reader); err != nil || !bytes.Equal(got, content) {
			t.Errorf("the reader gets %d bytes that are not the %d of its version: %v", len(got), len(content), err)
		}
	})
}

func TestOnlyTheCurrentVersionOfALogIsMerged(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		const lines = 300
		_, c := inproc.Run(t, 1, 3, open)
		must(t, c.Mkdir(t.Context(), "/b"), c.Bucket("/b").SetVersioning(t.Context(), true))
		content := inproc.Content(lines*100, 1)
		for line := range slices.Chunk(content, 100) {
			_, err := c.Append(t.Context(), "/b/log", bytes.NewReader(line), client.UploadOptions{Size: 100})
			must(t, err)
		}
		time.Sleep(10 * time.Second)
		layout, err := c.Layout(t.Context(), "/b/log")
		report, errFsck := admin.New(c).Fsck(t.Context())
		must(t, err, errFsck)
		if len(layout.Chunks) > lines/2 || report.Chunks != lines+1 {
			t.Errorf("the log has %d chunks, and the cluster %d; want one for each of %d lines, and one for a merged run", len(layout.Chunks), report.Chunks, lines)
		}
		inproc.Expect(t, c, "/b/log", content)
	})
}

// The requests are those of release 0.5.0, which knows no extents.
func TestEarlierClientGetsWholeChunks(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		cluster, c := inproc.Run(t, 1, 2, open)
		content := fragment(t, c, "/f")
		must(t, c.TakeSnapshot(t.Context(), "/", "s"))
		get := func(url string) (int, []byte) {
			response, err := (&http.Client{Transport: port.Transport(t)}).Get(url)
			must(t, err)
			defer response.Body.Close()
			body, err := io.ReadAll(response.Body)
			must(t, err)
			return response.StatusCode, body
		}
		for _, name := range []string{"/f", "/.snapshot/s/f"} {
			var file protocol.File
			virtual.Eventually(t, "there is a plain copy", func() bool {
				status, body := get(cluster.URLs()[0] + "/files?path=" + name)
				if status != http.StatusOK && status != protocol.StatusOf(dfs.OverLimit) {
					t.Fatalf("%d: %s", status, body)
				}
				return status == http.StatusOK && json.Unmarshal(body, &file) == nil
			})
			var got []byte
			for _, chunk := range file.Chunks {
				_, data := get(chunk.Locations[0].URL + protocol.GetChunk.Path(chunk.ID.String()))
				if got = append(got, data...); dfs.ChecksumOf(data) != chunk.CRC32C || chunk.Extent != nil {
					t.Fatalf("chunk %+v is not what it is said to be", chunk)
				}
			}
			if !bytes.Equal(got, content) || file.Window != nil {
				t.Errorf("the chunks of %s have %d bytes that are not its %d", name, len(got), len(content))
			}
		}
		if now, err := c.Stat(t.Context(), "/f"); err != nil || now.Holes == 0 {
			t.Errorf("the file has lost its hole: %+v, %v", now, err)
		}
	})
}

func TestAppendsAreKeptOnceWhileLeadersChange(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		cluster, c := inproc.Run(t, 3, 3)
		inproc.Put(t, c, "/log", nil)
		var writers sync.WaitGroup
		stop, acknowledged := make(chan struct{}), make([]int, 3)
		for w := range acknowledged {
			d := editShared(t, inproc.ClientWith(t, cluster, cluster.Credential()), "/log")
			writers.Go(func() {
				for ; ; acknowledged[w]++ {
					select {
					case <-stop:
						return
					case <-time.After(5 * time.Millisecond):
					}
					_, err := d.Append(fmt.Appendf(nil, "%d %d\n", w, acknowledged[w]))
					if err != nil || d.Merge(client.Attributes{}) != nil {
						t.Errorf("writer %d: %v, %v", w, err, d.Err())
						return
					}
				}
			})
		}
		grows := func() {
			before, err := c.Stat(t.Context(), "/log")
			must(t, err)
			virtual.Eventually(t, "the log grows", func() bool {
				now, err := c.Stat(t.Context(), "/log")
				return t.Failed() || err == nil && now.Size > before.Size+800
			})
		}
		grows()
		restartLeader(t, cluster, c)
		grows()
		close(stop)
		writers.Wait()
		var log strings.Builder
		_, err := c.Download(t.Context(), "/log", &log, client.DownloadOptions{})
		must(t, err)
		next := make([]int, len(acknowledged))
		for line := range strings.Lines(log.String()) {
			var w, i int
			if _, err := fmt.Sscan(line, &w, &i); err != nil || i != next[w] {
				t.Fatalf("%q follows %v", line, next)
			}
			next[w]++
		}
		if !slices.Equal(next, acknowledged) {
			t.Errorf("the log has %v lines of %v", next, acknowledged)
		}
	})
}

func TestTreesKeepHolesAndHardLinks(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		_, c := inproc.Run(t, 1, 2)
		source, back := t.TempDir(), t.TempDir()
		const size = 8 << 20
		image, err := os.Create(source + "/image")
		must(t, err)
		_, err = image.WriteAt(inproc.Content(300_000, 1), 1<<20)
		must(t, err, image.Truncate(size), image.Close())
		must(t, os.WriteFile(source+"/a", []byte("one"), 0o644), os.Mkdir(source+"/d", 0o755), os.Link(source+"/a", source+"/d/b"), os.WriteFile(source+"/c", []byte("one"), 0o644))
		mirror := func(copied int64, linked ...string) {
			t.Helper()
			options := mirroring()
			options.HardLinks = true
			for _, way := range []struct {
				move     mover
				from, to string
			}{{transfer.UploadTree, source, "/a"}, {transfer.CopyTree, "/a", "/b"}, {transfer.DownloadTree, "/b", back}} {
				for _, options.DryRun = range []bool{true, false} {
					if summary, err := way.move(t.Context(), c, way.from, way.to, options); err != nil || summary.Copied != copied {
						t.Fatalf("to %s, dry run %t: %+v, %v; want %d copied", way.to, options.DryRun, summary, err, copied)
					}
				}
			}
			first, err := os.Stat(back + "/a")
			must(t, err)
			for _, name := range []string{"image", "c", "d/b"} {
				want, errSource := os.ReadFile(source + "/" + name)
				got, errBack := os.ReadFile(back + "/" + name)
				info, err := os.Stat(back + "/" + name)
				if must(t, errSource, errBack, err); !bytes.Equal(got, want) || os.SameFile(first, info) != slices.Contains(linked, name) {
					t.Errorf("%s differs, or is linked and should not be, or the reverse", name)
				}
			}
		}
		mirror(4, "d/b")
		mirror(0, "d/b")
		stored, errStat := c.Stat(t.Context(), "/b/image")
		info, err := os.Stat(back + "/image")
		if must(t, errStat, err); stored.Holes < size*3/4 || info.Sys().(*syscall.Stat_t).Blocks*512 > size/4 {
			t.Errorf("the image has %d bytes of holes, and comes back with %d blocks", stored.Holes, info.Sys().(*syscall.Stat_t).Blocks)
		}
		must(t, os.WriteFile(source+"/a", []byte("longer"), 0o644), os.Remove(source+"/c"), os.Link(source+"/a", source+"/c"))
		mirror(3, "c", "d/b")
	})
}

// A replica that is damaged must not find its way into the chunk that replaces it.
func TestCompactionVerifiesItsSources(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		cluster, c := inproc.Run(t, 1, 2, inproc.OnNameNodes(func(config *namenode.Config) { config.CompactIdle = time.Second }))
		content := inproc.Content(128<<10, 1)
		_, err := c.Upload(t.Context(), "/f", bytes.NewReader(content), client.UploadOptions{ChunkSize: 64 << 10})
		must(t, err)
		for i, node := range []dfs.NodeID{"dn1", "dn2"} { // whichever assembles has a bad replica of its own
			path, at := inSegment(t, cluster.DataDir(node), content[i*64<<10:(i+1)*64<<10])
			inproc.Flip(t, path, at+100)
		}
		d := editShared(t, c, "/f")
		for _, offset := range []int{1000, 70_000} {
			_, err = d.WriteAt(content[offset:offset+10], int64(offset))
			must(t, err, d.Merge(client.Attributes{}))
		}
		virtual.Eventually(t, "the file is compacted", func() bool {
			now, err := c.Layout(t.Context(), "/f")
			return err == nil && !now.Mapped
		})
		inproc.Expect(t, c, "/f", content)
	})
}

var outrunCompaction = flag.Bool("outrun-compaction", false, "run TestWritesOutrunCompaction")

// Scattered writes into a hole leave more extents than a file may have, unless compaction keeps up.
func TestWritesOutrunCompaction(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		if !*outrunCompaction {
			t.Skip("it takes a minute; 'make suite NAME=extents' runs it")
		}
		_, c := inproc.Run(t, 1, 2)
		inproc.Put(t, c, "/f", nil)
		const writes, stride = dfs.MaxExtents * 5 / 4, 16
		d := editShared(t, c, "/f")
		for i := range int64(writes) {
			_, err := d.WriteAt([]byte{byte(i) | 1}, i*stride)
			must(t, err)
		}
		must(t, d.Merge(client.Attributes{}))
		got := make([]byte, 2)
		for i := int64(0); i < writes-1; i += 9973 {
			if _, err := d.ReadAt(got, i*stride); err != nil || got[0] != byte(i)|1 || got[1] != 0 {
				t.Fatalf("write %d reads %v, %v", i, got, err)
			}
		}
		must(t, c.Delete(t.Context(), "/f", client.DeleteOptions{Permanent: true}))
	})
}

func TestEditsGoByTheReplicationOfTheirFile(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		_, c := inproc.Run(t, 1, 3)
		inproc.Put(t, c, "/usual", nil)
		must(t, c.MkdirAll(t.Context(), "/d"))
		_, err := c.SetPolicy(t.Context(), "/d", client.PolicyChange{Set: map[string]string{client.SettingRedundancy: "1"}, AllowWeaker: true})
		must(t, err, c.Rename(t.Context(), "/usual", "/d/usual"))
		inproc.Put(t, c, "/d/single", nil)
		usual, single := editShared(t, c, "/d/usual"), editShared(t, c, "/d/single")
		must(t, c.SetReplication(t.Context(), "/d/single", 3)) // while it is open
		var content []byte
		for _, size := range []int{10, 100_000} {
			data := inproc.Content(size, 1)
			content = append(content, data...)
			for _, d := range []*client.Draft{usual, single} {
				_, err := d.Append(data)
				must(t, err, d.Merge(client.Attributes{}))
			}
			layout, err := c.Layout(t.Context(), "/d/usual")
			if must(t, err); len(layout.Chunks[len(layout.Chunks)-1].Locations) < 2 {
				t.Errorf("an append to a file with replication 3 was acknowledged as %+v", layout.Chunks)
			}
		}
		inproc.Expect(t, c, "/d/single", content)
		waitFsck(t, c, "the raised replication is reached", healthy)
	})
}

func TestOneServerCompacts(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		_, c := inproc.Run(t, 1, 1, inproc.OnNameNodes(func(config *namenode.Config) { config.Server, config.CompactIdle = true, time.Second }))
		virtual.Eventually(t, "the cluster is one of servers", func() bool {
			status, err := admin.New(c).Status(t.Context())
			return err == nil && status.Servers
		})
		content := inproc.Content(100_000, 1)
		inproc.Put(t, c, "/f", content)
		d := editShared(t, c, "/f")
		_, err := d.WriteAt(content[1000:1010], 1000)
		must(t, err, d.Merge(client.Attributes{}))
		virtual.Eventually(t, "the file is compacted", func() bool {
			now, err := c.Layout(t.Context(), "/f")
			return err == nil && !now.Mapped
		})
		inproc.Expect(t, c, "/f", content)
	})
}
