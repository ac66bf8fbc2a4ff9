package fsm

import (
	"encoding/json"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func archiveCommands(t testing.TB) []Command {
	a := path(t, "/s3/b")
	lock := dfs.ObjectLock{Mode: dfs.Compliance, Until: 1 << 41, Hold: true}
	bucket := dfs.ArchivedBucket{Config: dfs.BucketConfig{Versioning: dfs.VersioningEnabled}, Name: "b", Owner: "app", Settings: []dfs.ArchivedSetting{{Name: "acl", Value: "private"}}}
	ca := dfs.Fingerprint(strings.Repeat("ab", 32))
	key := AddKey{ID: "app", Secret: access.Sealed{Text: "sealed", By: ca}, Root: a, Grants: []dfs.Grant{{Right: dfs.RightBackupAll, Path: a}}}
	return []Command{
		&RestoreVersion{a, "ü//k", dfs.ArchivedVersion{Serial: 9, Null: true, Since: 5, Lock: lock}, path(t, "/s3/b/.multipart/x"), "private", true},
		&RestoreSettings{a, "private", 7, bucket, true},
		&RestoreKey{key, "maker", "{}", a, []access.KeyForm{{CA: ca, Generation: 3}}, nil},
		&ReportOutcome{a, "s3://b/ü", "it failed", 4},
	}
}

// A new section of the state has to be archived by off-site runs, or be listed here with the reason
// why a restored cluster does without it.
func TestEveryTableIsArchivedOrLeftOut(t *testing.T) {
	fates := map[string]string{
		"archived":                  "inodes buckets bucket_access quotas schedules directory_times config",
		"archived with --with-keys": "keys credentials webhooks identity_providers",

		"left out, as runs and restores say":      "snapshots past trash uploads removed_directories",
		"left out: a restore writes data anew":    "chunks stripes lost pages orphans unconfirmed arrivals garbage_ages backup_marks",
		"left out: of clients that are connected": "leases requests events copies pools outbox open_files file_locks expired_file_locks temporary_credentials",
		"left out: of the machines of a cluster":  "nodes members secrets enrolments tokens offsite",
	}
	known := strings.Fields(strings.Join(slices.Collect(maps.Values(fates)), " "))
	files, nodes := documents(t, archiveRig(t).m.Freeze())
	var sections []string
	for _, text := range [][]byte{files, nodes} {
		var fields map[string]json.RawMessage
		if err := json.Unmarshal(text, &fields); err != nil {
			t.Fatal(err)
		}
		for name, value := range fields {
			if value[0] == '[' {
				sections = append(sections, name)
			}
		}
	}
	for _, name := range sections {
		if !slices.Contains(known, name) {
			t.Errorf("off-site copies neither archive the section %q nor list it as left out", name)
		}
	}
	if !slices.Contains(sections, "buckets") {
		t.Errorf("the sections are %q", sections)
	}
}

func archiveRig(t testing.TB) *rig {
	r := policyRig(t)
	r.raiseTo(MaxLevel)
	r.must(&SetBucket{Path: r.path("/s3/b"), Versioning: dfs.VersioningEnabled, ObjectLock: true, Default: dfs.DefaultRetention{Mode: dfs.Compliance, Days: 1}})
	return r
}

func (r *rig) restoring(key string, v dfs.ArchivedVersion) *RestoreVersion {
	c := &RestoreVersion{Bucket: r.path("/s3/b"), Key: key, Version: v, Replace: true}
	if !v.Marker {
		c.Staged = r.path("/s3/b/.multipart/stage/file")
		r.must(r.empty(c.Staged.String(), true))
	}
	return c
}

func TestRestoredVersionsTakeTheirPlacesInAnyOrder(t *testing.T) {
	type item struct {
		key string
		dfs.ArchivedVersion
	}
	for seed := range uint64(20) {
		r, rng := archiveRig(t), rand.New(rand.NewPCG(seed, 0))
		var want []item
		for _, key := range []string{"k", "k/", "k//b", "k/b"} {
			for n := uint64(4); n > 0; n-- {
				v := dfs.ArchivedVersion{Serial: 1000 * n, Null: n == 2, Marker: rng.IntN(3) == 0, Since: 1}
				v.Lock.Hold = !v.Marker && rng.IntN(2) == 0
				want = append(want, item{key, v})
			}
		}
		for _, i := range rng.Perm(len(want)) {
			r.must(r.restoring(want[i].key, want[i].ArchivedVersion))
		}
		var got []item
		for _, o := range r.objects("/s3/b", ObjectQuery{Prefix: "k", Versions: true}, 5) {
			v := o.record.ArchivedVersion()
			if current := v.Serial == 4000 && !v.Marker; current != (v.Since == 0) {
				t.Errorf("seed %d: %q has %+v", seed, o.Name, v)
			}
			v.Since = 1
			got = append(got, item{o.Name, v})
		}
		if !slices.Equal(got, want) {
			t.Fatalf("seed %d: %v, not %v", seed, got, want)
		}
		restored(t, r.m)
	}
}

func TestARestoreReplacesNoVersion(t *testing.T) {
	r := archiveRig(t)
	r.must(r.restoring("k", dfs.ArchivedVersion{Serial: 500}))
	r.refused(dfs.Exists, r.restoring("k", dfs.ArchivedVersion{Serial: 500, Since: 1}))
	r.refused(dfs.Invalid, r.restoring("k", dfs.ArchivedVersion{Serial: 1 << 52}))
	newer := r.restoring("k", dfs.ArchivedVersion{Serial: 600})
	newer.Replace = false
	r.refused(dfs.Exists, newer)
	newer.Staged = r.path("/s3/b/k")
	r.refused(dfs.Invalid, newer)
	if again := r.must(r.restoring("k", dfs.ArchivedVersion{Serial: 500})); again.Version <= 500 {
		t.Errorf("the version got the ID %s", again.Version)
	}
	owner := r.key("almighty", "own:/", "backup-all:/", "backup-keys")
	for _, c := range archiveCommands(t)[:3] {
		r.as(owner, dfs.Forbidden, c)
	}
}

func TestExportedVersionsAreThoseOfTheSnapshot(t *testing.T) {
	r := archiveRig(t)
	bucket := r.path("/s3/b")
	first := r.must(r.putKey("/s3/b", "k", "1")).Version
	marker := r.must(&DeleteObject{ObjectRef: r.keyRef("k")}).Version
	r.must(r.putKey("/s3/b", "current", "1"))
	r.must(&TakeSnapshot{dfs.Root, "s"})
	r.must(&DeleteObject{ObjectRef: ObjectRef{bucket, "k", marker}}) // the first version is current again
	r.must(r.putKey("/s3/b", "later", "1"))
	r.must(r.putKey("/s3/b", "later", "2"))
	v, err := r.m.Freeze().As(access.Caller{})
	var got []dfs.VersionID
	for next := new(ObjectCursor); next != nil && err == nil; {
		next, err = v.ExportVersions(r.path("/.snapshot/s"), bucket, *next, 1, func(e Exported) bool {
			got = append(got, e.Object.ID())
			return true
		})
	}
	if err != nil || !slices.Equal(got, []dfs.VersionID{first}) {
		t.Errorf("%v, %v; want %v", got, err, first)
	}
}

func TestARunWhoseLeaseEndsHasFailed(t *testing.T) {
	r := archiveRig(t)
	expect := func(failed bool, c Command) {
		t.Helper()
		r.must(c)
		if problem := restored(t, r.m).Freeze().OffsiteCopies()[0].Problem; (problem != "") != failed {
			t.Errorf("after %+v the problem is %q", c, problem)
		}
	}
	first, second := r.must(&TakeLease{Seconds: 9}).ID, r.must(&TakeLease{Seconds: 9}).ID
	r.refused(dfs.NotFound, &ReportOutcome{Path: dfs.Root, Target: "t"})
	expect(false, &ReportOffsite{Path: dfs.Root, Target: "t"})
	expect(false, &ReportOutcome{Path: dfs.Root, Target: "t", Lease: first})
	expect(true, &EndLease{first})
	expect(true, &ReportOutcome{Path: dfs.Root, Target: "t", Lease: second})
	expect(false, &ReportOutcome{Path: dfs.Root, Target: "t"})
	expect(false, &EndLease{second})
	r.refused(dfs.Invalid, &ReportOutcome{Path: dfs.Root, Target: "t", Problem: "\x1b[2J"})
}
