package inproc_test

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/model"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

var twinSeed = flag.Uint64("twin-seed", 0, "seed of TestLikeALocalDirectory; 0 takes a new one")

func restartLeader(t *testing.T, cluster *inproc.Cluster, c *client.Client) {
	t.Helper()
	id := inproc.LeaderID(t, c)
	if err := errors.Join(cluster.Stop(id), cluster.StartNameNode(t.Context(), id)); err != nil {
		t.Fatal(err)
	}
}

// mirror follows events until the one of a path, and returns which paths are directories.
func mirror(ctx context.Context, c *client.Client, until string) (map[string]bool, error) {
	paths, last := make(map[string]bool), uint64(0)
	for e, err := range c.Watch(ctx, "/", 0) {
		if err != nil || e.Path == until {
			return paths, err
		}
		_, known := paths[e.Path]
		if last++; e.Index != last || known == (e.Type == client.EventCreate || e.Type == client.EventMkdir) {
			return nil, fmt.Errorf("event %d is %+v, and the path is known: %t; want each once and in order", last, e, known)
		}
		if !known {
			paths[e.Path] = e.Type == client.EventMkdir
		}
		for path, isDir := range maps.Clone(paths) {
			if rest, below := strings.CutPrefix(path+"/", e.Path+"/"); below && (e.Type == client.EventDelete || e.Type == client.EventRename) {
				if delete(paths, path); e.To != "" {
					paths[strings.TrimSuffix(e.To+"/"+rest, "/")] = isDir
				}
			}
		}
	}
	return paths, nil
}

// Random operations give what they give in a local directory, and a watcher who sees only events
// knows the same tree, while ten leaders end.
func TestLikeALocalDirectory(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		cluster, c := inproc.Run(t, 3, 3)
		seed := cmp.Or(*twinSeed, rand.Uint64())
		t.Logf("to repeat: -twin-seed %d", seed)
		w := &model.Twin{Client: c, Remote: "/twin", Local: t.TempDir(), Random: rand.New(rand.NewPCG(seed, 0))}
		if err := w.Prepare(t.Context()); err != nil {
			t.Fatal(err)
		}
		var watcher errgroup.Group
		var seen map[string]bool
		watcher.Go(func() (err error) {
			seen, err = mirror(t.Context(), c, "/end")
			return err
		})
		for range 10 {
			var worker errgroup.Group
			worker.Go(func() (err error) {
				for i := 0; i < 60 && err == nil; i++ {
					err = w.Step(t.Context())
				}
				return cmp.Or(err, w.Compare(t.Context()))
			})
			restartLeader(t, cluster, c)
			if err := worker.Wait(); err != nil {
				t.Fatal(err)
			}
		}
		want := make(map[string]bool)
		for e, err := range c.Walk(t.Context(), "/", client.WalkOptions{}) {
			if err != nil {
				t.Fatal(err)
			}
			want[e.Path] = e.IsDir()
		}
		if err := errors.Join(c.Mkdir(t.Context(), "/end"), watcher.Wait()); err != nil || !maps.Equal(seen, want) {
			t.Errorf("the mirror has %v, %v; want %v", seen, err, want)
		}
	})
}

func TestQuotasAndTrashThroughFailovers(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		cluster, c := inproc.Run(t, 3, 3)
		ctx := t.Context()
		for dir, quota := range map[string]client.Quota{"/q/files": {Files: 40}, "/q/bytes": {Bytes: 40*2000 + 1999}} {
			if err := errors.Join(c.MkdirAll(ctx, dir), c.SetQuota(ctx, dir, quota)); err != nil {
				t.Fatal(err)
			}
			var stored atomic.Int64
			var writers sync.WaitGroup
			for i := range 16 {
				writers.Go(func() {
					for j := range 5 {
						_, err := c.Upload(ctx, fmt.Sprint(dir, "/", i, "/", j), bytes.NewReader(inproc.Content(2000, uint64(i))), client.UploadOptions{ChunkSize: int64(i % 2 * 1024)})
						if err == nil {
							stored.Add(1)
						} else if !errors.Is(err, client.ErrOverQuota) {
							t.Error(err)
						}
					}
				})
			}
			restartLeader(t, cluster, c)
			writers.Wait()
			if usage, err := c.Usage(ctx, dir); err != nil || usage.Files != 40 || stored.Load() != 40 {
				t.Errorf("%d were acknowledged, and there is %+v, %v; want 40", stored.Load(), usage, err)
			}
		}
		want, err := model.Describe(c.FS(ctx), "q")
		if err := errors.Join(err, c.Delete(ctx, "/q", client.DeleteOptions{Recursive: true})); err != nil {
			t.Fatal(err)
		}
		restartLeader(t, cluster, c)
		if err := errors.Join(cluster.Stop("nn1"), cluster.Stop("nn2"), cluster.Stop("nn3"), cluster.StartNameNode(ctx, "nn1"), cluster.StartNameNode(ctx, "nn2")); err != nil {
			t.Fatal(err)
		}
		for item, err := range c.Trash(ctx, "/", false) {
			if err := errors.Join(err, c.Restore(ctx, item.ID, item.Path)); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := model.Describe(c.FS(ctx), "q"); err != nil || !maps.Equal(got, want) {
			t.Errorf("restored: %v, %v; want %v", got, err, want)
		}
	})
}

