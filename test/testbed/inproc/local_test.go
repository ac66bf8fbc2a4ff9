package inproc_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/datanode"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/chunkfile"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/clientcore"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol/byterange"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/memnet"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

const (
	localChunk     = 1 << 20
	downloadMemory = 3 * localChunk
)

// localReader is a client in the process of dn1, like the gateway of a server.
type localReader struct {
	*client.Client
	t     *testing.T
	meter *memnet.Meter
}

// cachedReplica stands in for the page cache, which a DataNode with a disk hook does not use.
type cachedReplica struct {
	byterange.LocalReplica
	cached bool // the page cache has all replicas; else it has what the DataNode says
}

func (r cachedReplica) ReadCached(ctx context.Context, p []byte, offset int64) error {
	if r.cached {
		return r.Read(ctx, p, offset)
	}
	return r.LocalReplica.ReadCached(ctx, p, offset)
}

func newLocalReader(t *testing.T, cluster *inproc.Cluster, credential string, cached bool) *localReader {
	r, node := &localReader{t: t, meter: &memnet.Meter{Network: cluster.Network("client")}}, cluster.DataNode("dn1")
	config := cluster.ClientConfig()
	config.Credential, config.Network, config.LocalDataNode = credential, r.meter, "dn1"
	config.LocalReplicas = clientcore.NewHandle[byterange.LocalOpener](func(ctx context.Context, id dfs.ChunkID, proof string) (byterange.LocalReplica, error) {
		replica, err := node.OpenReplica(ctx, id, proof)
		if err != nil {
			return nil, err
		}
		return cachedReplica{replica, cached}, nil
	})
	r.Client = inproc.NewClient(t, config)
	return r
}

// warmAndCold runs a test with the replicas in the page cache, and without.
func warmAndCold(t *testing.T, test func(t *testing.T, cached bool)) {
	for name, cached := range map[string]bool{"warm": true, "cold": false} {
		t.Run(name, func(t *testing.T) { virtual.Parallel(t, func(t *testing.T) { test(t, cached) }) })
	}
}

// interrupted collects a download, and does something once it has so many bytes.
type interrupted struct {
	got   []byte
	after int
	do    func()
}

func (w *interrupted) Write(p []byte) (int, error) {
	w.got = append(w.got, p...)
	if do := w.do; do != nil && len(w.got) >= w.after {
		w.do = nil
		do()
	}
	return len(p), nil
}

// download does something after the first chunk and a half, and fails the test at any wrong byte.
func download(t *testing.T, c *client.Client, path string, content []byte, meanwhile func()) error {
	t.Helper()
	file, err := c.Open(t.Context(), path)
	must(t, err)
	defer file.Close()
	w := &interrupted{after: 3 * localChunk / 2, do: meanwhile}
	err = file.WriteRange(w, 0, file.Size(), 3*dfs.DefaultChunkSize)
	if !bytes.HasPrefix(content, w.got) || err == nil && len(w.got) < len(content) {
		t.Fatalf("the download has other bytes: %d of %d, %v", len(w.got), len(content), err)
	}
	return err
}

func storeChunks(t *testing.T, c *client.Client, path string, size int) []byte {
	content := inproc.Content(size, uint64(size))
	_, err := c.Upload(t.Context(), path, bytes.NewReader(content), client.UploadOptions{Size: int64(size), ChunkSize: localChunk})
	must(t, err)
	return content
}

// expectRanges reads from each offset that is at or beside a boundary: a byte, a block, and the rest.
func (r *localReader) expectRanges(path string, content []byte) {
	r.t.Helper()
	file, err := r.Open(r.t.Context(), path)
	must(r.t, err)
	defer file.Close()
	size := int64(len(content))
	var got bytes.Buffer
	for boundary := int64(0); boundary < size+dfs.BlockSize; boundary += dfs.BlockSize {
		for from := max(0, min(boundary, size)-1); from <= boundary+1 && from < size; from++ {
			for _, span := range [][2]int64{{from, from + 1}, {from, min(size, from+dfs.BlockSize)}, {from, size}, {0, from}} {
				got.Reset()
				must(r.t, file.WriteRange(&got, span[0], span[1]-span[0], downloadMemory))
				if !bytes.Equal(got.Bytes(), content[span[0]:span[1]]) {
					r.t.Fatalf("bytes %d to %d of %s are wrong", span[0], span[1], path)
				}
			}
		}
	}
}

