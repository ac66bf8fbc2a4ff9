package fsm

import (
	"cmp"
	"fmt"
	"testing"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

// homesRig has the snapshot monday of /home. In the snapshot sunday, /home/alice was another directory.
func homesRig(t *testing.T, levels ...uint64) (*rig, access.Caller) {
	r := securedRig(t)
	for _, level := range levels {
		r.raiseTo(level)
	}
	r.must(r.empty("/home/alice/of-the-first-alice", false))
	r.must(&TakeSnapshot{r.path("/home"), "sunday"})
	r.must(r.move("/home/alice", "/former"))
	for _, name := range []string{"/home/alice/sub/f", "/home/alice2/f", "/home/bob/f", "/home/f"} {
		r.must(r.empty(name, false))
	}
	r.must(&TakeSnapshot{r.path("/home"), "monday"})
	r.must(&TakeSnapshot{dfs.Root, "all"})
	r.must(&Delete{Path: r.path("/home/alice/sub"), Recursive: true})
	return r, r.key("alice", "write:/home/alice")
}

func (r *rig) listsNames(by access.Caller, dir, want string) {
	r.t.Helper()
	entries, _, err := r.view(by).List(r.path(dir), "", 100)
	got := string(dfs.CodeOf(err))
	for _, e := range entries {
		got += fmt.Sprint(e.Name, ";")
	}
	if got != want {
		r.t.Errorf("%s lists %s as %q, want %q", by.Key, dir, got, want)
	}
}

func TestAKeyReadsOnlyItsOwnDirectoryInASnapshotAbove(t *testing.T) {
	r, alice := homesRig(t, MaxLevel)
	const own = "/home/.snapshot/monday/alice/sub/f"
	for name, want := range map[string]dfs.Code{
		own: "", "/.snapshot/all/home/alice/sub/f": "",
		"/home/.snapshot/monday/alice2/f": dfs.NotFound, "/home/.snapshot/monday/bob/f": dfs.NotFound, "/home/.snapshot/monday/f": dfs.NotFound,
		"/home/.snapshot/sunday/alice/of-the-first-alice": dfs.NotFound, "/home/.snapshot/alice/sub/f": dfs.NotFound, "/home/.snapshot": dfs.NotFound,
	} {
		r.opens(alice, want, name)
	}
	for dir, want := range map[string]string{
		"/home/.snapshot": "monday;", "/home/.snapshot/monday": "alice;", "/home/.snapshot/monday/alice": "sub;", "/.snapshot/all": "home;", "/.snapshot/all/home": "alice;",
		"/home/.snapshot/sunday": "not_found", "/home/.snapshot/monday/bob": "not_found", "/home/bob/.snapshot": "not_found",
	} {
		r.listsNames(alice, dir, want)
	}
	if err := r.view(alice).Keys(r.path("/home/.snapshot/monday"), "", "", false, func(Entry) bool { return true }); dfs.CodeOf(err) != dfs.NotFound {
		t.Errorf("a walk of the whole snapshot: %v", err)
	}
	r.as(alice, "", &Copy{From: r.path(own), To: r.path("/home/alice/back")})
	for _, from := range []string{"/home/.snapshot/monday", "/home/.snapshot/monday/bob", "/home/.snapshot/sunday/alice"} {
		r.as(alice, dfs.NotFound, &Copy{From: r.path(from), To: r.path("/home/alice/loot"), Recursive: true})
	}
	r.as(alice, dfs.NotFound, &DeleteSnapshot{r.path("/home"), "monday"})

	r.opens(r.key("reader", "read:/home/alice"), dfs.NotFound, own)
	r.opens(r.key("dropper", "add:/home/alice"), dfs.NotFound, own)
	r.opens(stranger, dfs.Unauthenticated, own)

	// The directory of a successor has no past.
	r.must(r.move("/home/alice", "/second"))
	r.mkdir("/home/alice")
	r.opens(alice, dfs.NotFound, own)
	r.listsNames(alice, "/home/.snapshot", "not_found")
}

func TestADenyBindsAKeyInASnapshotAbove(t *testing.T) {
	r := securedRig(t)
	r.raiseTo(MaxLevel)
	r.must(&CreateBucket{Path: r.path("/s3/b")})
	r.must(r.empty("/s3/b/secret/f", false))
	r.must(r.empty("/s3/b/open/f", false))
	r.must(r.setting(iam.SettingPolicy, policy("Allow * s3:GetObject b/*", "Deny * s3:GetObject b/secret*")))
	r.must(&TakeSnapshot{r.path("/s3"), "s"})
	bob := r.key("bob", "write:/s3/b", "write:/out")
	r.opens(bob, "", "/s3/.snapshot/s/b/open/f")
	r.opens(bob, dfs.Forbidden, "/s3/.snapshot/s/b/secret/f")
	r.as(bob, dfs.Forbidden, &Copy{From: r.path("/s3/.snapshot/s/b"), To: r.path("/out/b"), Recursive: true})
}

func TestAnUpgradeKeepsTheSnapshotsAboveHidden(t *testing.T) {
	const own = "/home/.snapshot/monday/alice/sub/f"
	r, alice := homesRig(t, dfs.MendingLevel)
	r.opens(alice, dfs.NotFound, own)
	r.raiseTo(MaxLevel)
	r.opens(alice, dfs.NotFound, own)
	r.as(alice, dfs.NotFound, &Copy{From: r.path(own), To: r.path("/home/alice/back")})
	for _, step := range []struct {
		value string
		want  dfs.Code
	}{{"true", ""}, {"false", dfs.NotFound}, {"", ""}} {
		values, revision := r.m.Freeze().Config()
		r.must(&SetConfig{Revision: revision, Values: clusterconfig.Table(values).Set(clusterconfig.SnapshotSelfService, step.value, false)})
		r.opens(alice, step.want, own)
	}
}

func TestAKeyRestoresWhatAnAdminHasDeletedInItsDirectory(t *testing.T) {
	const file = "/home/alice/sub/f"
	remove := func(r *rig, name string) Command {
		return &Delete{Path: r.path(name), Recursive: true, Conditions: &DeleteConditions{Trash: true}}
	}
	for _, test := range []struct {
		name, grant string // the latter of who deletes
		level       uint64
		then        func(r *rig)
		want        dfs.Code
	}{
		{"by an admin", "admin", MaxLevel, func(*rig) {}, ""},
		{"with its directory", "admin", MaxLevel, func(r *rig) { r.must(remove(r, "/home/alice/sub")) }, ""},
		{"by a colleague", "write:/home", MaxLevel, func(*rig) {}, dfs.NotFound},
		{"before the upgrade", "admin", dfs.Level012 - 1, func(*rig) {}, dfs.NotFound},
		{"of a predecessor", "admin", MaxLevel, func(r *rig) {
			r.must(r.move("/home/alice", "/former"))
			r.mkdir("/home/alice")
		}, dfs.NotFound},
		{"in a private directory", "admin", MaxLevel, func(r *rig) { r.must(r.setAs("/home/alice/sub", "mode=700 uid=7")) }, dfs.NotFound},
		{"in a private directory that is gone", "admin", MaxLevel, func(r *rig) {
			r.must(r.setAs("/home/alice/sub", "mode=700 uid=7"))
			r.must(remove(r, "/home/alice/sub"))
		}, dfs.NotFound},
	} {
		t.Run(test.name, func(t *testing.T) {
			r := securedRig(t)
			r.raiseTo(test.level)
			alice, bob := r.key("alice", "write:/home/alice"), r.key("bob", "write:/home/bob")
			r.must(r.empty(file, false))
			r.as(r.key("other", test.grant), "", remove(r, file))
			id := r.lastTrashed()
			test.then(r)
			r.as(bob, dfs.NotFound, &Restore{id, r.path("/home/bob/f")})
			r.as(alice, cmp.Or(test.want, dfs.Forbidden), &EmptyTrash{[]string{id}})
			r.as(alice, test.want, &Restore{id, r.path("/home/alice/f")})
		})
	}
}
