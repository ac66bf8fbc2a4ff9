package inproc_test

import (
	"bytes"
	"io"
	"path/filepath"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/namenode/renewal"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func withRedundancy(value string) client.PolicyChange {
	return client.PolicyChange{Set: map[string]string{client.SettingRedundancy: value}}
}

func TestAnOpenFileThatIsMovedGetsItsPolicy(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		k, ctx := runCoded(t, 3, "3"), t.Context()
		must(t, k.c.MkdirAll(ctx, "/scratch"))
		k.set("/scratch", withRedundancy("1"))
		inproc.Put(t, k.c, "/scratch/f", []byte("first"))
		open := editShared(t, k.c, "/scratch/f")
		entry, err := k.c.Stat(ctx, "/scratch/f")
		must(t, err)
		_, err = k.c.Upload(ctx, "/scratch/own", bytes.NewReader([]byte("x")), client.UploadOptions{Size: 1, Replication: new(2)})
		must(t, err)
		must(t, k.c.Rename(ctx, "/scratch/f", "/c/f"), k.c.Rename(ctx, "/scratch/own", "/c/own"))

		policy := k.settled()
		if policy.Margin == nil || *policy.Margin != 1 || len(policy.Waiting) != 1 || policy.Waiting[0].Cause != "own_replication" {
			t.Errorf("the report does not tell of the file with two replicas: %+v", policy)
		}
		must(t, k.c.Rename(ctx, "/c/f", "/scratch/f"))
		if holders := holds(t, k.c, "/scratch/f"); len(holders) != 3 {
			t.Errorf("the file is on %v", holders)
		}
		_, err = open.WriteAt([]byte(" second"), entry.Size)
		must(t, err, open.Merge(client.Attributes{}))
		inproc.Expect(t, k.c, "/scratch/f", []byte("first second"))
	})
}

func TestCompactionCompressesAndSparesAFollowersBackup(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		cluster, c := inproc.Run(t, 3, 3, inproc.OnNameNodes(func(config *namenode.Config) {
			config.CompactIdle = time.Second
			config.Set(clusterconfig.ReclaimGrace, "1s")
		}))
		ctx, text := t.Context(), prose(20*10_000, 1)
		_, err := c.SetPolicy(ctx, "/", client.PolicyChange{Set: map[string]string{client.SettingCompression: "zstd"}})
		must(t, err)
		var backup string
		for i := range 20 {
			if i == 10 { // too few chunks for compaction so far
				backup, _ = takeBackup(t, c, followerURL(t, cluster, c))
			}
			_, err := c.Append(ctx, "/log", bytes.NewReader(text[i*10_000:][:10_000]), client.UploadOptions{})
			must(t, err)
		}
		_, err = admin.New(c).Status(ctx) // the leader asks its followers
		must(t, err)
		virtual.Eventually(t, "the log is compacted", func() bool {
			entry, err := c.Stat(ctx, "/log")
			return err == nil && entry.Chunks < 10
		})
		inproc.Expect(t, c, "/log", text)
		if policy, err := c.Policy(ctx, "/log"); err != nil || policy.Bytes > int64(len(text))/2 {
			t.Errorf("%d bytes take %d: %v", len(text), policy.Bytes, err)
		}

		// Garbage goes in order, so the replaced chunks have had their turn when that of a later file is gone.
		inproc.Put(t, c, "/later", inproc.Content(200_000, 1))
		later, err := c.Layout(ctx, "/later")
		must(t, err, c.Remove(ctx, "/later"))
		virtual.Eventually(t, "garbage is collected", func() bool {
			left, _ := filepath.Glob(filepath.Join(cluster.DataDir("dn*"), "chunks", "*", later.Chunks[0].ID+"*")) // the pattern is good
			return len(left) == 0
		})
		stopNameNodes(t, cluster)
		restoreFrom(t, cluster, backup)
		must(t, cluster.WaitReady(ctx))
		restored, err := c.Stat(ctx, "/log") // the follower may have been an append behind
		must(t, err)
		inproc.Expect(t, c, "/log", text[:max(10_000, restored.Size)])
	})
}

func restoreFrom(t *testing.T, cluster *inproc.Cluster, backup string) {
	t.Helper()
	cluster.MoveMetaDirs(filepath.Join(cluster.MetaDir("nn1"), "..", "restored"))
	_, err := renewal.Restore(port.Context(t), renewal.RestoreConfig{ID: "nn1", MetaDir: cluster.MetaDir("nn1"), File: backup})
	must(t, err, cluster.StartNameNode(t.Context(), "nn1"))
}

func TestARestoreAdoptsNewerParity(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		k := runCoded(t, 4, "3")
		k.put("/c/f", 8*codedChunk)
		backup, _ := takeBackup(t, k.c, "")
		k.set("/c", withRedundancy("2+2"))
		k.settled()
		var victim dfs.NodeID
		for id := range holds(t, k.c, "/c/f") {
			victim = max(victim, id)
		}
		must(t, k.Stop("nn1"), k.Stop(victim))
		restoreFrom(t, k.Cluster, backup)
		virtual.Eventually(t, "the file can be read without "+string(victim), func() bool {
			file, err := k.c.Open(t.Context(), "/c/f")
			if err != nil {
				return false
			}
			defer file.Close()
			_, err = io.Copy(io.Discard, file)
			return err == nil
		})
		k.readAll(k.c)
	})
}
