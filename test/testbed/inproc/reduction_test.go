package inproc_test

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

var (
	compressing   = map[string]string{client.SettingCompression: "zstd"}
	deduplicating = map[string]string{client.SettingDedup: "on"}
	reducing      = map[string]string{client.SettingCompression: "zstd", client.SettingDedup: "on"}
)

// prose compresses to about a third, and does not repeat.
func prose(size int, seed uint64) []byte {
	words, random := strings.Fields("the a file chunk is stored on three nodes and read from one of them when asked"), rand.New(rand.NewPCG(seed, 0))
	var text []byte
	for len(text) < size {
		text = append(append(text, words[random.IntN(len(words))]...), ' ')
	}
	return text[:size]
}

// store returns how many bytes were sent.
func (k *coded) store(c *client.Client, path string, data []byte) int64 {
	k.t.Helper()
	result, err := c.Upload(k.t.Context(), path, bytes.NewReader(data), client.UploadOptions{Size: int64(len(data)), ChunkSize: 256 << 10, Overwrite: true})
	must(k.t, err)
	if k.files[path] = data; result.Size != int64(len(data)) {
		k.t.Fatalf("%s has %d bytes, not %d", path, result.Size, len(data))
	}
	return result.Sent
}

func (k *coded) sends(c *client.Client, path string, data []byte, least, most float64) {
	k.t.Helper()
	if share := float64(k.store(c, path, data)) / float64(len(data)); share < least || share > most {
		k.t.Errorf("%.3f of %s was sent, not %g to %g", share, path, least, most)
	}
}

func TestCompression(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		k := runWithPolicy(t, 3, compressing)
		for i, size := range []int{300, 20_000, dfs.BlockSize, dfs.BlockSize + 1, 1<<20 + 7} {
			k.sends(k.c, fmt.Sprint("/c/text", i), prose(size, 1), 0.1, 0.6)
			k.sends(k.c, fmt.Sprint("/c/noise", i), inproc.Content(size, 1), 1, 1)
		}
		k.sends(k.c, "/plain", prose(1<<20, 1), 1, 1)
		more := prose(100_000, 2)
		_, err := k.c.Append(t.Context(), "/c/text4", bytes.NewReader(more), client.UploadOptions{})
		must(t, err)
		k.files["/c/text4"] = append(k.files["/c/text4"], more...)
		k.readAll(k.c)

		policy, err := k.c.Policy(t.Context(), "/c")
		if must(t, err); policy.SavedByCompression < 700_000 || policy.SavedByDedup != 0 {
			t.Errorf("%+v", policy)
		}

		// Two replicas of every chunk go bad.
		must(t, admin.New(k.c).Locate(t.Context(), "/c", admin.Current, func(chunk admin.Chunk) error {
			for _, replica := range chunk.Replicas {
				if replica.Node != "dn3" && chunk.Size > dfs.BlockSize {
					inproc.Flip(t, replica.File, replica.Offset+100)
				}
			}
			return nil
		}))
		k.readAll(k.c)
	})
}

// Small files are sent before the NameNode is asked, and must follow a policy all the same.
func TestSmallFilesFollowAChangeOfPolicy(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		k := runWithPolicy(t, 3, map[string]string{client.SettingCompression: "off"})
		for round, setting := range []string{"off", "zstd", "off"} {
			k.set("/c", client.PolicyChange{Set: map[string]string{client.SettingCompression: setting}})
			for i := range 30 {
				path := fmt.Sprintf("/c/%d-%d", round, i)
				k.files[path] = prose(4000, uint64(i))
				_, err := k.c.Upload(t.Context(), path, bytes.NewReader(k.files[path]), client.UploadOptions{})
				must(t, err)
				policy, err := k.c.Policy(t.Context(), path)
				if must(t, err); (policy.SavedByCompression > 0) != (setting == "zstd") {
					t.Fatalf("%s: compression %s saves %d", path, setting, policy.SavedByCompression)
				}
			}
		}
		k.readAll(k.c)
	})
}

func TestDedup(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		k := runWithPolicy(t, 3, deduplicating)
		data := inproc.Content(4<<20, 1)
		k.sends(k.c, "/c/first", data, 1, 1)
		k.sends(k.c, "/c/again", data, 0, 0)
		k.sends(k.c, "/c/edited", slices.Concat(data[:1<<20], []byte("new"), data[1<<20:]), 0.001, 0.2)
		k.sends(k.c, "/c/zeros", make([]byte, 4<<20), 0.01, 0.07)
		k.sends(k.c, "/c/small", data[:100], 1, 1)
		k.sends(k.c, "/c/small again", data[:100], 0, 0)

		must(t, k.c.MkdirAll(t.Context(), "/c/own"))
		k.set("/c/own", client.PolicyChange{Set: deduplicating})
		k.sends(k.c, "/c/own/f", data, 1, 1)
		k.sends(k.c, "/outside", data, 1, 1)

		other := inproc.Content(1<<20, 2)
		k.store(k.c, "/c/temporary", other)
		must(t, k.c.Rename(t.Context(), "/c/temporary", "/c/renamed"))
		delete(k.files, "/c/temporary")
		virtual.Eventually(t, "a renamed file is found", func() bool {
			defer func() { must(t, k.c.Remove(t.Context(), "/c/copy")); delete(k.files, "/c/copy") }()
			return k.store(k.c, "/c/copy", other) == 0
		})
		must(t, k.c.Rename(t.Context(), "/c/renamed", "/moved out"))
		k.sends(k.c, "/c/copy", other, 1, 1)
		k.readAll(k.c)
	})
}

