package inproc_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// fuse is a context that cancels itself when it has been asked for its error often enough.
type fuse struct {
	context.Context
	cancel func()
	left   atomic.Int64
}

func (f *fuse) Err() error {
	if f.left.Add(-1) < 0 {
		f.cancel()
	}
	return f.Context.Err()
}

// A restore that is interrupted before any of its steps leaves the directory as it was.
func TestInterruptedSnapshotRestoreRollsBack(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		_, c := inproc.Run(t, 1, 2)
		ctx := t.Context()
		put := func(content string, names ...string) (err error) {
			for _, name := range names {
				_, failed := c.Upload(ctx, "/d/"+name, strings.NewReader(content), client.UploadOptions{Overwrite: true})
				err = errors.Join(err, failed)
			}
			return err
		}
		color, err := client.NewAttributes(map[string]string{"color": "red"})
		if err := errors.Join(err,
			put("old", "changed", "gone", "was-dir/f", "was-dir.txt", "was-file", "sub/same", "gone-dir/deep/f"), c.TakeSnapshot(ctx, "/d", "old"),
			c.Remove(ctx, "/d/gone"), c.Remove(ctx, "/d/was-file"), c.RemoveAll(ctx, "/d/was-dir"), c.RemoveAll(ctx, "/d/gone-dir"),
			put("newer", "changed", "was-dir", "was-dir.txt", "was-file/f", "added", "added-dir/f"),
			c.SetAttributes(ctx, "/d/sub", client.AttributeChange{Set: color}), c.TakeSnapshot(ctx, "/d", "new"),
		); err != nil {
			t.Fatal(err)
		}
		rollbacks := 0
		for allowed := int64(0); ; allowed++ {
			f := new(fuse)
			f.Context, f.cancel = context.WithCancel(ctx)
			f.left.Store(allowed)
			err := c.RestoreSnapshot(f, "/d", "old")
			f.cancel()
			want := "new"
			if err == nil {
				want = "old"
			}
			for d, failed := range c.Diff(ctx, client.SnapshotPath("/d", want), "/d") {
				t.Fatalf("after %v, /d differs from the snapshot %q: %v %v", err, want, d, failed)
			}
			if err == nil {
				break
			}
			for item, failed := range c.Trash(ctx, "/", false) {
				t.Fatalf("after %v, the trash has %v %v", err, item, failed)
			}
			if strings.Contains(err.Error(), "rolled back") {
				rollbacks++
			}
		}
		if rollbacks < 5 {
			t.Errorf("%d rollbacks, want one before each of 5 groups of steps", rollbacks)
		}
	})
}

// A restore fails at one file of a hundred, whose neighbours are under way.
func TestSnapshotRestoreRollsBackAFailureWithinAGroup(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		cluster, c := inproc.Run(t, 1, 2)
		ctx := t.Context()
		fill := func(content string, from, to int) {
			for i := from; i < to; i++ {
				_, err := c.Upload(ctx, fmt.Sprintf("/s3/b/%03d", i), strings.NewReader(content), client.UploadOptions{Overwrite: true})
				must(t, err)
			}
		}
		fill("old", 0, 100)
		must(t, c.TakeSnapshot(ctx, "/s3/b", "old"))
		fill("newer", 0, 80)
		fill("added", 100, 140)
		for i := 80; i < 100; i++ {
			must(t, c.Remove(ctx, fmt.Sprintf("/s3/b/%03d", i)))
		}
		must(t, c.TakeSnapshot(ctx, "/s3/b", "new"))
		alice := inproc.ClientWith(t, cluster, inproc.NewKey(t, c, "alice", "write:/s3"))
		for _, test := range []struct{ action, name string }{{"DeleteObject", "000"}, {"DeleteObject", "050"}, {"PutObject", "090"}, {"DeleteObject", "120"}} {
			policy := fmt.Sprintf(`{"Statement":[{"Effect":"Deny","Action":"s3:%s","Resource":"arn:aws:s3:::b/%s"}]}`, test.action, test.name)
			_, err := admin.New(c).ImportKey(ctx, admin.KeyImport{ID: "alice", Policy: &policy})
			must(t, err)
			if err := alice.RestoreSnapshot(ctx, "/s3/b", "old"); !errors.Is(err, client.ErrForbidden) || !strings.Contains(err.Error(), "was rolled back") {
				t.Fatalf("%v: %v", test, err)
			}
			for d, failed := range c.Diff(ctx, client.SnapshotPath("/s3/b", "new"), "/s3/b") {
				t.Fatalf("%v: the rollback has left %v %v", test, d, failed)
			}
			for item, failed := range c.Trash(ctx, "/", true) {
				t.Fatalf("%v: the trash has %v %v", test, item, failed)
			}
		}
	})
}

// Files that shrink make room for those that grow, also when they are replaced at the same time.
func TestSnapshotRestoreAtAFullQuota(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		_, c := inproc.Run(t, 1, 2)
		ctx := t.Context()
		fill := func(first, odd, even int) {
			for i := range 21 {
				size := []int{even, odd}[i%2]
				if i == 0 {
					size = first
				}
				_, err := c.Upload(ctx, fmt.Sprintf("/d/%02d", i), strings.NewReader(strings.Repeat(fmt.Sprint(odd)[:1], size)), client.UploadOptions{Overwrite: true})
				must(t, err)
			}
		}
		fill(1, 1, 200)
		must(t, c.TakeSnapshot(ctx, "/d", "old"))
		fill(1, 200, 1)
		must(t, c.SetQuota(ctx, "/d", client.Quota{Bytes: 1 + 10*201}))
		must(t, c.RestoreSnapshot(ctx, "/d", "old"))
		for d, failed := range c.Diff(ctx, client.SnapshotPath("/d", "old"), "/d") {
			t.Fatalf("the restore has left %v %v", d, failed)
		}
	})
}