func TestLocalRangesAtEveryBoundary(t *testing.T) {
	warmAndCold(t, func(t *testing.T, cached bool) {
		k := runWithPolicy(t, 3, compressing)
		r := newLocalReader(t, k.Cluster, k.Credential(), cached)
		for _, size := range []int{1, 5000, dfs.BlockSize, dfs.BlockSize + 1, localChunk + 5*dfs.BlockSize + 7} {
			path := fmt.Sprint("/plain", size)
			content := storeChunks(t, k.c, path, size)
			if moved := r.meter.During(func() { r.expectRanges(path, content) }); moved > 16<<10 {
				t.Errorf("the ranges of %s moved %d bytes through the network", path, moved)
			}
		}
		r.expectRanges("/edited", fragment(t, k.c, "/edited"))
		k.store(k.c, "/c/text", prose(5*dfs.BlockSize+7, 1))
		r.expectRanges("/c/text", k.files["/c/text"])
	})
}

// Of each stripe, dn1 holds a data chunk or the parity. Without dn2 it also reconstructs chunks.
func TestLocalRangesOfACodedFile(t *testing.T) {
	warmAndCold(t, func(t *testing.T, cached bool) {
		k := runCoded(t, 3, "2+1")
		k.put("/c/f", 6*codedChunk)
		k.settled()
		k.waitMargin(1)
		r := newLocalReader(t, k.Cluster, k.Credential(), cached)
		r.expectRanges("/c/f", k.files["/c/f"])
		must(t, k.Stop("dn2"))
		must(t, download(t, r.Client, "/c/f", k.files["/c/f"], nil))
	})
}

// Without a disk hook, the kernel says what is cached.
func TestLocalReadsOfThePageCache(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		cluster, c := inproc.Run(t, 1, 2, inproc.OnDataNodes(func(config *datanode.Config) { config.DiskHook = nil }))
		newLocalReader(t, cluster, cluster.Credential(), false).expectRanges("/f", storeChunks(t, c, "/f", localChunk+7))
	})
}

func TestDamagedLocalReplicasAreReported(t *testing.T) {
	const at = 5*dfs.BlockSize + 9
	for name, damage := range map[string]func(t *testing.T, path string, id dfs.ChunkID){
		"a block":    func(t *testing.T, path string, _ dfs.ChunkID) { inproc.Flip(t, path, at) },
		"the footer": func(t *testing.T, path string, _ dfs.ChunkID) { inproc.Flip(t, path, localChunk+5*4) },
		"both alike": func(t *testing.T, path string, id dfs.ChunkID) {
			data, err := os.ReadFile(path)
			must(t, err)
			data = data[:localChunk]
			footer := chunkfile.Footer{ID: id, Size: localChunk, CRC32C: dfs.ChecksumOf(data)}
			data[at]++
			for block := range slices.Chunk(data, dfs.BlockSize) {
				footer.Blocks = append(footer.Blocks, dfs.ChecksumOf(block))
			}
			must(t, os.WriteFile(path, append(data, footer.Encode()...), 0o600))
		},
	} {
		t.Run(name, func(t *testing.T) {
			warmAndCold(t, func(t *testing.T, cached bool) {
				k := runWithPolicy(t, 3, compressing)
				content := storeChunks(t, k.c, "/f", 2*localChunk-1) // so that its first chunk has the largest file
				paths, _ := k.chunkFiles("dn1")
				layout, err := k.c.Layout(t.Context(), "/f")
				must(t, err)
				id, err := dfs.ParseChunkID(layout.Chunks[0].ID)
				must(t, err)
				damage(t, paths[slices.IndexFunc(paths, func(path string) bool {
					info, err := os.Stat(path)
					return err == nil && info.Size() == chunkfile.SizeOf(localChunk)
				})], id)

				must(t, download(t, newLocalReader(t, k.Cluster, k.Credential(), cached).Client, "/f", content, nil))
				time.Sleep(10 * time.Second)
				if quarantined(t, k.DataDir("dn1")) != 1 {
					t.Error("the damaged replica is not in quarantine")
				}
			})
		})
	}
}

