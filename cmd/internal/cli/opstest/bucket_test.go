package opstest_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli"
	"github.com/dfs-go/dfs-go/gateway/s3"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/namenode/backup"
	"github.com/dfs-go/dfs-go/namenode/backup/bucket"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// One cluster keeps its backups in another, through that one's S3 gateway.
func TestBackupsInABucket(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		safe := gateways.New(t, inproc.Config{})
		gateway := safe.Gateway()
		protocol, err := s3.New(gateway, s3.Config{})
		if err != nil {
			t.Fatal(err)
		}
		ctx, key := port.Context(t), safe.Key("keeper", "write:/")
		inproc.Put(t, safe.Operator, "/s3/safe/dfs/not-ours", []byte("stays"))
		t.Setenv("AWS_ENDPOINT_URL", safe.Serve(gateway, "s3", protocol))
		t.Setenv("AWS_REGION", "us-east-1")
		t.Setenv("AWS_ACCESS_KEY_ID", "keeper")
		t.Setenv("AWS_SECRET_ACCESS_KEY", key)
		shelf, err := bucket.Open(ctx, "s3://safe/dfs/")
		if err != nil {
			t.Fatal(err)
		}
		testShelf(t, shelf)
		if _, _, err := bucket.Find(ctx, "s3://safe/dfs"); dfs.CodeOf(err) != dfs.NotFound {
			t.Errorf("before the first backup: %v", err)
		}

		cluster, c := inproc.Run(t, 1, 2, inproc.OnNameNodes(func(n *namenode.Config) {
			n.BackupDir, n.BackupShelf = "s3://safe/dfs", shelf
			n.Set(clusterconfig.BackupInterval, "1s")
			n.Set(clusterconfig.BackupKeep, "2")
		}))
		inproc.Put(t, c, "/f", inproc.Content(100, 1))
		seen, changes := make(map[string]bool), 0
		virtual.Eventually(t, "the oldest backups are removed", func() bool {
			changes++
			inproc.Put(t, c, fmt.Sprint("/change", changes), nil)
			names, err := shelf.List(ctx, "dfs-")
			for _, name := range names {
				seen[name] = true
			}
			return err == nil && len(seen) > 4 && len(names) == 2
		})
		servers, err := admin.New(c).Servers(ctx)
		if err != nil {
			t.Fatal(err)
		}
		metrics, err := admin.New(c).MetricsOf(ctx, servers[0])
		if err != nil {
			t.Fatal(err)
		}
		says(t, string(metrics), `(?m)^dfs_namenode_\w*backup\w*_seconds`)
		inproc.Expect(t, safe.Operator, "/s3/safe/dfs/not-ours", []byte("stays"))

		if err := cluster.Stop("nn1"); err != nil {
			t.Fatal(err)
		}
		dirs := t.TempDir()
		restore := func(url string) (int, string) {
			var out bytes.Buffer
			return cli.Main(ctx, []string{"namenode", "restore", "-id", "nn1", "-meta-dir", filepath.Join(dirs, "nn1"), url}, nil, &out, &out), out.String()
		}
		for url, want := range map[string]string{
			"s3://safe/dfs/dfs-none.dfsbackup": "there is no s3://", "s3://nowhere/dfs": "NoSuchBucket", "s3://keeper:" + key + "@safe/dfs": "a bucket is written", "gs://safe": "a bucket is written",
		} {
			if code, out := restore(url); code == 0 || !strings.Contains(out, want) || strings.Contains(out, key) {
				t.Errorf("exit %d, %s; want %q", code, out, want)
			}
		}
		if code, out := restore("s3://safe/dfs"); code != 0 || !strings.Contains(out, "Reading s3://safe/dfs/dfs-") {
			t.Fatalf("exit %d, %s", code, out)
		}
		cluster.MoveMetaDirs(dirs)
		if err := errors.Join(cluster.StartNameNode(ctx, "nn1"), cluster.WaitReady(ctx)); err != nil {
			t.Fatal(err)
		}
		inproc.Expect(t, c, "/f", inproc.Content(100, 1))

		t.Setenv("AWS_SECRET_ACCESS_KEY", key+"x")
		if _, _, err := bucket.Find(ctx, "s3://safe/dfs"); client.CodeOf(err) != client.ErrUnavailable || !errors.Is(err, backup.ErrUnreachable) || strings.Contains(err.Error(), key) {
			t.Errorf("with a wrong key: %v", err)
		}
	})
}

func TestBackupsInADirectory(t *testing.T) { testShelf(t, backup.Directory(t.TempDir())) }

// testShelf: what is put is read back, also in several parts, and nothing stays of what fails.
func testShelf(t *testing.T, shelf backup.Shelf) {
	data, wrong := inproc.Content(9<<20, 1), errors.New("wrong")
	write := func(w io.Writer) error { _, err := w.Write(data); return err }
	err := shelf.Put(t.Context(), "test-good", write, func(r io.Reader) error {
		if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, data) {
			return errors.Join(wrong, err)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	data = data[:100]
	if err := shelf.Put(t.Context(), "test-damaged", write, func(io.Reader) error { return wrong }); !errors.Is(err, wrong) {
		t.Errorf("one that is found damaged: %v", err)
	}
	for _, name := range []string{"test-good", "test-unread"} {
		if err := shelf.Put(t.Context(), name, write, func(io.Reader) error { return backup.ErrUnreachable }); !errors.Is(err, backup.ErrUnreachable) {
			t.Errorf("%s, when it cannot be read back: %v", name, err)
		}
	}
	if err := shelf.Put(t.Context(), "test-cut", func(w io.Writer) error { return errors.Join(write(w), wrong) }, nil); err == nil {
		t.Error("one that is cut off is kept")
	}
	if names, err := shelf.List(t.Context(), "test-"); err != nil || !slices.Equal(names, []string{"test-good"}) {
		t.Errorf("%q, %v", names, err)
	}
}
