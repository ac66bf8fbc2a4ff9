package fsm

import (
	"reflect"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

func TestReasonsAreRememberedFromLevel13(t *testing.T) {
	for _, c := range []struct {
		level         uint64
		dir           string
		reason, quota bool // whether a repeated request gets it
	}{
		{dfs.Level012 - 1, "/q", false, false},
		{dfs.Level012, "/q", true, true},
		{dfs.Level012, "/" + strings.Repeat("q", 200), true, false},
	} {
		r := securedRig(t)
		r.raiseTo(c.level)
		r.nodes(2)
		r.mkdir(c.dir)
		r.must(&SetBucket{r.path(c.dir), dfs.BucketConfig{Versioning: dfs.VersioningEnabled}})
		r.write(c.dir+"/a", 1)
		r.must(&SetQuota{r.path(c.dir), dfs.Quota{Files: 1}})
		r.must(r.toTrash(c.dir + "/a"))
		want := dfs.Error{Code: dfs.OverQuota, Reason: dfs.VersionsCount, Quota: &dfs.QuotaExcess{Dir: c.dir, Unit: "files", Limit: 1, Needed: 2}}
		ask := func(when string) {
			_, err := r.applyAs("put", r.empty(c.dir+"/b", false))
			got := *dfs.ErrorOf(err)
			if got.Message = ""; !reflect.DeepEqual(got, want) {
				t.Errorf("level %d, %s: %v is %+v, want %+v", c.level, when, err, got, want)
			}
		}
		ask("at first")
		if !c.reason {
			want.Reason = ""
		}
		if !c.quota {
			want.Quota = nil
		}
		ask("repeated")
		r.m = restored(t, r.m)
		ask("after a restart")
	}
}
