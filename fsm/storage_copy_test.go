package fsm

import (
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

func TestACopyGetsTheRedundancyThatIsSetAtItsDestination(t *testing.T) {
	for level, want := range map[uint64]string{dfs.CopyPolicyLevel - 1: "1", dfs.CopyPolicyLevel: "3"} {
		r, _ := detourRig(t, level)
		r.must(&Mkdir{Path: r.path("/safe")})
		r.must(r.set("/safe", dfs.AttrStorage, "redundancy=3"))
		r.must(r.set("/scratch/d", dfs.AttrStorage, "redundancy=1"))
		r.must(r.set("/scratch/d/sub", dfs.AttrStorage, "dedup=on redundancy=1"))
		r.must(&SetReplication{Path: r.path("/scratch/d/sub/deep/file"), Replication: 2})
		r.copyAll("/scratch/d", "/safe/d")
		state := r.m.Freeze()
		for _, dir := range []string{"/safe/d", "/safe/d/sub"} {
			if got := state.PolicyAt(r.path(dir)).Redundancy().String(); got != want {
				t.Errorf("level %d: %s has the redundancy %s", level, dir, got)
			}
		}
		file, err := state.tree.File(r.path("/safe/d/sub/deep/file"))
		if err != nil || file.OwnReplication() != (level < dfs.CopyPolicyLevel) || !state.PolicyAt(r.path("/safe/d/sub")).Dedup() {
			t.Errorf("level %d: the file is %+v, %v, under %v", level, file, err, state.PolicyAt(r.path("/safe/d/sub")))
		}
	}
}