func TestALocalDiskHoldsUpNoDownload(t *testing.T) {
	for name, fault := range map[string]struct {
		op    disk.Op
		delay time.Duration
		err   error
	}{
		"reads hang":     {op: disk.OpRead, delay: time.Minute},
		"opens hang":     {op: disk.OpOpen, delay: time.Minute},
		"reads are slow": {op: disk.OpRead, delay: 2 * time.Second},
		"reads fail":     {op: disk.OpRead, err: errors.New("a failure of the test")},
	} {
		t.Run(name, func(t *testing.T) {
			warmAndCold(t, func(t *testing.T, cached bool) {
				var ails atomic.Bool
				cluster, c := inproc.Run(t, 1, 3, inproc.OnDataNodes(func(config *datanode.Config) {
					if config.ID != "dn1" {
						return
					}
					config.DiskHook = func(op disk.Op, _ string) error {
						if !ails.Load() || op != fault.op {
							return nil
						}
						time.Sleep(fault.delay)
						return fault.err
					}
				}))
				content := storeChunks(t, c, "/f", 6*localChunk)
				r := newLocalReader(t, cluster, cluster.Credential(), cached)
				began := time.Now()
				moved := r.meter.During(func() {
					must(t, download(t, r.Client, "/f", content, func() { ails.Store(true) }))
				})
				if took := time.Since(began); took > 2*time.Second || moved < localChunk {
					t.Errorf("the download took %s, and fetched %d bytes from other servers", took, moved)
				}
				ails.Store(false)
				time.Sleep(time.Minute) // what was left behind ends
			})
		})
	}
}

// The DataNode does not wait for a reader that is busy with its own client.
func TestTheLocalDataNodeStopsDuringADownload(t *testing.T) {
	warmAndCold(t, func(t *testing.T, cached bool) {
		cluster, c := inproc.Run(t, 1, 3)
		content := storeChunks(t, c, "/f", 6*localChunk)
		r := newLocalReader(t, cluster, cluster.Credential(), cached)
		moved := r.meter.During(func() {
			must(t, download(t, r.Client, "/f", content, func() {
				began := time.Now()
				must(t, cluster.Stop("dn1"))
				if took := time.Since(began); took > time.Second {
					t.Errorf("the DataNode took %s to stop", took)
				}
			}))
		})
		if moved < localChunk { // the others may have been fetched ahead
			t.Errorf("only %d bytes came from other servers", moved)
		}
	})
}

func TestALocalDownloadEndsWithTheRightToRead(t *testing.T) {
	warmAndCold(t, func(t *testing.T, cached bool) {
		cluster, operator := inproc.Run(t, 1, 2)
		content := storeChunks(t, operator, "/f", 6*localChunk)
		inproc.NewKey(t, operator, "other")
		r := newLocalReader(t, cluster, inproc.NewKey(t, operator, "bob", "read:/"), cached)
		err := download(t, r.Client, "/f", content, func() {
			_, err := admin.New(operator).RemoveKey(t.Context(), "bob", true) // all access tokens expire
			must(t, err)
			time.Sleep(time.Minute)
		})
		if err == nil {
			t.Error("the download outlasts its key")
		}
	})
}

// Each chunk has one replica, so both clients ask the same DataNodes. Their times differ only by the
// connections that they still have to make. Without fetching ahead, the download takes over twice as long.
func TestRemoteChunksAreStillFetchedAhead(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		const chunks = 20
		cluster, c := inproc.Run(t, 1, 5)
		content := inproc.Content(chunks*localChunk, 1)
		_, err := c.Upload(t.Context(), "/f", bytes.NewReader(content), client.UploadOptions{ChunkSize: localChunk, Replication: new(1)})
		must(t, err)
		remote := chunks - holds(t, c, "/f")["dn1"]
		for _, host := range []string{"dn2", "dn3", "dn4", "dn5"} {
			cluster.Delay("client", host, time.Millisecond)
		}
		timed := func(c *client.Client) time.Duration {
			must(t, download(t, c, "/f", content, nil)) // makes connections
			began := time.Now()
			must(t, download(t, c, "/f", content, nil))
			return time.Since(began)
		}
		r := newLocalReader(t, cluster, cluster.Credential(), true)
		var took time.Duration
		moved := r.meter.During(func() { took = timed(r.Client) })
		if byHTTP := timed(c); took > byHTTP*5/4 {
			t.Errorf("the download took %s, and %s by HTTP alone", took, byHTTP)
		}
		if moved/(2*localChunk) != int64(remote) {
			t.Errorf("%d bytes crossed the network, for twice %d remote chunks", moved, remote)
		}
	})
}
