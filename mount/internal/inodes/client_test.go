//go:build linux

package inodes_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/mount/internal/inodes"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// TestSilentExclusiveSessionEndsOnlyOnDemand has a mount that is silent for twice its lease, while something happens.
func TestSilentExclusiveSessionEndsOnlyOnDemand(t *testing.T) {
	const ttl = 30 * time.Second
	mountAt := func(dir string) func(*testing.T, *client.Client, dfs.Ref) error {
		return func(t *testing.T, other *client.Client, _ dfs.Ref) error {
			_, err := inodes.NewClient(other).NewExclusiveSession(t.Context(), dir, ttl, "another mount")
			return err
		}
	}
	unlocked := client.Condition{Unlocked: true} // as WebDAV asks
	lock := func(path string, options client.LockOptions) func(*testing.T, *client.Client, dfs.Ref) error {
		return func(t *testing.T, other *client.Client, _ dfs.Ref) error {
			_, err := other.Lock(t.Context(), path, options)
			return err
		}
	}
	upload := func(path string, size int) func(*testing.T, *client.Client, dfs.Ref) error {
		return func(t *testing.T, other *client.Client, _ dfs.Ref) error {
			_, err := other.Upload(t.Context(), path, strings.NewReader(strings.Repeat("x", size)), client.UploadOptions{If: unlocked, Replication: new(1)})
			return err
		}
	}
	for name, test := range map[string]struct {
		do   func(t *testing.T, other *client.Client, locked dfs.Ref) error
		ends bool
	}{
		"a mount elsewhere":            {do: mountAt("/elsewhere")},
		"a mount of its root":          {mountAt("/db"), true},
		"a mount above":                {mountAt("/"), true},
		"a lock below":                 {lock("/db/job", client.LockOptions{}), true},
		"a deep lock above":            {lock("/", client.LockOptions{Deep: true}), true},
		"a lock above":                 {do: lock("/", client.LockOptions{})},
		"an upload that honours locks": {upload("/db/new", 1), true},
		"a large one":                  {upload("/db/new", 5<<20), true},
		"one elsewhere":                {do: upload("/elsewhere/new", 1)},
		"a mkdir that honours locks": {func(t *testing.T, other *client.Client, _ dfs.Ref) error {
			return other.MkdirWith(t.Context(), "/db/dir", client.MkdirOptions{If: unlocked})
		}, true},
		"a deletion that honours locks": {func(t *testing.T, other *client.Client, _ dfs.Ref) error {
			return other.Delete(t.Context(), "/db/table", client.DeleteOptions{If: unlocked})
		}, true},
		"a rename that honours locks": {func(t *testing.T, other *client.Client, _ dfs.Ref) error {
			return other.RenameWith(t.Context(), "/elsewhere", "/db/moved", client.Placing{If: unlocked})
		}, true},
		"a copy that honours locks": {func(t *testing.T, other *client.Client, _ dfs.Ref) error {
			return other.Copy(t.Context(), "/db/table", "/db/copy", client.Placing{If: unlocked})
		}, true},
		"a write": {do: func(t *testing.T, other *client.Client, _ dfs.Ref) error {
			return other.Mkdir(t.Context(), "/db/dir")
		}},
		"a lock of its file": {func(t *testing.T, other *client.Client, locked dfs.Ref) error {
			session, err := inodes.NewClient(other).NewSession(t.Context(), ttl, "another mount")
			if err == nil {
				_, err = inodes.NewClient(other).Lock(t.Context(), locked, wholeFile(session.Token), time.Second)
			}
			return err
		}, true},
		"the deletion of its root": {func(t *testing.T, other *client.Client, _ dfs.Ref) error {
			return other.Delete(t.Context(), "/db", client.DeleteOptions{Recursive: true})
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) {
				cluster, holder := inproc.Run(t, 1, 1)
				ctx, other := t.Context(), inproc.ClientWith(t, cluster, cluster.Credential())
				_, err := holder.Upload(ctx, "/db/table", strings.NewReader(""), client.UploadOptions{})
				root, missing := holder.Stat(ctx, "/db")
				session, refused := inodes.NewClient(holder).NewExclusiveSession(ctx, "/db", ttl, "a mount")
				locked := dfs.Ref{Dir: root.Inode, Name: "table"}
				_, denied := inodes.NewClient(holder).Lock(ctx, locked, wholeFile(session.Token), 0)
				if err := errors.Join(err, missing, refused, denied, holder.Mkdir(ctx, "/elsewhere")); err != nil {
					t.Fatal(err)
				}
				time.Sleep(ttl - time.Second)
				if err := mountAt("/db")(t, other, locked); !errors.Is(err, client.ErrLocked) {
					t.Fatalf("another mount within the lease: %v", err)
				}
				time.Sleep(ttl)
				if err := test.do(t, other, locked); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Second)
				if err := holder.Renew(ctx, session.Token); errors.Is(err, client.ErrFenced) != test.ends || err != nil && !test.ends {
					t.Errorf("its next renewal: %v", err)
				}
			})
		})
	}
}

func wholeFile(session uint64) dfs.FileLock {
	return dfs.FileLock{Session: session, Owner: 1, Kind: dfs.LockExclusive, End: dfs.MaxOffset}
}

func TestOpenToEdit(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		cluster, c := inproc.Run(t, 1, 1)
		for name, content := range map[string]string{"d/f": "content", "d/other": ""} {
			_, err := c.Upload(t.Context(), name, strings.NewReader(content), client.UploadOptions{Replication: new(1)})
			succeeds(t, err)
		}
		succeeds(t, c.SetQuota(t.Context(), "d", client.Quota{Bytes: 100}))
		dir, errDir := c.Stat(t.Context(), "d")
		file, errFile := c.Stat(t.Context(), "d/f")
		succeeds(t, errors.Join(errDir, errFile))
		at := dfs.Ref{Dir: dir.Inode, Name: "f", Inode: file.Inode}
		for _, test := range []struct {
			key, grant, name string
			want             error
		}{
			{"writer", "write:/d", "/d/f", nil},
			{"late", "write:/d", "/d/other", client.ErrNotFound},
			{"reader", "read:/d", "/d/f", client.ErrForbidden},
			{"stranger", "write:/elsewhere", "/d/f", client.ErrForbidden},
		} {
			user := inproc.ClientWith(t, cluster, inproc.NewKey(t, c, test.key, test.grant))
			session, err := user.NewSession(t.Context(), time.Hour)
			succeeds(t, err)
			for _, pinned := range []bool{false, true} {
				opened, freeSpace, err := inodes.NewClient(user).OpenToEdit(t.Context(), session.Token, test.name, at, pinned)
				if !errors.Is(err, test.want) || err == nil && (opened.Size() != 7 || freeSpace.QuotaBytes != 93) {
					t.Errorf("%s, pinned %t: %+v, %v", test.key, pinned, freeSpace, err)
				}
				if err == nil {
					succeeds(t, opened.Close())
				}
			}
		}
	})
}

func succeeds(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
