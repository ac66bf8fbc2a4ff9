package fsm

import (
	"maps"
	"testing"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

// originsRig is policyRig with bob, who may write everywhere and is denied reading b/secret*.
func originsRig(t *testing.T) (*rig, access.Caller) {
	r := policyRig(t)
	r.raiseTo(dfs.OriginsLevel)
	r.must(r.setting(iam.SettingPolicy, policy("Allow * s3:GetObject b/*", "Deny * s3:GetObject b/secret*", "Allow drop s3:PutObject b/*")))
	return r, r.key("bob", "write:/")
}

func (r *rig) opens(by access.Caller, want dfs.Code, name string) {
	r.t.Helper()
	if _, err := r.view(by).File(Target{Path: r.path(name)}); dfs.CodeOf(err) != want {
		r.t.Errorf("%+v opens %s: %v; want %q", by, name, err, want)
	}
}

// purgeAndRestart drops all that nothing holds.
func (r *rig) purgeAndRestart() {
	r.purgeAll()
	r.m = restored(r.t, r.m)
}

func TestADenyCoversParts(t *testing.T) {
	r, bob := originsRig(t)
	p := r.path
	const dir, part = "/s3/b/.multipart/secret", "/s3/b/.multipart/secret/1"
	for _, name := range []string{"secret", "open"} {
		r.must(&Mkdir{p("/s3/b/.multipart/" + name), true, &MkdirConditions{Attributes: attributes(t, dfs.AttrUploadKey, name+"/big", dfs.AttrInitiator, "drop")}})
		r.must(r.empty("/s3/b/.multipart/"+name+"/1", false))
	}
	r.must(&TakeSnapshot{p("/s3"), "s"})
	r.must(&TakeSnapshot{p("/s3/b/.multipart"), "s"})
	r.opens(bob, "", "/s3/b/.multipart/open/1")
	r.opens(stranger, dfs.Unauthenticated, "/s3/b/.multipart/open/1")
	for _, name := range []string{part, "/s3/.snapshot/s/b/.multipart/secret/1", "/s3/b/.multipart/.snapshot/s/secret/1"} {
		r.opens(bob, dfs.Forbidden, name)
		r.opens(stranger, dfs.Unauthenticated, name)
	}
	drop := r.key("drop")
	for context, want := range map[iam.Context]dfs.Code{"": "", "operation=CompleteMultipartUpload": "", "time=1": "", "address=192.0.2.1": dfs.Forbidden} {
		drop.Context = context
		r.opens(drop, want, part)
	}
	upload := r.as(bob, "", &BeginUpload{p("/out"), 1, testChunkSize, true, nil, new(dfs.Conditions)}).Upload
	for _, c := range []Command{
		r.move(part, "/out"), r.move(dir, "/out"), r.move("/s3/b/.multipart", "/out"), &Link{Target{Path: p(part)}, p("/out")}, &Adopt{Upload: upload, Source: Target{Path: p(part)}},
		&SetAttributes{Path: r.path(dir), Set: attributes(t, dfs.AttrUploadKey, "open/big")}, r.putWith("/s3", "b/.multipart/secret/", dfs.AttrInitiator, "bob"),
	} {
		r.as(bob, dfs.Forbidden, c)
	}
	r.as(bob, "", &Delete{Path: p(dir), Conditions: &DeleteConditions{Prune: true}}) // it loses its attributes
	r.opens(bob, dfs.Forbidden, part)
	r.as(bob, "", r.toTrash(part))
	r.must(&SetAttributes{Path: r.path(dir), Set: attributes(t, dfs.AttrUploadKey, "open/big")})
	r.as(bob, dfs.Forbidden, &Restore{r.lastTrashed(), p(part)})
}

func TestADenyOutlivesThePathOfItsBucket(t *testing.T) {
	for name, leave := range map[string]func(*rig) Command{
		"renamed": func(r *rig) Command { return r.move("/s3/b", "/elsewhere") },
		"trashed": func(r *rig) Command { return r.toTrash("/s3/b") },
		"deleted": func(r *rig) Command { return &Delete{Path: r.path("/s3/b"), Recursive: true} },
	} {
		t.Run("trash/"+name, func(t *testing.T) {
			r, bob := originsRig(t)
			r.as(bob, "", r.toTrash("/s3/b/open"))
			open := r.lastTrashed()
			r.as(bob, "", r.toTrash("/s3/b/secret/f"))
			secret := r.lastTrashed()
			r.must(leave(r))
			r.purgeAndRestart()
			r.as(bob, dfs.Forbidden, &Restore{secret, r.path("/s3/b/secret/f")})
			r.as(bob, dfs.Forbidden, &Restore{secret, r.path("/out")})
			r.as(bob, "", &Restore{open, r.path("/out")})
		})
		t.Run("snapshot/"+name, func(t *testing.T) {
			r, bob := originsRig(t)
			r.must(&SetAttributes{Path: r.path("/s3/b"), Set: attributes(t, dfs.AttrCORS, "removed later")})
			r.must(&TakeSnapshot{r.path("/s3"), "s"})
			r.must(&SetAttributes{Path: r.path("/s3/b"), Remove: []string{dfs.AttrCORS}})
			r.must(&SetBucket{r.path("/s3/b"), dfs.BucketConfig{Versioning: dfs.VersioningEnabled}})
			r.must(leave(r))
			r.purgeAndRestart()
			r.opens(bob, dfs.Forbidden, "/s3/.snapshot/s/b/secret/f")
			r.opens(bob, "", "/s3/.snapshot/s/b/open/f")
			r.as(bob, dfs.Forbidden, &Copy{From: r.path("/s3/.snapshot/s"), To: r.path("/out"), Recursive: true})

			restore := &Copy{From: r.path("/s3/.snapshot/s/b"), To: r.path("/s3/b"), Recursive: true, Limit: 99}
			restore.Job = r.must(restore).ID
			r.must(restore)
			r.opens(bob, dfs.Forbidden, "/s3/b/secret/f")
			config, _, err := r.view(bob).Bucket(restore.To)
			if left := r.view(bob).at(restore.To).Attributes(); err != nil || config.Versioning != dfs.VersioningEnabled || left != "" {
				t.Errorf("the restored bucket has %+v and %q: %v", config, left, err)
			}

			r.must(&DeleteSnapshot{r.path("/s3"), "s"})
			r.purgeAndRestart()
			s := r.m.Freeze()
			if versioned := maps.Collect(s.tree.VersionedBuckets); name == "deleted" && (s.buckets.Len() != 1 || len(versioned) != 1) {
				t.Errorf("%d buckets have settings, and %d versioning", s.buckets.Len(), len(versioned))
			}
		})
	}
}

func TestADenyCoversAnAlias(t *testing.T) {
	r, bob := originsRig(t)
	r.must(r.putWith("/s3/b", "secrets"))
	r.as(bob, "", r.putWith("/s3/b", "secrets/x")) // the object makes way for a directory
	r.as(bob, "", &Delete{Path: r.path("/s3/b/secrets"), Recursive: true})
	r.as(bob, "", &DeleteObject{ObjectRef: r.keyRef("secrets"), Trash: true})
	r.as(bob, dfs.Forbidden, &Restore{r.lastTrashed(), r.path("/out")})
}

func TestAReplacedAliasStaysDenied(t *testing.T) {
	const plain, alias = "/s3/b/secrets", "/s3/b/~s3~secrets"
	for name, replace := range map[string]func(*rig) []Command{
		"upload": func(r *rig) []Command { return []Command{r.toTrash(plain), r.empty(plain, false)} },
		"rename": func(r *rig) []Command { return []Command{r.toTrash(plain), r.move("/t1/f", plain)} },
		"rename of its link": func(r *rig) []Command {
			return []Command{r.toTrash(plain), &Link{Target{Path: r.path(alias)}, r.path("/link")}, r.move("/link", plain)}
		},
		"exchange": func(r *rig) []Command { return []Command{&ExchangeNames{r.ref("/t1/f"), r.ref(plain)}} },
	} {
		t.Run(name, func(t *testing.T) {
			r, bob := originsRig(t)
			r.must(r.putWith("/s3/b", "secrets"))
			r.must(r.putWith("/s3/b", "secrets/x"))
			r.opens(bob, dfs.Forbidden, alias)
			for _, c := range replace(r) {
				r.must(c)
			}
			r.purgeAndRestart()
			r.opens(bob, dfs.NotFound, alias)
			r.as(bob, dfs.NotFound, &Restore{r.lastTrashed(), r.path("/out")})
			r.must(&Restore{r.lastTrashed(), r.path("/out")})
			r.opens(bob, "", "/out")
		})
	}
}

func TestPartsDoNotHoldALockedBucket(t *testing.T) {
	for level, want := range map[uint64]dfs.Code{GrantsLevel: dfs.Retained, dfs.OriginsLevel: ""} {
		r := savesRig(t, level)
		for _, bucket := range []string{"/parts", "/both"} {
			r.mkdir(bucket)
			r.must(&SetBucket{r.path(bucket), dfs.BucketConfig{Versioning: dfs.VersioningEnabled, ObjectLock: true}})
			r.must(r.empty(bucket+"/.multipart/id/1", false))
		}
		r.must(r.putWith("/both", ".multipart/id/2"))
		r.refused(dfs.Retained, r.toTrash("/both"))
		r.as(access.Caller{}, want, r.toTrash("/parts"))
	}
}