// A copy, a snapshot and a pin each keep their chunks while the rest is reclaimed. When they end,
// by a call or by their time, the DataNodes become empty.
func TestHoldersKeepChunksAndGiveThemBack(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		_, c := inproc.Run(t, 1, 2, inproc.OnNameNodes(func(config *namenode.Config) {
			config.Set(clusterconfig.ReclaimGrace, "0")
			config.Set(clusterconfig.TrashExpiry, "1s")
		}))
		ctx, data := t.Context(), inproc.Content(100<<10, 1)
		holds := func(chunks int64) {
			virtual.Eventually(t, fmt.Sprint(chunks, " chunks are left"), func() bool {
				nodes, err := admin.New(c).Nodes(ctx)
				return err == nil && nodes[0].Chunks == chunks && nodes[1].Chunks == chunks
			})
		}
		for _, name := range []string{"/d/copied", "/d/pinned", "/d/expires", "/s/kept"} {
			inproc.Put(t, c, name, data)
		}
		holds(8)
		session, err := c.NewSession(ctx, time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		pinned, err := c.OpenPinned(ctx, session, "/d/pinned")
		all := client.DeleteOptions{Recursive: true}
		if err := errors.Join(err, c.Copy(ctx, "/d/copied", "/copy", client.Placing{}), c.TakeSnapshot(ctx, "/s", "s"), c.Remove(ctx, "/s/kept"), c.Delete(ctx, "/s", all), c.Delete(ctx, "/d", all)); err != nil {
			t.Fatal(err)
		}
		holds(6)
		for item, err := range c.Trash(ctx, "/", false) { // what holds snapshots does not expire
			if err := errors.Join(err, c.Restore(ctx, item.ID, item.Path)); err != nil {
				t.Fatal(err)
			}
		}
		inproc.Expect(t, c, "/copy", data)
		inproc.Expect(t, c, "/s/.snapshot/s/kept", data)
		if got, err := io.ReadAll(pinned); err != nil || !bytes.Equal(got, data) {
			t.Errorf("the pinned file: %d bytes, %v", len(got), err)
		}
		_, err = c.Lock(ctx, "/forgotten", client.LockOptions{TTL: time.Second})
		if err := errors.Join(err, pinned.Close(), c.Remove(ctx, "/copy"), c.DeleteSnapshot(ctx, "/s", "s")); err != nil {
			t.Fatal(err)
		}
		holds(0)
		virtual.Eventually(t, "the lock has expired", func() bool { locks, err := c.Locks(ctx, "/"); return err == nil && len(locks) == 0 })
		session.TTL = 3 * time.Second
		err = c.Hold(ctx, session, func(held context.Context) error {
			err := c.Release(ctx, session.Token)
			<-held.Done()
			return err
		})
		if !errors.Is(err, client.ErrConflict) {
			t.Errorf("a lease that was taken away: %v", err)
		}
	})
}

func TestComposeSharesWholeChunks(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		_, c := inproc.Run(t, 1, 2)
		const chunk = 64 << 10
		data := inproc.Content(4*chunk, 1)
		inproc.Put(t, c, "/a", data)
		f, err := c.Open(t.Context(), "/a")
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		var sent atomic.Int64
		parts := []client.Part{{File: f, Offset: chunk - 1, Length: 2*chunk + 2}, {Data: strings.NewReader("x")}, {File: f, Length: 2 * chunk}}
		if _, err := c.Compose(t.Context(), "/b", parts, client.UploadOptions{Progress: func(n int64) { sent.Add(n) }}); err != nil || sent.Load() != chunk+3 {
			t.Fatalf("%d bytes were sent, %v; want the cuts, and the chunk that comes twice", sent.Load(), err)
		}
		if err := c.Remove(t.Context(), "/a"); err != nil {
			t.Fatal(err)
		}
		inproc.Expect(t, c, "/b", slices.Concat(data[chunk-1:3*chunk+1], []byte("x"), data[:2*chunk]))
		if _, err := c.Compose(t.Context(), "/c", parts[2:], client.UploadOptions{}); !errors.Is(err, client.ErrConflict) {
			t.Errorf("of a file that is gone: %v", err)
		}
	})
}

