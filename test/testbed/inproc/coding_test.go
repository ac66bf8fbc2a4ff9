package inproc_test

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// Chunks of these sizes have files of their own, which tests count and damage.
const (
	codedChunk = chunkstore.PackLimit + dfs.BlockSize
	codedFile  = chunkstore.PackLimit + 1000
)

// coded is a cluster whose directory /c has a storage policy.
type coded struct {
	*inproc.Cluster
	t     *testing.T
	c     *client.Client
	files map[string][]byte
}

func runWithPolicy(t *testing.T, dataNodes int, settings map[string]string) *coded {
	k := &coded{t: t, files: make(map[string][]byte)}
	k.Cluster, k.c = inproc.Run(t, 1, dataNodes, inproc.OnNameNodes(func(config *namenode.Config) { config.Set(clusterconfig.ReclaimGrace, "1s") }))
	must(t, k.c.MkdirAll(t.Context(), "/c"))
	k.set("/c", client.PolicyChange{Set: settings})
	return k
}

func runCoded(t *testing.T, dataNodes int, redundancy string) *coded {
	return runWithPolicy(t, dataNodes, map[string]string{client.SettingRedundancy: redundancy, client.SettingEncodeAfter: "0s"})
}

func (k *coded) set(dir string, change client.PolicyChange) client.Policy {
	k.t.Helper()
	policy, err := k.c.SetPolicy(k.t.Context(), dir, change)
	must(k.t, err)
	return policy
}

func (k *coded) put(path string, size int) {
	k.t.Helper()
	data := inproc.Content(size, uint64(len(k.files)+size))
	_, err := k.c.Upload(k.t.Context(), path, bytes.NewReader(data), client.UploadOptions{Size: int64(size), ChunkSize: codedChunk, Overwrite: true})
	must(k.t, err)
	k.files[path] = data
}

// settled waits until nothing is being converted.
func (k *coded) settled() (policy client.Policy) {
	k.t.Helper()
	virtual.Eventually(k.t, "all is converted", func() bool {
		time.Sleep(100 * time.Millisecond)
		var err error
		policy, err = k.c.Policy(k.t.Context(), "/c")
		return err == nil && !policy.Has(client.PolicyConverting) && !policy.Has(client.PolicyBlocked)
	})
	return policy
}

func (k *coded) waitMargin(want int) {
	k.t.Helper()
	waitFsck(k.t, k.c, fmt.Sprint("the margin is ", want), func(r admin.Report) bool {
		return r.Margin != nil && *r.Margin == want && r.Miscounted == 0
	})
}

// readAll reads each file whole, and a range that begins and ends within blocks.
func (k *coded) readAll(c *client.Client) {
	k.t.Helper()
	for path, data := range k.files {
		inproc.Expect(k.t, c, path, data)
		file, err := c.Open(k.t.Context(), path)
		must(k.t, err)
		got := make([]byte, len(data)/2)
		if _, err := file.ReadAt(got, int64(len(data)/3)); err != nil && err != io.EOF || !bytes.Equal(got, data[len(data)/3:][:len(got)]) {
			k.t.Fatalf("a range of %s comes back different, %v", path, err)
		}
		must(k.t, file.Close())
	}
}

// chunkFiles returns those of a DataNode, or of all with "*", and their size.
func (k *coded) chunkFiles(id dfs.NodeID) (paths []string, bytes int64) {
	paths, _ = filepath.Glob(filepath.Join(k.DataDir(id), "chunks", "*", "*")) // the pattern is good
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil {
			bytes += info.Size()
		}
	}
	return paths, bytes
}

func TestCodedFilesSurviveTwoOfSix(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		k := runCoded(t, 6, "4+2")
		k.put("/c/large", 16*codedChunk+codedFile)
		for i := range 3 {
			k.put(fmt.Sprint("/c/f", i), codedFile+1+i)
		}
		policy := k.settled()
		if _, onDisk := k.chunkFiles("*"); policy.Coded != policy.Bytes || policy.InUse != "4+2" || float64(onDisk) > 1.05*1.5*float64(policy.Bytes) {
			t.Fatalf("%d bytes are on disks: %+v", onDisk, policy)
		}

		// What dfs admin upgrade-check asks.
		for _, test := range []struct {
			stopping, down []string
			safe           bool
		}{
			{[]string{"dn1", "dn2"}, nil, true},
			{[]string{"dn1"}, []string{"dn2"}, true},
			{[]string{"dn1", "dn2", "dn3"}, nil, false},
			{[]string{"dn1"}, []string{"dn2", "dn3"}, false},
		} {
			if lost, err := admin.New(k.c).UnreadableWithout(t.Context(), test.stopping, test.down); err != nil || (lost == 0) != test.safe {
				t.Errorf("%+v: %d chunks would be unreadable, %v", test, lost, err)
			}
		}

		// Readers with a key get other people's shards only as the bytes that they have asked for.
		reader := inproc.ClientWith(t, k.Cluster, inproc.NewKey(t, k.c, "reader", "read:/c"))
		must(t, k.Stop("dn1"))
		must(t, k.Stop("dn2"))
		k.readAll(reader) // before the leader has noticed
		k.waitMargin(0)
		k.readAll(reader)
		if err := admin.New(k.c).Forget(t.Context(), "dn1", nil); err != nil {
			t.Fatalf("a DataNode without which all can be read is not forgotten: %v", err)
		}

		must(t, k.StartDataNode(t.Context(), "dn2"))
		must(t, k.StartDataNode(t.Context(), "dn7"))
		k.waitMargin(2)
		k.settled()
		must(t, k.Stop("dn3"))
		must(t, k.Stop("dn4"))
		k.readAll(reader)
	})
}

