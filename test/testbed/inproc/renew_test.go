package inproc_test

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/backup"
	"github.com/dfs-go/dfs-go/namenode/renewal"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

var nameNodeIDs = []dfs.NodeID{"nn1", "nn2", "nn3"}

// takeBackup writes the backup of the NameNode at a base URL, "" for the leader,
// to a file.
func takeBackup(t *testing.T, c *client.Client, from string) (file string, header backup.Header) {
	t.Helper()
	f, err := os.Create(filepath.Join(t.TempDir(), "x.dfsbackup"))
	if err != nil {
		t.Fatal(err)
	}
	err = admin.New(c).Backup(t.Context(), from, func(r io.Reader) (err error) {
		header, err = backup.Verify(io.TeeReader(r, f))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	return f.Name(), header
}

func followersOf(leader dfs.NodeID) []dfs.NodeID {
	return slices.DeleteFunc(slices.Clone(nameNodeIDs), func(id dfs.NodeID) bool { return id == leader })
}

// followerURL returns that of the first follower.
func followerURL(t *testing.T, cluster *inproc.Cluster, c *client.Client) string {
	t.Helper()
	return cluster.NameNode(followersOf(inproc.LeaderID(t, c))[0]).URL()
}

func stopNameNodes(t *testing.T, cluster *inproc.Cluster) {
	t.Helper()
	for _, id := range nameNodeIDs {
		if err := cluster.Stop(id); err != nil {
			t.Fatalf("stop %s: %v", id, err)
		}
	}
}

// beginAlone starts nn1 with its usual peers and waits until it leads, and the
// DataNodes are back.
func beginAlone(t *testing.T, cluster *inproc.Cluster, c *client.Client, renewed renewal.Renewed) {
	t.Helper()
	if err := cluster.StartNameNode(t.Context(), "nn1"); err != nil {
		t.Fatal(err)
	}
	if err := cluster.WaitReady(t.Context()); err != nil {
		t.Fatal(err)
	}
	group, err := admin.New(c).Leader(t.Context())
	if err != nil || group.Generation != renewed.Generation || len(group.Members) != 1 || group.Leader == nil || group.Leader.ID != "nn1" {
		t.Fatalf("%+v, %v", group, err)
	}
}

// TestRestoreOfACluster loses all NameNodes of a cluster that was in use, and
// brings it back from a backup of a follower. What it knew can be read; what came
// later is kept; others join as new.
func TestRestoreOfACluster(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		cluster, c := inproc.Run(t, 3, 3)
		dir := t.TempDir()
		data := inproc.Content(300<<10, 9)
		inproc.Put(t, c, "/before", data)
		small := inproc.Content(1000, 10)
		inproc.Put(t, c, "/small", small)
		var load sync.WaitGroup
		stop, begun := make(chan struct{}), make(chan struct{})
		load.Go(func() {
			for i := 0; ; i++ {
				select {
				case <-stop:
					return
				default:
					inproc.Put(t, c, fmt.Sprintf("/load/%d", i), inproc.Content(2000, uint64(i)))
					if i == 2 {
						close(begun)
					}
				}
			}
		})
		<-begun
		_, newest := takeBackup(t, c, "")
		file, header := takeBackup(t, c, followerURL(t, cluster, c))
		close(stop)
		load.Wait()
		for header.Index < newest.Index { // the follower was behind
			file, header = takeBackup(t, c, followerURL(t, cluster, c))
		}
		inproc.Put(t, c, "/after", data)
		inproc.Put(t, c, "/after-small", small)
		stopNameNodes(t, cluster)

		renewed, err := renewal.Restore(port.Context(t), renewal.RestoreConfig{ID: "nn1", MetaDir: filepath.Join(dir, "nn1"), File: file})
		if err != nil {
			t.Fatal(err)
		}
		if renewed.ClusterID != header.ClusterID || renewed.Index != header.Index || len(renewed.Removed) != 2 || renewed.Created.IsZero() {
			t.Fatalf("%+v of %+v", renewed, header)
		}
		cluster.MoveMetaDirs(dir)
		beginAlone(t, cluster, c, renewed)
		inproc.Expect(t, c, "/before", data)
		inproc.Expect(t, c, "/small", small)
		for _, lost := range []string{"/after", "/after-small"} {
			if _, err := c.Stat(t.Context(), lost); dfs.CodeOf(err) != dfs.NotFound {
				t.Fatalf("%s: %v", lost, err)
			}
		}
		inproc.Put(t, c, "/new", data)
		waitFsck(t, c, "what came later is kept", func(report admin.Report) bool { return report.KeptAside >= 6 }) // 5 chunks and 1
		page, err := admin.New(c).Kept(t.Context(), "")
		if err != nil || len(page.Chunks) < 6 || len(page.Chunks[0].Nodes) == 0 {
			t.Fatalf("%+v, %v", page, err)
		}

		joiner := letIn(t, cluster, c, "nn2")
		if _, after := takeBackup(t, c, joiner.URL()); after.Generation != renewed.Generation {
			t.Fatalf("the one that joined is of generation %d", after.Generation)
		}
	})
}

// TestRecoveryOfOneOfThree loses two of three NameNodes. The third goes on alone
// with everything that was acknowledged.
func TestRecoveryOfOneOfThree(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		cluster, c := inproc.Run(t, 3, 3)
		data := inproc.Content(100<<10, 11)
		inproc.Put(t, c, "/before", data)
		index := uint64(0)
		for _, id := range nameNodeIDs {
			i, err := admin.New(c).Snapshot(t.Context(), cluster.URLs()[id[2]-'1'], index) // nobody is behind
			if err != nil {
				t.Fatal(err)
			}
			index = max(index, i)
		}
		stopNameNodes(t, cluster)
		dir := cluster.MetaDir("nn1")
		others := []string{cluster.MetaDir("nn2"), cluster.MetaDir("nn3")}
		renewed, err := renewal.Recover(port.Context(t), renewal.RecoverConfig{ID: "nn1", MetaDir: dir, Others: others})
		if dfs.CodeOf(err) == dfs.Conflict { // another one has the entry with which the last leader began
			renewed, err = renewal.Recover(port.Context(t), renewal.RecoverConfig{ID: "nn1", MetaDir: dir})
		}
		if err != nil {
			t.Fatal(err)
		}
		if renewed.Index < index || len(renewed.Removed) != 2 || renewed.Files != 1 {
			t.Fatalf("%+v", renewed)
		}
		beginAlone(t, cluster, c, renewed)
		inproc.Expect(t, c, "/before", data)
		inproc.Put(t, c, "/new", data)
	})
}
