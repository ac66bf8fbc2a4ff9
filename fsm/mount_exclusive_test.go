package fsm

import (
	"bytes"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/fsm/lease"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func exclusiveRig(t *testing.T) *rig {
	r := securedRig(t)
	r.raiseTo(SessionLevel)
	r.mkdir("/v/data/below")
	r.mkdir("/v/other")
	return r
}

// mountExclusively returns the caller that the mount is from then on.
func (r *rig) mountExclusively(by access.Caller, dir, owner string) access.Caller {
	r.t.Helper()
	by.Session = dfs.Session{Token: r.as(by, "", &OpenExclusiveSession{r.path(dir), owner, 30}).ID, Exclusive: true}
	return by
}

func TestExclusiveSessionHoldsItsRoot(t *testing.T) {
	r := exclusiveRig(t)
	k := r.key("k", "write:/v")
	r.as(r.key("reader", "read:/v"), dfs.Forbidden, &OpenExclusiveSession{r.path("/v/data"), "", 30})
	r.refused(dfs.NotFound, &OpenExclusiveSession{r.path("/v/missing"), "", 30})
	r.refused(dfs.NotDirectory, &OpenExclusiveSession{r.path("/t1/f"), "", 30})
	r.refused(dfs.Invalid, &OpenExclusiveSession{r.path("/v/data"), "", 0})
	lock := r.must(&TakeLease{lease.Lock{Path: r.path("/v/data/below")}, 30}).ID
	r.refused(dfs.Locked, &OpenExclusiveSession{r.path("/v/data"), "", 30})
	r.must(&EndLease{lock})

	first := r.mountExclusively(k, "/v/data", "host1:/mnt")
	r.m = restored(t, r.m)
	held := func(dirs ...string) {
		t.Helper()
		for _, dir := range dirs {
			_, err := r.apply(&OpenExclusiveSession{r.path(dir), "host2:/mnt", 30})
			if dfs.CodeOf(err) != dfs.Locked || !strings.Contains(err.Error(), "host1:/mnt") {
				t.Errorf("a second mount of %s: %v", dir, err)
			}
		}
	}
	held("/", "/v", "/v/data", "/v/data/below")
	r.mountExclusively(k, "/v/other", "host2:/mnt")
	r.must(&TakeLease{lease.Lock{Path: r.path("/v")}, 30})

	// It is a session like any other.
	r.as(first, "", &KeepOpen{Session: first.Session.Token})
	r.as(first, "", &RenewLease{first.Session.Token})

	r.must(&Rename{From: r.path("/v/data"), To: r.path("/t1/moved")})
	r.mkdir("/v/data")
	held("/t1", "/t1/moved", "/t1/moved/below", "/v/data")
	r.as(first, "", &EndLease{first.Session.Token})
	r.mountExclusively(access.Caller{}, "/t1/moved", "host2:/mnt")
}

func TestFencedSessionChangesNothing(t *testing.T) {
	for name, end := range map[string]func(token uint64) Command{
		"expired":  func(token uint64) Command { return &ExpireLease{Token: token} },
		"released": func(token uint64) Command { return &EndLease{token} },
	} {
		t.Run(name, func(t *testing.T) {
			r := exclusiveRig(t)
			r.raiseTo(MaxLevel) // for every command
			for _, who := range []access.Caller{{}, r.key("k", "write:/")} {
				old := r.mountExclusively(who, "/v/data", "old")
				done := RequestInfo{ID: dfs.RequestID("done-by-" + who.Key), By: old}
				mkdir := &Mkdir{Path: r.path("/v/data/by-" + string(who.Key))}
				if _, err := r.applyAsked(done, mkdir); err != nil {
					t.Fatal(err)
				}
				r.must(end(old.Session.Token))
				next := r.mountExclusively(who, "/v/data", "next")

				before := content(t, r.m.Freeze())
				commands := append(everyCommand(t), &TakeLease{Seconds: 30}, &RenewLease{next.Session.Token}, &EndLease{next.Session.Token})
				for _, c := range commands {
					r.as(old, dfs.Fenced, c)
				}
				if !bytes.Equal(before, content(t, r.m.Freeze())) {
					t.Error("the state has changed")
				}
				if _, err := r.applyAsked(done, mkdir); err != nil {
					t.Errorf("the retry of a change that was made in time: %v", err)
				}
				r.as(next, "", &EndLease{next.Session.Token})
			}
		})
	}
}

func TestOnlyOwnExclusiveSessionPassesTheFence(t *testing.T) {
	r := exclusiveRig(t)
	k, other := r.key("k", "write:/"), r.key("other", "write:/")
	mkdir := &Mkdir{Path: r.path("/v/data/d"), Parents: true}
	other.Session = r.mountExclusively(k, "/v/data", "").Session
	r.as(other, dfs.Fenced, mkdir)
	k.Session = dfs.Session{Token: r.as(k, "", &TakeLease{Seconds: 30}).ID, Exclusive: true}
	r.as(k, dfs.Fenced, mkdir)

	k.Session.Exclusive = false
	r.must(&EndLease{k.Session.Token})
	r.as(k, "", mkdir)
}