func TestCodedFilesChangeAndGiveSpaceBack(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		k, ctx := runCoded(t, 3, "2+1"), t.Context()
		k.put("/c/a", 4*codedChunk)
		k.put("/c/b", codedFile)
		k.put("/c/c", codedFile+1)
		k.settled()

		more := inproc.Content(2*codedChunk, 9)
		must(t, k.c.TakeSnapshot(ctx, "/c", "s"))
		must(t, k.c.Copy(ctx, "/c/b", "/c/copy", client.Placing{}))
		k.files["/c/copy"] = k.files["/c/b"]
		_, err := k.c.Append(ctx, "/c/a", bytes.NewReader(more), client.UploadOptions{Size: int64(len(more))})
		must(t, err)
		k.files["/c/.snapshot/s/a"], k.files["/c/a"] = k.files["/c/a"], slices.Concat(k.files["/c/a"], more)
		k.files["/c/.snapshot/s/b"] = k.files["/c/b"]
		k.put("/c/b", 2*codedChunk)
		if policy := k.settled(); policy.Coded != policy.Bytes {
			t.Fatalf("%+v", policy)
		}

		// Damage to any shard, data or parity, is found by a scrub and rebuilt in place.
		damaged, _ := k.chunkFiles("dn1")
		for _, path := range damaged {
			inproc.Flip(t, path, 70_000)
		}
		k.readAll(k.c)
		_, err = admin.New(k.c).ScrubPath(ctx, "/")
		must(t, err)
		virtual.Eventually(t, "the damaged shards are rebuilt", func() bool {
			held, _ := k.chunkFiles("dn1")
			return quarantined(t, k.DataDir("dn1")) == len(damaged) && len(held) == len(damaged)
		})
		k.settled()
		must(t, k.Stop("dn2"))
		k.readAll(k.c)
		must(t, k.StartDataNode(ctx, "dn2"))

		must(t, k.c.DeleteSnapshot(ctx, "/c", "s"))
		for _, path := range []string{"/c/a", "/c/b", "/c/copy"} {
			must(t, k.c.Delete(ctx, path, client.DeleteOptions{Permanent: true}))
		}
		virtual.Eventually(t, "only two replicas of the last file are left", func() bool {
			paths, _ := k.chunkFiles("*")
			return len(paths) == 2
		})
		inproc.Expect(t, k.c, "/c/c", k.files["/c/c"])
	})
}

func TestPolicies(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		k, ctx := runCoded(t, 3, "4+2"), t.Context()
		redundancy := func(value string, weaker bool) client.PolicyChange {
			return client.PolicyChange{Set: map[string]string{client.SettingRedundancy: value}, AllowWeaker: weaker}
		}
		wantReplication := func(want map[string]int) {
			t.Helper()
			for path, replication := range want {
				if entry, err := k.c.Stat(ctx, path); err != nil || entry.Replication != replication {
					t.Fatalf("%s has replication %d, want %d; %v", path, entry.Replication, replication, err)
				}
			}
		}
		k.put("/c/old", 10)
		k.put("/c/own/f", 10)
		k.put("/c/own-not/f", 10)
		if policy := k.set("/c/own", redundancy("3", false)); policy.InUse != "3" ||
			fmt.Sprint(policy.Settings) != "[{redundancy 3 /c/own false} {encode-after 0s /c false} {compression off  true} {dedup off  true}]" {
			t.Errorf("%+v", policy)
		}
		reader := inproc.ClientWith(t, k.Cluster, inproc.NewKey(t, k.c, "reader", "read:/c/own", "add:/c"))
		for _, rejection := range []struct {
			by          *client.Client
			path, words string
			change      client.PolicyChange
			code        dfs.Code
		}{
			{k.c, "/c", "--allow-weaker", redundancy("2+1", false), dfs.Conflict},
			{k.c, "/c", "3 are in service", redundancy("4+3", false), dfs.Invalid},
			{k.c, "/c", "not a redundancy", redundancy("4+4", false), dfs.Invalid},
			{k.c, "/c", "no setting", client.PolicyChange{Set: map[string]string{"colour": "red"}}, dfs.Invalid},
			{k.c, "/c/old", "not a directory", redundancy("3", false), dfs.NotDirectory},
			{k.c, "/missing", "", redundancy("3", false), dfs.NotFound},
			{reader, "/c/own", "", redundancy("1", true), dfs.Forbidden},
		} {
			if _, err := rejection.by.SetPolicy(ctx, rejection.path, rejection.change); dfs.CodeOf(err) != rejection.code || !strings.Contains(err.Error(), rejection.words) {
				t.Errorf("%s %v: %v", rejection.path, rejection.change, err)
			}
		}
		if _, err := reader.Policy(ctx, "/"); err == nil {
			t.Error("a key learns the size of what it may not read")
		}

		k.set("/c", redundancy("2+1", true))
		k.put("/c/small", 10)
		k.put("/c/new/large", codedChunk)
		wantReplication(map[string]int{"/c/old": 2, "/c/own/f": 3, "/c/own-not/f": 2, "/c/small": 2, "/c/new/large": 2})
		k.set("/c/own", client.PolicyChange{Inherit: true})
		wantReplication(map[string]int{"/c/own/f": 3})
		if policy := k.set("/c", client.PolicyChange{Inherit: true}); !policy.Settings[0].Default {
			t.Errorf("%+v", policy)
		}
		wantReplication(map[string]int{"/c/old": 3, "/c/new/large": 3})
	})
}
