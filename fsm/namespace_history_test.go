package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// wantHistory compares lines like "bob /a" and "bob /a /b", also after a snapshot and its restore.
func (r *rig) wantHistory(by access.Caller, path string, want ...string) {
	r.t.Helper()
	for range 2 {
		h, err := r.view(by).History(r.path(path), 3)
		var got []string
		for _, d := range h.Departures {
			got = append(got, strings.TrimSpace(fmt.Sprint(d.Key, " ", d.Path, " ", d.ShownTo)))
		}
		if h.More {
			got = append(got, "more")
		}
		if err != nil || !slices.Equal(got, want) {
			r.t.Fatalf("the history of %s for %q is %q, %v; want %q", path, by.Key, got, err, want)
		}
		r.m = restored(r.t, r.m)
	}
}

func TestHistory(t *testing.T) {
	r := securedRig(t)
	r.raiseTo(dfs.Level011)
	admin, bob, eve := access.Caller{}, r.key("bob", "write:/"), r.key("eve", "write:/team/reports/2026", "read:/other")
	for _, name := range []string{"/early", "/team/reports/2026/a", "/team/reports/2026/b", "/team/reports/2026/c", "/secret/s", "/other/o"} {
		r.must(r.empty(name, false))
	}
	remove := func(by access.Caller, name string) { r.as(by, "", &Delete{Path: r.path(name)}) }
	remove(bob, "/early")
	if _, err := r.view(admin).History(dfs.Root, 1); dfs.CodeOf(err) != dfs.Conflict {
		t.Errorf("below level 13: %v", err)
	}
	r.raiseTo(dfs.Level012)
	r.wantHistory(admin, "/early")

	// A lookup goes on below deleted directories, also when others have taken their names.
	remove(eve, "/team/reports/2026/a")
	r.as(bob, "", r.move("/team/reports/2026/b", "/secret/b"))
	r.as(bob, "", r.move("/team/reports/2026/c", "/other/c"))
	r.must(r.set("/team/reports", dfs.AttrMode, "700"))
	remove(bob, "/team/reports/2026")
	remove(bob, "/team/reports")
	r.purgeAll()
	r.mkdir("/team/reports/2026")
	r.wantHistory(eve, "/team/reports/2026/a", "eve /team/reports/2026/a", "bob /team/reports/2026", "bob /team/reports")
	r.wantHistory(admin, "/team/reports/2026/b", "bob /team/reports/2026/b /secret/b", "bob /team/reports/2026", "bob /team/reports")
	r.wantHistory(eve, "/team/reports/2026",
		"eve /team/reports/2026/a", "bob /team/reports/2026/b", "bob /team/reports/2026/c /other/c", "bob /team/reports/2026", "bob /team/reports")
	h, _ := r.view(admin).History(r.path("/team/reports/2026/a"), 1)
	if want := r.attributes(dfs.AttrMode, "700").Permissions(); h.Departures[0].in.parent.permissions != want {
		t.Errorf("the deleted directory had the permissions %q; want %q", h.Departures[0].in.parent.permissions, want)
	}
	for _, path := range []string{"/team/reports", "/other/c", "/secret/s"} {
		if _, err := r.view(eve).History(r.path(path), 1); err == nil {
			t.Errorf("a key that may not write %s reads its history", path)
		}
	}

	// What happens in a directory after it has moved is no history of its old path.
	r.must(r.empty("/team/reports/2026/d", false))
	r.as(bob, "", r.move("/team/reports/2026", "/secret/2026"))
	remove(bob, "/secret/2026/d")
	r.wantHistory(eve, "/team/reports/2026/d", "bob /team/reports", "bob /team/reports/2026")

	// Only the last departure of a name is kept, and only the newest names are listed.
	for _, name := range []string{"1", "2", "3", "4", "2"} {
		r.must(r.empty("/journals/"+name, false))
		r.must(r.toTrash("/journals/" + name))
	}
	r.wantHistory(bob, "/journals", "/journals/3", "/journals/4", "/journals/2", "more")

	// S3 deletes by key, with or without versions.
	r.mkdir("/s3/plain")
	r.mkdir("/s3/versioned")
	r.must(&SetBucket{r.path("/s3/versioned"), dfs.BucketConfig{Versioning: dfs.VersioningEnabled}})
	for _, bucket := range []string{"/s3/plain", "/s3/versioned"} {
		r.must(r.putKey(bucket, "in/scan", "etag"))
		r.as(bob, "", &DeleteObject{Bucket: r.path(bucket), Key: "in/scan"})
		r.wantHistory(admin, bucket+"/in/scan", "bob "+bucket+"/in/scan", "bob "+bucket+"/in")
	}
}