// A walk that begins above the grants can resume after any key.
func TestWalkAboveGrants(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		cluster, operator := inproc.Run(t, 1, 2)
		ctx := t.Context()
		alice := inproc.ClientWith(t, cluster, inproc.NewKey(t, operator, "alice", "read:/a/b", "read:/a.x", "read:/c/d/e"))
		for _, dir := range []string{"/a/b/1/2", "/a/b/3", "/a/hidden", "/a.x/4", "/c/d/e", "/hidden"} {
			if err := operator.MkdirAll(ctx, dir); err != nil {
				t.Fatal(err)
			}
		}
		keys := []string{"", "a.x/", "a.x/4/", "a/", "a/b/", "a/b/1/", "a/b/1/2/", "a/b/3/", "c/", "c/d/", "c/d/e/"}
		for i, after := range keys {
			var got []string
			for entry, err := range alice.Walk(ctx, "/", client.WalkOptions{After: after, GrantedOnly: true}) {
				if got = append(got, entry.Name); err != nil {
					got = append(got, fmt.Sprint(err))
				}
			}
			if !slices.Equal(got, keys[i+1:]) {
				t.Errorf("after %q: got %q, want %q", after, got, keys[i+1:])
			}
		}
	})
}

func TestSnapshotRestoreLeavesRulesAlone(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		_, c := inproc.Run(t, 1, 2)
		ctx := t.Context()
		set := func(values map[string]string, remove ...string) error {
			attributes, err := client.NewAttributes(values)
			return errors.Join(err, c.SetAttributes(ctx, "/s3/b", client.AttributeChange{Set: attributes, Remove: remove}))
		}
		for _, dir := range []string{"/s3", "/s3/b"} {
			err := errors.Join(c.MkdirAll(ctx, "/s3/b"), set(map[string]string{"color": "old", dfs.AttrLifecycle: "{}"}, dfs.AttrCORS), c.TakeSnapshot(ctx, dir, "s"),
				set(map[string]string{"color": "new", dfs.AttrCORS: "new"}, dfs.AttrLifecycle), c.RestoreSnapshot(ctx, dir, "s"))
			bucket, missing := c.Stat(ctx, "/s3/b")
			got, want := maps.Collect(bucket.Attributes.All()), map[string]string{"color": "old", dfs.AttrCORS: "new"}
			if err := errors.Join(err, missing); err != nil || !maps.Equal(got, want) {
				t.Errorf("after a restore of %s the bucket has %v, %v; want %v", dir, got, err, want)
			}
		}
	})
}

func TestFoldersOfAVersionedBucketAreRestoredCopiedAndMoved(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		_, c := inproc.Run(t, 1, 2)
		ctx, bucket := t.Context(), c.Bucket("/b")
		put := func(etag, body string, keys ...string) {
			attributes, err := client.NewAttributes(map[string]string{dfs.AttrETag: etag})
			must(t, err)
			options := client.UploadOptions{Overwrite: true, Implicit: true, Attributes: attributes}
			for _, key := range keys {
				_, err := bucket.Put(ctx, key, strings.NewReader(body), client.PutObjectOptions{UploadOptions: options})
				must(t, err)
			}
		}
		objects := func(dir string) (all []string) {
			for o, err := range c.Bucket(dir).List(ctx, client.ListObjectsOptions{}) {
				must(t, err)
				etag, _ := o.Attributes.Get(dfs.AttrETag)
				all = append(all, o.Key+"="+etag)
			}
			return all
		}
		must(t, c.MkdirAll(ctx, "/b"), c.MkdirAll(ctx, "/plain"), bucket.SetVersioning(ctx, true))
		put("old", "", "d/", "d/empty/", "d/full/", "d/full/a", "d/changed/", "d/filled/", "d/implicit/a", "d/x/y/")
		want := objects("/b")
		expect := func(after, dir string) {
			t.Helper()
			if got := objects(dir); !slices.Equal(got, want) {
				t.Fatalf("after %s: got %q, want %q", after, got, want)
			}
		}
		must(t, c.TakeSnapshot(ctx, "/b", "s"))
		put("new", "", "d/changed/", "d/implicit/", "d/new/")
		put("new", "body", "d/filled/")
		for _, key := range []string{"d/empty/", "d/full/", "d/x/y/"} {
			_, err := bucket.Delete(ctx, key, client.DeleteObjectOptions{})
			must(t, err)
		}
		must(t, c.RestoreSnapshot(ctx, "/b", "s"))
		expect("the restore", "/b")
		if steps, err := c.PlanRestore(ctx, "/b", "s"); len(steps) > 0 || err != nil {
			t.Errorf("a second restore would take the steps %+v, %v", steps, err)
		}
		must(t, c.Rename(ctx, "/b/d", "/plain/d"))
		expect("a move", "/plain")
		must(t, c.CopyAll(ctx, "/plain/d", "/b/d", client.Placing{}))
		expect("a copy", "/b")
	})
}

func TestSnapshotRestoreRemovesAnAliasFirst(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		_, c := inproc.Run(t, 1, 2)
		ctx := t.Context()
		inproc.Put(t, c, "/b/a", nil)
		taken := c.TakeSnapshot(ctx, "/b", "s")
		_, put := c.Bucket("/b").Put(ctx, "a/x", strings.NewReader(""), client.PutObjectOptions{})
		steps, planned := c.PlanRestore(ctx, "/b", "s")
		if err := errors.Join(taken, put, planned, c.RestoreSnapshot(ctx, "/b", "s")); err != nil || len(steps) != 2 || steps[0].Path != "/b/~s3~a" {
			t.Errorf("the steps are %+v: %v", steps, err)
		}
	})
}
