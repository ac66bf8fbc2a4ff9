package fsm

import (
	"fmt"
	"testing"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// detourRig is at a level, and has a key that owns /scratch, writes in /shared and adds to /backup.
func detourRig(t *testing.T, level uint64) (*rig, access.Caller) {
	r := securedRig(t)
	r.raiseTo(level)
	k := r.key("k", "own:/scratch", "write:/shared", "add:/backup")
	r.must(r.empty("/scratch/d/sub/deep/file", false))
	return r, k
}

func (r *rig) attributes(name, value string) dfs.Attributes {
	return attributes(r.t, name, value, "color", "red")
}

func (r *rig) set(path, name, value string) Command {
	return &SetAttributes{Path: r.path(path), Set: r.attributes(name, value)}
}

// refusedFrom6 is the code of a detour that older levels must go on allowing.
func refusedFrom6(level uint64, code dfs.Code) dfs.Code {
	if level < GrantsLevel {
		return ""
	}
	return code
}

func atBothLevels(t *testing.T, name string, test func(t *testing.T, level uint64)) {
	for _, level := range []uint64{ProtocolsLevel, GrantsLevel} {
		t.Run(fmt.Sprint(name, " at level ", level), func(t *testing.T) { test(t, level) })
	}
}

func TestRestoreBringsNoPower(t *testing.T) {
	quota := dfs.Quota{Files: 9}
	for name, test := range map[string]struct {
		plant            func(r *rig) Command
		toAdd, toWritten dfs.Code
	}{
		"snapshot":     {func(r *rig) Command { return &TakeSnapshot{r.path("/scratch/d/sub"), "s"} }, dfs.Forbidden, ""},
		"quota":        {func(r *rig) Command { return &SetQuota{r.path("/scratch/d"), quota} }, dfs.NotFound, dfs.Forbidden},
		"nested quota": {func(r *rig) Command { return &SetQuota{r.path("/scratch/d/sub/deep"), quota} }, dfs.Forbidden, dfs.Forbidden},
	} {
		atBothLevels(t, name, func(t *testing.T, level uint64) {
			for to, code := range map[string]dfs.Code{"/backup/d": test.toAdd, "/shared/d": test.toWritten, "/scratch/d": "", "/scratch/e": ""} {
				r, k := detourRig(t, level)
				r.as(k, "", test.plant(r))
				r.as(k, "", &Delete{r.path("/scratch/d"), true, &DeleteConditions{Trash: true}})
				r.as(k, refusedFrom6(level, code), &Restore{r.lastTrashed(), r.path(to)})
			}
		})
	}
}

func TestRestoreBringsNoSettings(t *testing.T) {
	atBothLevels(t, "restore", func(t *testing.T, level uint64) {
		for to, kept := range map[string]bool{"/backup/d": level < GrantsLevel, "/shared/d": true} {
			r, k := detourRig(t, level)
			settings := map[string]string{"": dfs.AttrLifecycle, "/sub": dfs.AttrCORS, "/sub/deep": dfs.AttrLifecycle}
			for dir, name := range settings {
				r.as(k, "", r.set("/scratch/d"+dir, name, "{}"))
			}
			r.as(k, "", &Delete{r.path("/scratch/d"), true, &DeleteConditions{Trash: true}})
			r.as(k, "", &Restore{r.lastTrashed(), r.path(to)})
			for dir := range settings {
				got := r.stat(to + dir).Attributes
				if color, _ := got.Get("color"); got.HasSettings() != kept || color != "red" {
					t.Errorf("%s has %q", to+dir, got)
				}
			}
		}
	})
}

func TestSearchForSettingsIsBounded(t *testing.T) {
	r, _ := detourRig(t, GrantsLevel)
	s := r.m.Freeze()
	top, err := s.tree.Lookup(r.path("/scratch"))
	if err != nil {
		t.Fatal(err)
	}
	for limit, want := range map[int]bool{0: false, 2: false, 3: true} { // d, sub and deep
		if found, known := s.tree.SearchBelow(top, limit, func(*tree.Inode) bool { return false }); found || known != want {
			t.Errorf("limit %d: found = %t, known = %t", limit, found, known)
		}
	}
}

func TestQuotasNeitherComeNorGoByDetour(t *testing.T) {
	for _, bounded := range []string{"/d", "/d/sub/deep"} {
		atBothLevels(t, bounded, func(t *testing.T, level uint64) {
			r, k := detourRig(t, level)
			r.as(k, "", &SetQuota{r.path("/scratch" + bounded), dfs.Quota{Files: 9}})
			r.as(k, refusedFrom6(level, dfs.Forbidden), &Rename{From: r.path("/scratch/d"), To: r.path("/shared/d")})
		})
	}
	atBothLevels(t, "removal", func(t *testing.T, level uint64) {
		for _, others := range []int{0, 5} { // fewer quotas than names, and more
			r, k := detourRig(t, level)
			for i := range others {
				r.must(&Mkdir{Path: r.path(fmt.Sprint("/other", i))})
				r.must(&SetQuota{r.path(fmt.Sprint("/other", i)), dfs.Quota{Files: 9}})
			}
			r.must(r.empty("/shared/bounded/a/b/file", false))
			r.must(r.empty("/shared/free/a/b/file", false))
			r.must(&SetQuota{r.path("/shared/bounded/a/b"), dfs.Quota{Files: 9}})
			r.as(k, refusedFrom6(level, dfs.Forbidden), &Delete{Path: r.path("/shared/bounded"), Recursive: true})
			r.as(k, "", &Delete{Path: r.path("/shared/free"), Recursive: true})
		}
	})
}

func TestCopiesBringNoSettings(t *testing.T) {
	atBothLevels(t, "copy", func(t *testing.T, level uint64) {
		r, k := detourRig(t, level)
		r.as(k, "", r.set("/scratch/d", dfs.AttrCORS, "<x/>"))
		r.as(k, "", r.set("/scratch/d", dfs.AttrLifecycle, "{}"))
		r.as(k, "", r.set("/scratch/d/sub", dfs.AttrLifecycle, "{}"))
		r.as(k, "", &TakeSnapshot{r.path("/scratch/d"), "s"})
		r.m = restored(t, r.m) // the level must reach the tree of a snapshot, too
		old := level < GrantsLevel
		for _, test := range []struct {
			from, to string
			cors     bool
		}{{"/scratch/d", "/backup/a", old}, {"/scratch/d/.snapshot/s", "/backup/b", old}, {"/scratch/d", "/shared/a", true}} {
			c := &Copy{From: r.path(test.from), To: r.path(test.to), Recursive: true, Limit: 2}
			for result := r.as(k, "", c); result.More; result = r.as(k, "", c) {
				c.Job = result.ID
			}
			top, sub := r.stat(test.to).Attributes, r.stat(test.to+"/sub").Attributes
			_, cors := top.Get(dfs.AttrCORS)
			_, lifecycle := top.Get(dfs.AttrLifecycle)
			if color, _ := sub.Get("color"); cors != test.cors || lifecycle != old || sub.HasSettings() != old || color != "red" {
				t.Errorf("%s has %q, and below it %q", test.to, top, sub)
			}
		}
		r.as(k, refusedFrom6(level, dfs.Forbidden), &Mkdir{Path: r.path("/backup/c"), Conditions: &MkdirConditions{Attributes: r.attributes(dfs.AttrCORS, "<x/>")}})
	})
}

func TestPublicGrantCoversNoSnapshot(t *testing.T) {
	atBothLevels(t, "public", func(t *testing.T, level uint64) {
		r, k := detourRig(t, level)
		r.must(r.empty("/pub/dir/draft", false))
		r.must(r.empty("/pub/x.snapshot", false))
		for _, dir := range []string{"/pub", "/pub/dir"} {
			r.must(&TakeSnapshot{r.path(dir), "old"})
			r.must(&TakeSnapshot{r.path(dir), "release"})
		}
		r.must(&ChangeGrants{ID: dfs.Anonymous, Given: grants(t, "read:/pub", "read:/pub/dir/.snapshot/release")})
		for text, public := range map[string]bool{
			"/pub/dir/draft": true, "/pub/x.snapshot": true, "/pub/dir/.snapshot/release/draft": true,
			"/pub/.snapshot": false, "/pub/.snapshot/old/dir/draft": false, "/pub/dir/.snapshot/old": false,
		} {
			for _, by := range []access.Caller{{Key: dfs.Anonymous}, k} {
				if _, err := r.view(by).Stat(r.path(text)); (err == nil) != public {
					t.Errorf("%s looks at %s: %v", by.Key, text, err)
				}
			}
		}
		if _, err := r.view(r.key("reader", "read:/pub")).Stat(r.path("/pub/.snapshot/old")); err != nil {
			t.Errorf("a key with its own grant: %v", err)
		}
		r.as(k, refusedFrom6(level, dfs.NotFound), &Copy{From: r.path("/pub/.snapshot/old/dir/draft"), To: r.path("/scratch/draft")})
	})
}
