package fsm

import (
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

func (r *rig) move(from, to string) Command { return &Rename{From: r.path(from), To: r.path(to)} }

func (r *rig) toTrash(text string) Command {
	return &Delete{r.path(text), true, &DeleteConditions{Trash: true}}
}

func TestAWriterOwnsBucketsOnlyWhereBucketsAre(t *testing.T) {
	r := policyRig(t)
	writer, p := r.key("writer", "write:/", "buckets:/other"), r.path
	r.mkdir("/s3/plain")
	lock := dfs.BucketConfig{Versioning: dfs.VersioningEnabled, ObjectLock: true}
	for dir, want := range map[string]dfs.Code{"/s3": "", "/other": "", "/s3/b": dfs.Forbidden, "/s3/plain": dfs.Forbidden, "/t1": dfs.Forbidden} {
		r.as(writer, want, &CreateBucket{Path: p(dir + "/acl"), ACL: ":public-read"})
		r.as(writer, want, &CreateBucket{Path: p(dir + "/objects"), Ownership: iam.ObjectWriter})
		r.as(writer, "", &CreateBucket{Path: p(dir + "/public")})
		r.as(writer, want, &SetBucketAccess{p(dir + "/public"), iam.SettingPolicy, policy("Allow * s3:GetObject public/*")})
		r.as(writer, "", &CreateBucket{Path: p(dir + "/locked")})
		r.as(writer, want, &SetBucket{p(dir + "/locked"), lock})
	}
	r.as(r.key("adder", "add:/s3"), dfs.Forbidden, &CreateBucket{Path: p("/s3/added"), Ownership: iam.ObjectWriter})
	r.must(&Delete{Path: p("/other/locked")})
	for _, from := range []string{"/s3/acl", "/s3/objects", "/s3/public", "/s3/locked", "/other"} {
		r.as(writer, dfs.Forbidden, r.move(from, "/s3/b/in"))
		r.as(writer, "", r.toTrash(from))
		r.as(writer, dfs.Forbidden, &Restore{r.lastTrashed(), p("/s3/b/in")})
		r.as(writer, "", &Restore{r.lastTrashed(), p(from + "2")})
	}
	r.mkdir("/wide/sub")
	for name := range 26 { // more names than buckets
		r.must(r.empty("/wide/"+string(rune('A'+name)), false))
	}
	r.as(writer, "", r.move("/wide", "/t1/wide"))
	r.as(r.key("owner", "own:/"), "", r.move("/s3/public2", "/t1/wide/sub/public"))
	r.as(writer, dfs.Forbidden, r.move("/t1/wide", "/wide"))
}

func TestAnAdderReplacesNoVersion(t *testing.T) {
	r := policyRig(t)
	adder, p := r.key("adder", "add:/s3/b", "write:/t1"), r.path
	r.nodes(1)
	r.must(r.putWith("/s3/b", "open"))
	r.must(r.putWith("/s3/b", "/odd"))
	r.must(r.putWith("/t1", "/odd"))
	r.must(&Delete{Path: p("/s3/b/open"), Recursive: true}) // the object stays under its alias
	r.must(&SetBucket{p("/s3/b"), dfs.BucketConfig{Versioning: dfs.VersioningEnabled}})
	r.must(&DeleteObject{ObjectRef: r.keyRef("secret/f")})
	r.must(&DeleteObject{ObjectRef: r.keyRef("/odd")})
	upload := r.as(adder, "", begin(p("/s3/b/secret/f"), 0)).Upload
	r.must(&SetBucket{p("/s3/b"), dfs.BucketConfig{Versioning: dfs.VersioningSuspended}})
	r.must(r.empty("/t1/g", false))
	r.as(adder, "", r.toTrash("/t1/g"))
	for _, c := range []Command{
		r.putWith("/s3/b", "secret/f"), r.putWith("/s3/b", "/odd"), r.empty("/s3/b/secret/f", false), r.empty("/s3/b/open", false),
		&Commit{Upload: upload, Final: true}, &MakeNode{At: r.ref("/s3/b/secret/f")}, &Restore{r.lastTrashed(), p("/s3/b/secret/f")},
		&Copy{From: p("/t1/f"), To: p("/s3/b/secret/f")}, &Copy{From: p("/t1/~s3~%2Fodd"), To: p("/s3/b/~s3~%2Fodd")},
	} {
		r.as(adder, dfs.Forbidden, c)
	}
	r.must(&DeleteObject{ObjectRef: r.keyRef("new")}) // a null delete marker holds nothing
	r.as(adder, "", r.putWith("/s3/b", "new"))
	r.as(r.key("writer", "write:/s3/b"), "", r.putWith("/s3/b", "secret/f"))
	r.must(r.setting(iam.SettingPolicy, policy("Allow adder s3:PutObject b//odd")))
	r.as(adder, "", r.putWith("/s3/b", "/odd"))
}

func TestACopyHasNoACL(t *testing.T) {
	atBothLevels(t, "copies", func(t *testing.T, level uint64) {
		r, _ := detourRig(t, level)
		if level >= GrantsLevel {
			r.must(&SetBucketAccess{r.path("/scratch"), iam.SettingOwnership, iam.ObjectWriter})
		}
		r.must(r.set("/scratch/d/sub/deep/file", dfs.AttrACL, ":public-read"))
		r.copyAll("/scratch/d/sub/deep/file", "/scratch/file")
		r.copyAll("/scratch/d/sub", "/scratch/tree")
		for name, want := range map[string]bool{"d/sub/deep/file": true, "file": level < GrantsLevel, "tree/deep/file": level < GrantsLevel} {
			if _, has := r.stat("/scratch/" + name).Attributes.Get(dfs.AttrACL); has != want {
				t.Errorf("%s has an ACL: %t", name, has)
			}
		}
	})
}

func TestAMoveBringsNoACLThatCouldNotBeSet(t *testing.T) {
	for setting, value := range map[iam.Setting]string{
		iam.SettingBlock: iam.Block{BlockPublicAcls: true}.String(), iam.SettingPolicy: policy("Deny * s3:PutObjectAcl b/*"),
	} {
		r := policyRig(t)
		writer := r.key("writer", "write:/")
		r.must(r.setting(iam.SettingOwnership, iam.ObjectWriter))
		r.must(r.setting(setting, value))
		r.as(writer, "", &CreateBucket{Path: r.path("/s3/own"), Ownership: iam.ObjectWriter})
		r.as(writer, "", r.putWith("/s3/own", "d/f", dfs.AttrACL, ":public-read"))
		r.as(writer, "", r.putWith("/s3/own", "g", dfs.AttrACL, ":public-read"))
		r.as(writer, "", r.toTrash("/s3/own/g"))
		r.as(writer, "", r.link("/t12/f", "/s3/own/link"))
		for _, c := range []Command{
			r.move("/s3/own/d/f", "/s3/b/in"), r.move("/s3/own/d", "/s3/b/in"), r.move("/t12/f", "/s3/b/in"), &MoveName{From: r.ref("/s3/own/d/f"), To: r.ref("/s3/b/in")},
			r.link("/s3/own/d/f", "/s3/b/in"), r.link("/s3/b/open/f", "/s3/own/out"), &Restore{r.lastTrashed(), r.path("/s3/b/in")},
		} {
			r.as(writer, dfs.Forbidden, c)
		}
		r.as(writer, "", r.move("/t1/f", "/s3/b/private"))
		r.must(r.setting(setting, ""))
		r.as(writer, "", r.move("/s3/own/d", "/s3/b/in"))
		r.reads(stranger, "", "in/f")
	}
}

func TestABucketIsNotChangedAsAnObject(t *testing.T) {
	for _, principal := range []string{"k", "-"} {
		r := policyRig(t)
		k, p := r.key("k", "write:/"), r.path
		deny := func(action string) {
			if text := policy("Deny " + principal + " s3:" + action + " b"); principal == "k" {
				r.must(r.setting(iam.SettingPolicy, text))
			} else {
				r.must(&ImportKey{ID: "k", Buckets: p("/s3"), Policy: &text})
			}
		}
		folder, prune := ObjectRef{Bucket: p("/s3"), Key: "b/"}, &DeleteConditions{Prune: true}
		r.must(r.putWith("/s3", "b/", dfs.AttrETag, "x"))
		for name, action := range directoryActions {
			r.must(r.set("/s3/b", name, "[]"))
			deny(action[len("s3:"):])
			for _, c := range []Command{
				&DeleteObject{ObjectRef: folder}, &UpdateObject{ObjectRef: folder, Remove: []string{name}}, &UpdateObject{ObjectRef: folder, Set: attributes(t, name, "x")},
				r.putWith("/s3", "b/"), &Delete{p("/s3/b"), false, prune},
			} {
				r.as(k, dfs.Forbidden, c)
			}
			r.as(k, "", r.putWith("/s3/b", "dir/", dfs.AttrETag, "x", dfs.AttrTags, "a=b"))
			r.as(k, "", &DeleteObject{ObjectRef: r.keyRef("dir/")})
		}

		deny("PutLifecycleConfiguration")
		r.mkdir("/t1/ruled")
		r.as(k, "", r.set("/t1/ruled", dfs.AttrLifecycle, "[]"))
		for _, c := range []Command{r.set("/s3", dfs.AttrLifecycle, "[]"), r.move("/t1", "/s3/b/in"), r.move("/t1/ruled", "/s3/b/in")} {
			r.as(k, dfs.Forbidden, c)
		}
		r.as(k, "", r.move("/t12", "/s3/b/in"))

		r.must(&Delete{Path: p("/s3/b"), Recursive: true})
		r.mkdir("/s3/b")
		deny("DeleteBucket")
		r.as(k, dfs.Forbidden, &DeleteObject{ObjectRef: folder})
		for _, last := range []Command{&Delete{p("/s3/b/f"), false, prune}, &DeleteObject{Bucket: p("/s3"), Key: "b/f"}} {
			r.must(r.putWith("/s3/b", "f"))
			r.must(&Delete{p("/s3/b"), false, prune}) // makes it implicit
			if r.as(k, "", last); !r.exists("/s3/b") {
				t.Fatalf("%T has pruned the bucket", last)
			}
		}
	}
}

func TestNoTagsComeWhereTheyAreDenied(t *testing.T) {
	r := policyRig(t)
	writer, p := r.key("writer", "write:/"), r.path
	r.must(r.setting(iam.SettingPolicy, policy(`Deny * s3:PutObjectTagging b/* {"StringNotEquals":{"s3:RequestObjectTag/class":"plain"}}`)))
	for tags, want := range map[string]dfs.Code{"class=public": dfs.Forbidden, "class=plain": "", "": ""} {
		key, set := "k"+tags, attributes(t, dfs.AttrTags, tags, dfs.AttrETag, "x")
		to := "/s3/b/" + key
		put, late := r.empty(to+"1", false), begin(p(to+"2"), 0)
		put.Conditions, late.Conditions = &dfs.Conditions{Attributes: set}, new(dfs.Conditions)
		r.must(r.putWith("/t1", "g", dfs.AttrTags, tags))
		r.must(r.putWith("/t1", "h", dfs.AttrTags, tags))
		r.as(writer, "", r.toTrash("/t1/h"))
		for _, c := range []Command{
			r.putWith("/s3/b", key, dfs.AttrTags, tags), put, &Commit{Upload: r.as(writer, "", late).Upload, Final: true, Conditions: put.Conditions},
			&Mkdir{p("/s3/b/.multipart/" + key), true, &MkdirConditions{Attributes: attributes(t, dfs.AttrUploadKey, key, dfs.AttrTags, tags)}},
			&Mkdir{p(to + "3"), false, &MkdirConditions{Attributes: set}}, &MakeNode{At: r.ref(to + "4"), Attributes: set},
			&Copy{From: p("/t1/g"), To: p(to + "5")}, r.move("/t1/g", to+"6"), &Restore{r.lastTrashed(), p(to + "7")},
		} {
			r.as(writer, want, c)
		}
	}
	tree := &Copy{From: p("/t1"), To: p("/s3/b/in"), Recursive: true, Limit: 99}
	tree.Job = r.as(writer, "", tree).ID // its last step is judged
	for _, c := range []Command{tree, r.move("/t1", "/s3/b/in"), r.link("/t1/f", "/s3/b/in"), r.link("/s3/b/open/f", "/out")} {
		r.as(writer, dfs.Forbidden, c)
	}
}
