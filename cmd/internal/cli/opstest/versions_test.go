package opstest_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestVersions(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		cluster, c := inproc.Run(t, 1, 2, inproc.OnNameNodes(func(n *namenode.Config) { n.Set(clusterconfig.MaxRetention, "48h") }))
		run := func(want int, args ...string) string { t.Helper(); return operator(t, cluster, want, args...) }
		bucket := c.Bucket("/b")
		put := func(key, content string, lock client.ObjectLock) error {
			_, err := bucket.Put(t.Context(), key, strings.NewReader(content), client.PutObjectOptions{Overwrite: true, Lock: lock})
			return err
		}
		inproc.Put(t, c, "/b/d/f", []byte("first"))
		says(t, run(1, "versions", "ls", "/b"), "not in a versioned bucket")
		run(0, "versions", "enable", "/b")
		if err := put("d/f", "second", client.ObjectLock{}); err != nil {
			t.Fatal(err)
		}
		run(0, "rm", "-r", "/b/d")
		says(t, run(0, "versions", "ls", "/b/d"), `(?s)deleted .*noncurrent +6 .*null +noncurrent +5 .*/b/d/f`)
		run(0, "versions", "restore", "/b/d/f")
		inproc.Expect(t, c, "/b/d/f", []byte("second"))
		run(0, "versions", "restore", "/b/d/f", "null")
		inproc.Expect(t, c, "/b/d/f", []byte("first"))
		says(t, run(1, "versions", "rm", "/b/d/f", "00000000ffffffff"), "no version")
		run(2, "versions", "rm", "/b/d/f")
		run(0, "versions", "rm", "--noncurrent", "/b")
		if only := decoded[client.Object](t, run(0, "versions", "ls", "--json", "/b/d/f")); !only.Latest || only.Size != 5 {
			t.Errorf("%+v", only)
		}
		says(t, run(0, "trash", "ls"), "/b/d/f")

		if err := bucket.SetObjectLock(t.Context(), client.DefaultRetention{Mode: client.Governance, Days: 3}); !errors.Is(err, client.ErrInvalid) {
			t.Errorf("a default retention above the bound: %v", err)
		}
		if err := errors.Join(bucket.SetObjectLock(t.Context(), client.DefaultRetention{Mode: client.Governance, Days: 2}), put("a//b", "locked", client.ObjectLock{})); err != nil {
			t.Fatal(err)
		}
		if err := put("long", "x", client.ObjectLock{Mode: client.Compliance, Until: time.Now().AddDate(0, 0, 3)}); !errors.Is(err, client.ErrInvalid) {
			t.Errorf("a retention above the bound: %v", err)
		}
		run(0, "rm", "-r", "/b/a")
		says(t, run(1, "versions", "rm", "--all", "/b"), "retained in governance mode")
		says(t, run(0, "versions", "ls", "/b/a//b"), `(?s)deleted .*governance until`)
		run(1, "rm", "-r", "--permanent", "/b")
		run(0, "versions", "rm", "--all", "--bypass-governance", "/b")
		run(0, "rm", "-r", "/b")
	})
}
