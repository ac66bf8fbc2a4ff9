package fsm

import (
	"fmt"
	"slices"
	"testing"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

var sealed = access.Sealed{Text: "sealed", By: "f1"}

func grants(t testing.TB, texts ...string) []dfs.Grant {
	t.Helper()
	all, err := dfs.ParseGrants(texts)
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// securedRig has a secret, and a file in each of two directories with similar names.
func securedRig(t testing.TB) *rig {
	r := newRig(t)
	r.raiseTo(AccessLevel)
	r.must(&UseSecret{Fingerprint: "f1", Certificate: "c1"})
	r.must(r.empty("/t1/f", false))
	r.must(r.empty("/t12/f", false))
	return r
}

func (r *rig) empty(text string, overwrite bool) *PutFile {
	return &PutFile{Path: r.path(text), Overwrite: overwrite, Replication: 1, ChunkSize: testChunkSize}
}

func (r *rig) key(id dfs.KeyID, granted ...string) access.Caller {
	return access.Caller{Key: id, Generation: r.must(&AddKey{ID: id, Secret: sealed, Root: dfs.Root, Grants: grants(r.t, granted...)}).Index}
}

// as applies a command for a key, and expects a code.
func (r *rig) as(by access.Caller, want dfs.Code, c Command) Result {
	r.t.Helper()
	result, err := r.applyAsked(RequestInfo{By: by}, c)
	if dfs.CodeOf(err) != want {
		r.t.Errorf("%s: %T %+v: %v; want %q", by.Key, c, c, err, want)
	}
	return result
}

func (r *rig) view(by access.Caller) View {
	v, err := r.m.Freeze().As(by)
	if err != nil {
		r.t.Fatal(err)
	}
	return v
}

func TestWhatGrantsAllow(t *testing.T) {
	const no, hidden = dfs.Forbidden, dfs.NotFound
	for grant, want := range map[string]struct{ read, add, change dfs.Code }{
		"read:/t1": {"", no, no}, "add:/t1": {hidden, "", no}, "write:/t1": {}, "own:/t1": {}, "admin": {},
		"metrics": {hidden, hidden, hidden}, "write:/t12": {hidden, hidden, hidden}, "write:/t": {hidden, hidden, hidden},
	} {
		r := securedRig(t)
		k := r.key("k", grant)
		_, stat := r.view(k).Stat(r.path("/t1/f"))
		_, file := r.view(k).File(Target{Path: r.path("/t1/f")})
		listed, _, _ := r.view(k).List(r.path("/t1"), "", 9)
		if dfs.CodeOf(stat) != want.read || dfs.CodeOf(file) != want.read || (len(listed) > 0) != (want.read == "") {
			t.Errorf("%s reads: %v, %v, %v", grant, stat, file, listed)
		}
		r.as(k, want.add, &Mkdir{Path: r.path("/t1/d")})
		r.as(k, want.add, r.empty("/t1/new", true))
		r.as(k, want.add, &BeginUpload{Path: r.path("/t1/up"), Replication: 1, ChunkSize: testChunkSize})
		r.as(k, want.change, &BeginUpload{Path: r.path("/t1/f"), Overwrite: true, Replication: 1, ChunkSize: testChunkSize})
		r.as(k, want.change, r.empty("/t1/f", true))
		r.as(k, want.change, &SetReplication{Path: r.path("/t1/f"), Replication: 2})
		r.as(k, want.change, &Rename{From: r.path("/t1/f"), To: r.path("/t1/g")})
		r.as(k, want.change, &Delete{Path: r.path("/t1"), Recursive: true})
	}
}

func TestKeyWithoutGrantsChangesNothing(t *testing.T) {
	r := securedRig(t)
	r.key("alice", "write:/")
	v := r.view(r.key("nobody"))
	for _, c := range everyCommand(t) {
		_, own := c.(*AssumeRole) // a credential of the same key, which a bucket policy may name
		if permitted := v.Permit(c) == nil; permitted != own {
			t.Errorf("it may ask for %T: %t", c, permitted)
		}
	}
}

// etcd CVE-2026-44283: the rejection of a change is the same whatever stands at the path.
func TestRefusalsTellNothing(t *testing.T) {
	r := securedRig(t)
	k := r.key("k", "write:/t1")
	responses := func() (all []string) {
		for _, text := range []string{"/t12", "/t12/f", "/t12/f/below"} {
			p := r.path(text)
			for _, c := range []Command{
				&Mkdir{Path: p}, r.empty(text, false), &Delete{Path: p}, &SetReplication{Path: p, Replication: 1},
				&Rename{From: r.path("/t1/f"), To: p}, &Rename{From: p, To: r.path("/t1/g")},
			} {
				_, err := r.applyAsked(RequestInfo{By: k}, c)
				all = append(all, fmt.Sprint(err))
			}
			_, base := r.view(k).Base(begin(p, 0))
			_, _, list := r.view(k).List(p, "", 9)
			all = append(all, fmt.Sprint(base, list))
		}
		return all
	}
	with := responses()
	_, err := r.apply(&Delete{Path: r.path("/t12"), Recursive: true})
	if without := responses(); err != nil || !slices.Equal(with, without) {
		t.Errorf("the answers differ (%v):\n%q\n%q", err, with, without)
	}
}

func TestListsShowTheWayToGrants(t *testing.T) {
	r := securedRig(t)
	v := r.view(r.key("k", "add:/t1/b/deep", "write:/t1/a", "read:/t1/missing", "read:/t1/f/below"))
	first, more, err := v.List(r.path("/t1"), "", 1)
	rest, end, _ := v.List(r.path("/t1"), "a", 9)
	if err != nil || len(first) != 1 || first[0].Name != "a" || !more || len(rest) != 1 || rest[0].Name != "b" || end {
		t.Errorf("%v %v, %v", first, rest, err)
	}
	var names []string
	err = v.Names(r.path("/t1"), "", func(name string, _ dfs.Attributes) bool {
		names = append(names, name)
		return true
	})
	if err != nil || !slices.Equal(names, []string{"a", "b"}) {
		t.Errorf("the names are %v: %v", names, err)
	}
}

func TestUploadFollowsItsKey(t *testing.T) {
	r := securedRig(t)
	alice, bob := r.key("alice", "write:/t1"), r.key("bob", "write:/")
	id := r.as(alice, "", &BeginUpload{Path: r.path("/t1/d/up"), Replication: 1, ChunkSize: testChunkSize}).Upload
	commit := &Commit{Upload: id, Final: true}
	for _, c := range []Command{&AddChunks{Upload: id}, commit, &AbortUpload{Upload: id}} {
		r.as(bob, dfs.NotFound, c)
	}
	r.must(&Rename{From: r.path("/t1/d"), To: r.path("/elsewhere")})
	r.as(alice, dfs.Forbidden, commit)
	r.must(&Rename{From: r.path("/elsewhere"), To: r.path("/t1/d")})
	renewed := r.must(&RenewKey{ID: "alice", Secret: sealed})
	r.as(alice, dfs.Unauthenticated, commit) // revoked in flight
	r.as(access.Caller{Key: "alice", Generation: renewed.Index}, "", commit)
}

func TestOwnersMakeNarrowerKeys(t *testing.T) {
	r := securedRig(t)
	owner := r.key("owner", "own:/t1", "write:/t12")
	r.key("other", "read:/t1")
	for _, grant := range []string{"read:/", "read:/t12", "own:/t1", "admin", "metrics"} {
		r.as(owner, dfs.Forbidden, &AddKey{ID: "made", Secret: sealed, Root: dfs.Root, Grants: grants(t, grant)})
	}
	for _, c := range []Command{&RemoveKey{"other"}, &RenewKey{"other", sealed}, &ChangeGrants{ID: "owner", Given: grants(t, "admin")}, &ChangeGrants{ID: dfs.Anonymous}} {
		r.as(owner, dfs.NotFound, c)
	}
	made := access.Caller{Key: "made", Generation: r.as(owner, "", &AddKey{ID: "made", Secret: sealed, Root: dfs.Root, Grants: grants(t, "write:/t1/a")}).Index}
	r.as(owner, dfs.Forbidden, &ChangeGrants{ID: "made", Given: grants(t, "admin")})
	r.as(made, "", r.empty("/t1/a/f", true))
	r.must(&ChangeGrants{ID: "owner", Revoked: grants(t, "own:/t1")})
	r.as(made, dfs.NotFound, r.empty("/t1/a/f", true))
	r.must(&RemoveKey{"owner"})
	r.as(made, dfs.Unauthenticated, r.empty("/t1/a/f", true))
	r.refused(dfs.Invalid, &ChangeGrants{ID: dfs.Anonymous, Given: grants(t, "add:/")})
}

func TestSecretsOnlyMoveOn(t *testing.T) {
	r := securedRig(t)
	r.refused(dfs.Conflict, &DropSecret{"f1"})
	r.refused(dfs.Conflict, &UseSecret{Fingerprint: "f2"})
	r.must(&UseSecret{Fingerprint: "f2", Previous: "f1"})
	r.refused(dfs.Conflict, &UseSecret{Fingerprint: "f1", Previous: "f2"})
	r.refused(dfs.Conflict, &AddKey{ID: "late", Secret: sealed, Root: dfs.Root})
	r.must(&UseSecret{Fingerprint: "f3", Previous: "f2"})
	r.must(&DropSecret{"f2"})
	if s := r.m.Policy().Secrets; !s[0].Dropped || !s[1].Dropped || s[2].Dropped {
		t.Errorf("%+v", s)
	}
}

func TestThiefAndReplacementAskForOneID(t *testing.T) {
	r := securedRig(t)
	for _, c := range []Command{&EnrollNode{"dn1", "aa"}, &RevokeNode{"dn1"}, &EnrollNode{"dn1", "bb"}, &EnrollNode{"dn1", "aa"}} {
		r.must(c)
	}
	r.refused(dfs.Conflict, &AllowNode{ID: "dn1"})
	r.must(&AllowNode{ID: "dn1", Key: "b"})
	if e, _ := r.m.Policy().Node("dn1"); e.Key != "bb" || len(e.Waiting) > 0 {
		t.Errorf("%+v", e)
	}
}
