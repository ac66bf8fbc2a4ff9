package fsm

import (
	"testing"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func TestAFolderIsNoFileInUsageAndEvents(t *testing.T) {
	r := savesRig(t, dfs.FoldersLevel)
	wantFiles := func(dir string, want int64) {
		t.Helper()
		for range 2 {
			if usage, _, _, err := r.view(access.Caller{}).Usage(r.path(dir)); err != nil || usage.Files != want {
				t.Errorf("%s has %d files, %v; want %d", dir, usage.Files, err, want)
			}
			r.purgeAndRestart()
		}
	}
	for _, dir := range []string{"/old", "/old/b", "/new"} {
		r.mkdir(dir)
	}
	r.must(&SetBucket{r.path("/old/b"), dfs.BucketConfig{Versioning: dfs.VersioningEnabled}})
	for _, key := range []string{"d/", "d/", "d/file", "d/e/", "f/"} {
		r.must(r.putWith("/old/b", key))
	}
	wantFiles("/old", 1)
	r.must(r.move("/old/b", "/new/b"))
	wantFiles("/old", 0)
	r.mkdir("/new/b/g")
	r.must(r.move("/new/b/f/~s3~", "/new/b/g/~s3~"))
	r.must(&Delete{Path: r.path("/new/b/g")})
	r.must(&DeleteObject{Bucket: r.path("/new/b"), Key: "d/e/"})
	wantFiles("/new", 1)
	r.must(&SetQuota{r.path("/new"), dfs.Quota{Files: 9}})
	wantFiles("/new", 2)

	events, err := r.m.Freeze().Events().Since(0, 999)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range events {
		if e.Path.Name() == dfs.AliasPrefix {
			t.Errorf("watchers see %v %s", e.Type, e.Path)
		}
	}
}
