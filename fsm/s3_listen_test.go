package fsm

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

func listenRig(t *testing.T) *rig {
	r := securedRig(t)
	r.raiseTo(MaxLevel)
	r.must(&CreateBucket{Path: r.path("/s3/box")})
	return r
}

func (r *rig) bucketPolicy(dir, statement string) {
	r.must(&SetBucketAccess{r.path(dir), iam.SettingPolicy, policy(statement)})
}

func (r *rig) listener() *Listener {
	return &Listener{Root: r.path("/s3"), Dir: r.path("/s3/box"), Events: []string{iam.ObjectPut}}
}

func (r *rig) keyPolicy(id dfs.KeyID, statements ...string) {
	r.must(&ImportKey{ID: id, Buckets: r.path("/s3"), Policy: new(policy(statements...))})
}

// Each row keeps a caller from hearing, and returns how it gets the right later.
func TestNobodyHearsAnEventFromBeforeItsRight(t *testing.T) {
	const public = "Allow * s3:* *"
	type later = func() access.Caller
	for name, prepare := range map[string]func(*rig) later{
		"a bucket policy": func(r *rig) later {
			return func() access.Caller { r.bucketPolicy("/s3/box", public); return stranger }
		},
		"a public grant": func(r *rig) later {
			return func() access.Caller {
				r.must(&ChangeGrants{ID: dfs.Anonymous, Given: grants(r.t, "read:/s3/box")})
				return stranger
			}
		},
		"a new key": func(r *rig) later {
			return func() access.Caller { return r.key("k", "admin") }
		},
		"a grant": func(r *rig) later {
			k := r.key("k")
			return func() access.Caller { r.must(&ChangeGrants{ID: "k", Given: grants(r.t, "read:/s3/box")}); return k }
		},
		"a deny of the key that ends": func(r *rig) later {
			k := r.key("k", "read:/s3")
			r.keyPolicy("k", "Deny - s3:GetObject box/*")
			return func() access.Caller { r.keyPolicy("k", "Deny - s3:GetObject other/*"); return k }
		},
		"a key that is enabled": func(r *rig) later {
			k := r.key("k", "read:/s3")
			r.must(&DisableKey{ID: "k", Disabled: true})
			return func() access.Caller { r.must(&DisableKey{ID: "k"}); return k }
		},
		"another key of the same name": func(r *rig) later {
			r.key("k", "read:/s3")
			return func() access.Caller { r.must(&RemoveKey{ID: "k"}); return r.key("k", "read:/s3") }
		},
		"a date that has come": func(r *rig) later {
			r.bucketPolicy("/s3/box", fmt.Sprintf(`%s {"NumericGreaterThan":{"aws:EpochTime":%d}}`, public, r.now.Unix()+30))
			return func() access.Caller {
				r.now = r.now.Add(time.Minute)
				return access.Caller{Key: dfs.Anonymous, Context: iam.Context("").At(r.now)}
			}
		},
		"a public bucket that takes the name": func(r *rig) later {
			r.must(&CreateBucket{Path: r.path("/s3/open")})
			r.bucketPolicy("/s3/open", public)
			return func() access.Caller {
				r.must(&Rename{From: r.path("/s3/box"), To: r.path("/s3/old")})
				r.must(&Rename{From: r.path("/s3/open"), To: r.path("/s3/box")})
				return stranger
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := listenRig(t)
			permit := prepare(r)
			since := r.m.history.End().String()
			r.must(r.empty("/s3/box/before", false))
			by := permit()
			r.must(r.empty("/s3/box/after", false))
			for caller, want := range map[access.Caller][]string{by: {"after"}, {}: {"before", "after"}} {
				heard, _, err := r.m.Listen(caller, r.listener(), since)
				var got []string
				for _, e := range heard {
					got = append(got, e.Key)
				}
				if err != nil || !slices.Equal(got, want) {
					t.Errorf("%q hears %q, %v; want %q", caller.Key, got, err, want)
				}
			}
		})
	}
}

func TestAGapFromBeforeARightRevealsNoName(t *testing.T) {
	r := listenRig(t)
	for i := range maxAnnounced + 1 {
		r.must(r.empty(fmt.Sprint("/large/", i), false))
	}
	early, since := r.key("early", "read:/s3/box"), r.m.history.End().String()
	r.must(&Rename{From: r.path("/large"), To: r.path("/s3/box/large")})
	for by, want := range map[access.Caller]dfs.Code{early: dfs.TooLate, r.key("late", "read:/s3/box"): ""} {
		if _, _, err := r.m.Listen(by, r.listener(), since); dfs.CodeOf(err) != want {
			t.Errorf("%s: %v; want %q", by.Key, err, want)
		}
	}
}

func TestARenewedTemporaryCredentialMissesNoEvent(t *testing.T) {
	r := listenRig(t)
	app, since := r.key("app", "read:/s3/box"), r.m.history.End().String()
	r.must(r.empty("/s3/box/between", false))
	renewed := r.holder(r.as(app, "", &AssumeRole{r.newTemporary("")}))
	if heard, _, err := r.m.Listen(renewed, r.listener(), since); len(heard) != 1 || err != nil {
		t.Errorf("it hears %v, %v", heard, err)
	}
}
