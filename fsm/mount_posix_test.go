package fsm

import (
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

func (r *rig) exchange(a, b string) Command { return &ExchangeNames{r.ref(a), r.ref(b)} }

func TestExchangeNames(t *testing.T) {
	r, k := detourRig(t, PosixLevel)
	for _, name := range []string{"/shared/f", "/backup/f", "/scratch/two/a", "/scratch/two/b"} {
		r.must(r.empty(name, false))
	}
	r.must(&SetQuota{r.path("/shared"), dfs.Quota{Files: 1}})
	r.must(&TakeSnapshot{r.path("/scratch"), "before"})
	file, dir := r.stat("/shared/f").Inode, r.stat("/scratch/d").Inode
	for _, rejection := range []struct {
		code dfs.Code
		a, b string
	}{
		{dfs.NotFound, "/shared/f", "/shared/none"},
		{dfs.Invalid, "/scratch/d", "/scratch/d/sub/deep"},
		{dfs.Forbidden, "/shared/f", "/backup/f"},
		{dfs.OverQuota, "/shared/f", "/scratch/two"},
	} {
		r.as(k, rejection.code, r.exchange(rejection.a, rejection.b))
		r.as(k, rejection.code, r.exchange(rejection.b, rejection.a))
	}
	r.as(k, "", r.exchange("/shared/f", "/shared/f"))
	r.as(k, "", r.exchange("/shared/f", "/scratch/d")) // the quota is full, and stays so
	if r.stat("/shared/f").Inode != dir || r.stat("/scratch/d").Inode != file {
		t.Errorf("the tree is %v", r.tree())
	}
	r.file("/shared/f/sub/deep/file")
	r.file("/scratch/.snapshot/before/d/sub/deep/file")
}

func TestExchangeLeavesKeysWithTheirNames(t *testing.T) {
	r, _ := detourRig(t, PosixLevel)
	r.mkdir("/b")
	r.must(r.putKey("/b", "odd\r", "1"))
	r.must(r.putKey("/b", "plain", "2"))
	plain := r.stat("/b/plain").Inode
	r.must(r.exchange("/b/plain", "/b/"+dfs.AliasPrefix+"odd%0D"))
	if slot, err := r.m.state.tree.Locate(r.path("/b"), "odd\r"); err != nil || slot.Current == nil || slot.Current.ID != plain {
		t.Errorf("the key leads to %+v: %v", slot.Current, err)
	}
	r.must(&SetBucket{r.path("/b"), dfs.BucketConfig{Versioning: dfs.VersioningEnabled}})
	r.refused(dfs.CrossDevice, r.exchange("/b/plain", "/scratch/d"))
	r.refused(dfs.CrossDevice, r.exchange("/scratch/d", "/b/plain"))
}

func TestPosixACLUnderClientsThatKnowOnlyModes(t *testing.T) {
	const shared, masked = "u::rw-,u:7:rw-,g::---,m::rw-,o::---", "u::rw-,u:7:rw-,g::---,m::---,o::---"
	for _, level := range []uint64{PosixLevel - 1, PosixLevel} {
		r, _ := detourRig(t, level)
		upload := func(pairs ...string) Command {
			c := r.empty("/f", true)
			c.Conditions = &dfs.Conditions{Attributes: attributes(t, pairs...)}
			return c
		}
		for i, step := range []struct {
			change      Command
			before, now string
		}{
			{upload(), "", shared},
			{upload("mode", "600"), "", ""},
			{r.set("/f", "mode", "600"), shared, masked},
			{&ChangeNode{At: r.ref("/f"), Set: attributes(t, "mode", "600")}, shared, masked},
			{r.set("/f", "color", "red"), shared, shared},
		} {
			r.must(upload("mode", "600", dfs.AttrAccessACL, shared))
			r.must(step.change)
			want := step.now
			if level < PosixLevel {
				want = step.before
			}
			if got := dfs.AccessACL(r.stat("/f").Attributes.Get).String(); got != want {
				t.Errorf("level %d, change %d: the ACL is %q, want %q", level, i, got, want)
			}
		}
	}
}
