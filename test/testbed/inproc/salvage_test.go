package inproc_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// filesByChunk returns the files of all replicas, those of the oldest chunk first.
func (k *coded) filesByChunk() []string {
	paths, _ := k.chunkFiles("*")
	slices.SortFunc(paths, func(a, b string) int { return strings.Compare(filepath.Base(a), filepath.Base(b)) })
	return paths
}

// storeWhole uploads data as one chunk.
func (k *coded) storeWhole(path string, data []byte) {
	k.t.Helper()
	putWhole(k.t, k.c, path, data)
	k.files[path] = data
}

func (k *coded) scrub(path string) admin.ScrubReport {
	k.t.Helper()
	scrub, err := admin.New(k.c).ScrubPath(k.t.Context(), path)
	must(k.t, err)
	report, err := scrub.Wait(k.t.Context(), func(admin.ScrubReport) {})
	must(k.t, err)
	return report
}

func (k *coded) waitRepaired(paths ...string) {
	k.t.Helper()
	for _, path := range paths {
		virtual.Eventually(k.t, path+" is repaired", func() bool {
			report := k.scrub(path)
			return report.Clean && report.Good >= 2
		})
	}
	k.readAll(k.c)
}

func TestGoodBlocksOfDamagedReplicasAreSalvaged(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		k := runCoded(t, 2, "2")
		k.storeWhole("/c/f", inproc.Content(2<<20+777, 1))
		replicas := k.filesByChunk()
		inproc.Flip(t, replicas[0], 1<<20+5)
		must(t, os.Truncate(replicas[1], 3<<19)) // its block checksums are gone too
		if report := k.scrub("/c/f"); report.Damaged != 2 {
			t.Fatalf("%+v", report)
		}
		k.waitRepaired("/c/f")
	})
}

func TestGoodBlocksOfDamagedShardsAreSalvaged(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		k := runCoded(t, 3, "2+1")
		k.storeWhole("/c/a", inproc.Content(4*dfs.BlockSize+100, 1))
		k.storeWhole("/c/b", inproc.Content(5*dfs.BlockSize-100, 2))
		k.settled()
		for i, shard := range k.filesByChunk() {
			inproc.Flip(t, shard, int64(3-i)*dfs.BlockSize)
		}
		if report := k.scrub("/c/a"); report.Total != 3 || report.Damaged+report.Gone != 3 {
			t.Fatalf("the scrub of one file does not read its whole stripe: %+v", report)
		}
		k.waitRepaired("/c/a", "/c/b")
	})
}

func TestAnUploadHealsADeduplicatedChunk(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		k := runCoded(t, 2, "2")
		var healed []string
		known := make(map[string]bool)
		noteChunks := func() {
			for _, replica := range k.filesByChunk() {
				known[filepath.Base(replica)] = true
			}
		}
		for i, compression := range [][2]string{{"off", "off"}, {"zstd", "zstd"}, {"zstd", "off"}, {"off", "zstd"}} {
			upload := func(name, compression string) {
				k.set("/c", client.PolicyChange{Set: map[string]string{client.SettingDedup: "on", client.SettingCompression: compression}})
				k.storeWhole(name, append(prose(60_000, uint64(i)), inproc.Content(codedFile, uint64(i))...))
			}
			first, second := fmt.Sprint("/c/first", i), fmt.Sprint("/c/second", i)
			upload(first, compression[0])
			for _, replica := range k.filesByChunk() {
				if !known[filepath.Base(replica)] {
					inproc.Flip(t, replica, 1000) // nobody has noticed yet
				}
			}
			noteChunks()
			upload(second, compression[1])
			noteChunks()
			inproc.Expect(t, k.c, second, k.files[second])
			healed = append(healed, first)
		}
		k.waitRepaired(healed...)
	})
}