func TestDedupTakesNoChecksumForIdentity(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		k := runWithPolicy(t, 3, deduplicating)
		one, other := sealed(1, 8000, 1), sealed(1, 8000, 2)
		if dfs.ChecksumOf(one) != dfs.ChecksumOf(other) {
			t.Fatal("the checksums differ")
		}
		k.sends(k.c, "/c/one", one, 1, 1)
		k.sends(k.c, "/c/other", other, 1, 1)
		k.readAll(k.c)
	})
}

func TestDedupTellsAKeyOnlyWhatItMayRead(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		k := runWithPolicy(t, 3, deduplicating)
		must(t, k.c.MkdirAll(t.Context(), "/c/mine"))
		secret := inproc.Content(1<<20, 1)
		k.store(k.c, "/c/secret", secret)
		narrow := inproc.ClientWith(t, k.Cluster, inproc.NewKey(t, k.c, "narrow", "write:/c/mine"))
		k.sends(narrow, "/c/mine/guess", secret, 1, 1)
		reader := inproc.ClientWith(t, k.Cluster, inproc.NewKey(t, k.c, "backup", "read:/c", "add:/c"))
		k.sends(reader, "/c/backup", secret, 0, 0)
		policy, err := narrow.Policy(t.Context(), "/c/mine")
		if must(t, err); !policy.NoMatches {
			t.Error("the key is not told that it gets no matches")
		}
	})
}

// Files are made of a few pieces, so that they share chunks, also with themselves.
func TestSharedChunksSurviveAnyOrderOfDeletion(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		seed := rand.Uint64()
		t.Log("seed", seed)
		random, k := rand.New(rand.NewPCG(seed, 0)), runWithPolicy(t, 3, reducing)
		pieces := [][]byte{prose(400_000, 1), inproc.Content(300_000, 2), make([]byte, 600_000), prose(900, 3)}
		content := func() (data []byte) {
			for range 1 + random.IntN(3) {
				data = append(data, pieces[random.IntN(len(pieces))]...)
			}
			return data
		}
		for step := range 40 {
			path := fmt.Sprint("/c/", random.IntN(6))
			old, exists := k.files[path]
			switch choice := random.IntN(6); {
			case step == 20:
				must(t, k.Stop("nn1"))
				must(t, k.StartNameNode(t.Context(), "nn1"))
				must(t, k.WaitReady(t.Context()))
			case !exists || choice < 2:
				k.store(k.c, path, content())
			case choice == 2:
				more := content()
				_, err := k.c.Append(t.Context(), path, bytes.NewReader(more), client.UploadOptions{})
				must(t, err)
				k.files[path] = slices.Concat(old, more)
			case choice == 3:
				k.files[path] = old[:1+random.IntN(len(old))]
				must(t, k.c.Truncate(t.Context(), path, int64(len(k.files[path]))))
			case choice == 4:
				if _, err := k.c.Upload(t.Context(), "/c/failed", io.MultiReader(bytes.NewReader(old), iotest.ErrReader(io.ErrClosedPipe)), client.UploadOptions{ChunkSize: 256 << 10}); err == nil {
					t.Fatal("an upload whose source fails has succeeded")
				}
			default:
				must(t, k.c.Remove(t.Context(), path))
				delete(k.files, path)
			}
			if step%5 == 4 {
				k.readAll(k.c)
			}
		}
		if report, err := admin.New(k.c).Fsck(t.Context()); err != nil || report.Miscounted != 0 {
			t.Fatalf("%+v, %v", report, err)
		}
		for _, path := range slices.Sorted(maps.Keys(k.files)) {
			k.readAll(k.c)
			must(t, k.c.Remove(t.Context(), path))
			delete(k.files, path)
		}
		virtual.Eventually(t, "all space is free", func() bool {
			nodes, err := admin.New(k.c).Nodes(t.Context())
			return err == nil && !slices.ContainsFunc(nodes, func(n admin.Node) bool { return n.Chunks > 0 })
		})
	})
}

func TestReducedFilesAreCoded(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		k := runCoded(t, 3, "2+1")
		k.set("/c", client.PolicyChange{Set: reducing})
		data := prose(12<<20, 1)
		_, err := k.c.Upload(t.Context(), "/c/first", bytes.NewReader(data), client.UploadOptions{ChunkSize: 2 << 20})
		must(t, err)
		k.files["/c/first"] = data
		if policy := k.settled(); policy.Coded == 0 || policy.Stored > int64(len(data))*3/4 {
			t.Fatalf("%+v", policy)
		}
		result, err := k.c.Upload(t.Context(), "/c/again", bytes.NewReader(data), client.UploadOptions{ChunkSize: 2 << 20})
		if must(t, err); result.Sent != 0 {
			t.Errorf("%d bytes of a coded file were sent again", result.Sent)
		}
		must(t, k.Stop("dn2"))
		k.readAll(k.c)
		must(t, k.StartDataNode(t.Context(), "dn2"))
	})
}
