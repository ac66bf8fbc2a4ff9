package inproc_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// TestSilentExclusiveSessionEndsOnlyOnDemand has a mount that is silent for twice its lease, while something happens.
func TestSilentExclusiveSessionEndsOnlyOnDemand(t *testing.T) {
	const ttl = 30 * time.Second
	mountAt := func(dir string) func(*testing.T, *client.Client, client.Ref) error {
		return func(t *testing.T, other *client.Client, _ client.Ref) error {
			_, err := other.Inodes().NewExclusiveSession(t.Context(), dir, ttl, "another mount")
			return err
		}
	}
	unlocked := client.Condition{Unlocked: true} // as WebDAV asks
	lock := func(path string, options client.LockOptions) func(*testing.T, *client.Client, client.Ref) error {
		return func(t *testing.T, other *client.Client, _ client.Ref) error {
			_, err := other.Lock(t.Context(), path, options)
			return err
		}
	}
	upload := func(path string, size int) func(*testing.T, *client.Client, client.Ref) error {
		return func(t *testing.T, other *client.Client, _ client.Ref) error {
			_, err := other.Upload(t.Context(), path, strings.NewReader(strings.Repeat("x", size)), client.UploadOptions{If: unlocked, Replication: new(1)})
			return err
		}
	}
	for name, test := range map[string]struct {
		do   func(t *testing.T, other *client.Client, locked client.Ref) error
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
		"a mkdir that honours locks": {func(t *testing.T, other *client.Client, _ client.Ref) error {
			return other.MkdirWith(t.Context(), "/db/dir", client.MkdirOptions{If: unlocked})
		}, true},
		"a deletion that honours locks": {func(t *testing.T, other *client.Client, _ client.Ref) error {
			return other.Delete(t.Context(), "/db/table", client.DeleteOptions{If: unlocked})
		}, true},
		"a rename that honours locks": {func(t *testing.T, other *client.Client, _ client.Ref) error {
			return other.RenameWith(t.Context(), "/elsewhere", "/db/moved", client.Placing{If: unlocked})
		}, true},
		"a copy that honours locks": {func(t *testing.T, other *client.Client, _ client.Ref) error {
			return other.Copy(t.Context(), "/db/table", "/db/copy", client.Placing{If: unlocked})
		}, true},
		"a write": {do: func(t *testing.T, other *client.Client, _ client.Ref) error {
			return other.Mkdir(t.Context(), "/db/dir")
		}},
		"a lock of its file": {func(t *testing.T, other *client.Client, locked client.Ref) error {
			session, err := other.Inodes().NewSession(t.Context(), ttl, "another mount")
			if err == nil {
				_, err = other.Inodes().Lock(t.Context(), locked, wholeFile(session.Token), time.Second)
			}
			return err
		}, true},
		"the deletion of its root": {func(t *testing.T, other *client.Client, _ client.Ref) error {
			return other.Delete(t.Context(), "/db", client.DeleteOptions{Recursive: true})
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) {
				cluster, holder := inproc.Run(t, 1, 1)
				ctx, other := t.Context(), inproc.ClientWith(t, cluster, cluster.Credential())
				_, err := holder.Upload(ctx, "/db/table", strings.NewReader(""), client.UploadOptions{})
				root, missing := holder.Stat(ctx, "/db")
				session, refused := holder.Inodes().NewExclusiveSession(ctx, "/db", ttl, "a mount")
				locked := client.Ref{Dir: root.Inode, Name: "table"}
				_, denied := holder.Inodes().Lock(ctx, locked, wholeFile(session.Token), 0)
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

func wholeFile(session uint64) client.FileLock {
	return client.FileLock{Session: session, Owner: 1, Kind: client.LockExclusive, End: client.LockToEnd}
}
