package fsm

import (
	"fmt"
	"slices"
	"testing"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func storageCommands(t testing.TB) []Command {
	return []Command{
		&ApplyPolicy{path(t, "/a"), MatchDirectory, []tree.RecordKey{{Parent: 3, Name: "ü", Died: 4}}},
		&beginUploadOwn{*begin(path(t, "/a"), 1)},
		&putFileOwn{PutFile{Path: path(t, "/a"), Replication: 1, ChunkSize: testChunkSize}},
		&NoteBackups{9, 7},
		&SetClock{},
		&SetConfig{3, []dfs.ConfigValue{{Key: "audit", Value: "true"}, {Role: "server", Node: "s1", Key: "s3-root", Value: "/ü", Overridden: true}}},
		&SetMaintenance{Node: 2, Seconds: 600, Restart: true},
		&AdoptStripe{stored(1, 2), stored(3)},
	}
}

// storage makes commands about policies and backups, for the random sequence.
func (d *driver) storage(s *State, from, to dfs.Path) []Command {
	apply := &ApplyPolicy{Dir: dfs.Root, Mode: PolicyMode(d.rng.IntN(3))}
	for key := range s.tree.FileRecords {
		if len(apply.Records) < MaxPolicyRecords && d.chance(2) {
			apply.Records = append(apply.Records, key)
		}
	}
	return []Command{
		apply, &beginUploadOwn{*begin(from, 0)}, &putFileOwn{PutFile{Path: to, Replication: 1, ChunkSize: testChunkSize}},
		&NoteBackups{d.rng.Uint64N(s.applied + 9), d.rng.Uint64N(s.applied + 1)}, &AdoptStripe{stored(d.chunkID(s), d.chunkID(s)), stored(d.chunkID(s))},
	}
}

func (r *rig) redundancy(dir string, value any) {
	r.mkdir(dir)
	r.must(r.set(dir, dfs.AttrStorage, fmt.Sprint("redundancy=", value)))
}

// applyEverywhere names all records, so that Apply alone decides.
func (r *rig) applyEverywhere(dir string, mode PolicyMode) *ApplyPolicy {
	c := &ApplyPolicy{Dir: r.path(dir), Mode: mode}
	for key := range r.m.Freeze().tree.FileRecords {
		c.Records = append(c.Records, key)
	}
	return c
}

func TestApplyPolicy(t *testing.T) {
	write := func(r *rig) { r.write("/d/f", 1) } // with replication 2
	link := func(r *rig) {
		r.redundancy("/other", 4)
		r.write("/other/f", 1)
		r.must(r.link("/other/f", "/d/f"))
	}
	versions := func(r *rig) {
		r.must(&SetBucket{Path: r.path("/d"), Versioning: dfs.VersioningEnabled})
		r.write("/d/sub/f", 1)
		r.appendLine("/d/sub/f")
		r.must(&Delete{Path: r.path("/d/sub/f")})
	}
	snapshot := func(r *rig) {
		r.write("/d/sub/f", 1)
		r.must(&TakeSnapshot{r.path("/d"), "s"})
		r.must(&Delete{Path: r.path("/d/sub"), Recursive: true})
		r.purgeAll()
	}
	setrep := func(r *rig) { write(r); r.must(&SetReplication{r.path("/d/f"), 2}) }
	overwrite := func(r *rig) {
		put := &PutFile{Path: r.path("/d/f"), Replication: 2, ChunkSize: testChunkSize, Overwrite: true}
		r.must(r.m.Freeze().WithNamedReplication(put))
	}
	for name, test := range map[string]struct {
		setUp  func(*rig)
		policy string
		mode   PolicyMode
		want   []int
	}{
		"a file is raised":                    {write, "4+2", RaiseToPolicies, []int{3}},
		"nothing is weakened unasked":         {write, "1", RaiseToDirectory, []int{2}},
		"a file is lowered on request":        {write, "1", MatchDirectory, []int{1}},
		"the default is no policy":            {write, "", RaiseToPolicies, []int{2}},
		"removing a policy gives the default": {write, "", RaiseToDirectory, []int{3}},
		"versions are raised":                 {versions, "3", RaiseToPolicies, []int{3, 3}},
		"versions are lowered":                {versions, "1", MatchDirectory, []int{1, 1}},
		"a snapshot is raised":                {snapshot, "3", RaiseToPolicies, []int{3}},
		"a snapshot is not lowered":           {snapshot, "1", MatchDirectory, []int{2}},
		"a hard link raises its file":         {link, "5", RaiseToPolicies, []int{5}},
		"another name protects a file":        {link, "1", MatchDirectory, []int{2}},
		"setrep is not raised":                {setrep, "3", MatchDirectory, []int{2}},
		"setrep is not lowered":               {setrep, "1", MatchDirectory, []int{2}},
		"setrep to the policy follows it":     {func(r *rig) { r.redundancy("/d", 2); setrep(r) }, "3", RaiseToPolicies, []int{3}},
		"an upload's choice stays": {func(r *rig) {
			u := opened(r.must(r.m.Freeze().WithNamedReplication(begin(r.path("/d/f"), 1))))
			r.m = restored(r.t, r.m)
			r.must(u.commit())
			r.appendLine("/d/f")
		}, "3", RaiseToPolicies, []int{2}},
		"an overwrite that repeats the replication chooses nothing": {func(r *rig) {
			write(r)
			overwrite(r)
		}, "3", RaiseToPolicies, []int{3}},
		"an overwrite keeps a choice": {func(r *rig) {
			setrep(r)
			overwrite(r)
		}, "3", RaiseToPolicies, []int{2}},
		"a quota stops one file": {func(r *rig) {
			write(r)
			r.must(&Copy{From: r.path("/d/f"), To: r.path("/d/g")})
			r.must(&SetQuota{r.path("/d"), dfs.Quota{Raw: 5 * r.file("/d/f").Size}})
		}, "3", RaiseToPolicies, []int{3, 2}},
		"other directories stay": {func(r *rig) {
			for _, dir := range []string{"/d/own", "/beside"} {
				r.redundancy(dir, 1)
				r.write(dir+"/f", 1)
			}
		}, "1", MatchDirectory, []int{2, 2}},
		"a locked version is not lowered": {func(r *rig) {
			r.must(&SetBucket{Path: r.path("/d"), Versioning: dfs.VersioningEnabled, ObjectLock: true})
			put := r.putKey("/d", "k", "e")
			put.Replication, put.Conditions.Object.Lock.Hold = 2, true
			r.must(put)
			r.must(&Delete{Path: r.path("/d/k")})
		}, "1", MatchDirectory, []int{2}},
	} {
		t.Run(name, func(t *testing.T) {
			r := sharingRig(t, ReconcileLevel)
			test.setUp(r)
			if test.policy != "" {
				r.redundancy("/d", test.policy)
			}
			r.m = restored(t, r.m)
			r.must(r.applyEverywhere("/d", test.mode))
			var got []int
			for file := range r.m.Freeze().Walk {
				got = append(got, file.Replication)
			}
			if !slices.Equal(got, test.want) {
				t.Errorf("the replications are %v, want %v", got, test.want)
			}
			r.view(access.Caller{}).PolicyGaps(r.path("/d"), test.mode, func(gap PolicyGap) bool {
				if !gap.Own && gap.Rejection == nil {
					t.Errorf("%+v is left", gap)
				}
				return true
			})
			compare(t, r.m.Freeze(), restored(t, r.m).Freeze())
		})
	}
}

func TestApplyPolicyNeedsWrite(t *testing.T) {
	r := sharingRig(t, ReconcileLevel)
	r.write("/d/f", 1)
	r.redundancy("/d", 1)
	r.as(r.key("adder", "add:/d", "read:/d"), dfs.Forbidden, r.applyEverywhere("/d", MatchDirectory))
	r.as(r.key("writer", "write:/d"), "", r.applyEverywhere("/d", MatchDirectory))
	if got := r.file("/d/f").Replication; got != 1 {
		t.Errorf("the replication is %d", got)
	}
}

func TestARetryIsKnownWhateverThePolicyIsByThen(t *testing.T) {
	r := sharingRig(t, ReconcileLevel)
	put := &PutFile{Path: r.path("/d/f"), Replication: 1, ChunkSize: testChunkSize}
	first, _ := r.applyAs("id", r.m.Freeze().WithNamedReplication(put))
	if again, err := r.applyAs("id", put); err != nil || again.Index != first.Index {
		t.Errorf("%+v, %v; want %+v", again, err, first)
	}
}