func TestServerSentEvents(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		cluster, c := inproc.Run(t, 1, 1)
		made, err := admin.New(c).AddKey(t.Context(), admin.Key{ID: "k", Root: "/home", Grants: []string{"read:/home/in"}})
		if err := errors.Join(err, c.Mkdir(t.Context(), "/secret"), c.MkdirAll(t.Context(), "/home/in")); err != nil {
			t.Fatal(err)
		}
		v, url := visitor{bearer: made.Key}, cluster.URLs()[0]+"/events?path="
		v.expect(t, dfs.NotFound, "GET", url+"/", "")
		v.expect(t, dfs.TooLate, "GET", url+"/in&since=99", "")
		v.header = http.Header{"Last-Event-Id": {"3"}}
		lines := bufio.NewScanner(v.stream(t, url+"/in&since=0").Body)
		next := func(err error, want string) {
			t.Helper()
			for err == nil && lines.Scan() && !strings.HasPrefix(lines.Text(), "data: ") {
			}
			if !strings.HasPrefix(lines.Text(), "data: "+want) {
				t.Fatalf("%q, %v; want %s", lines.Text(), err, want)
			}
		}
		next(c.Rename(t.Context(), "/secret", "/home/in/x"), `{"index":4,"type":"mkdir","path":"/in/x","tree":true}`)
		_, err = admin.New(c).RenewKey(t.Context(), "k", false)
		next(err, `{"error":{"code":"unauthenticated"`)
	})
}

func cachingClient(t testing.TB, cluster *inproc.Cluster, size int64) *client.Client {
	config := cluster.ClientConfig()
	config.CacheSize = size
	return inproc.NewClient(t, config)
}

func TestCacheIsBoundedAndNeverStale(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		cluster, c := inproc.Run(t, 1, 2)
		reader, data := cachingClient(t, cluster, 300<<10), inproc.Content(200<<10, 1)
		inproc.Put(t, c, "/a", data[1:])
		inproc.Expect(t, reader, "/a", data[1:])
		if err := c.Rename(t.Context(), "/a", "/evicted"); err != nil {
			t.Fatal(err)
		}
		inproc.Put(t, c, "/a", data)
		inproc.Expect(t, reader, "/a", data)
		if err := errors.Join(cluster.Stop("dn1"), cluster.Stop("dn2")); err != nil {
			t.Fatal(err)
		}
		inproc.Expect(t, reader, "/a", data)
		if _, err := reader.Download(t.Context(), "/evicted", io.Discard, client.DownloadOptions{}); err == nil {
			t.Error("the cache holds more than its size")
		}
		if err := cluster.StartDataNode(t.Context(), "dn1"); err != nil {
			t.Fatal(err)
		}
	})
}

// BenchmarkCache reads 1 GiB again, with and without the block cache.
func BenchmarkCache(b *testing.B) {
	const size = 1 << 30
	cluster, err := inproc.Start(b.Context(), inproc.Config{NameNodes: 1, DataNodes: 1, Dir: b.TempDir()})
	if err != nil {
		b.Fatal(err)
	}
	defer cluster.Close()
	if _, err := cachingClient(b, cluster, 0).Upload(b.Context(), "/f", io.LimitReader(rand.NewChaCha8([32]byte{}), size), client.UploadOptions{Replication: new(1)}); err != nil {
		b.Fatal(err)
	}
	for _, cache := range []int64{0, size + size/16} {
		b.Run(fmt.Sprint(cache>>20, "MiB"), func(b *testing.B) {
			c := cachingClient(b, cluster, cache)
			read := func() {
				if _, err := c.Download(b.Context(), "/f", io.Discard, client.DownloadOptions{}); err != nil {
					b.Fatal(err)
				}
			}
			b.SetBytes(size)
			for read(); b.Loop(); {
				read()
			}
		})
	}
}
