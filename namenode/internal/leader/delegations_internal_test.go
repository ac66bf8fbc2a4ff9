package leader

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// delegated returns a group in which /a is delegated, and /a/b exists.
func delegated(t *testing.T, write bool) (f *fakeGroup, dir, below dfs.Path, granted fsm.Result) {
	f = newFakeGroup(t)
	f.apply(&fsm.RaiseLevel{Level: fsm.MaxLevel, Needs: fsm.FirstVersionOf(fsm.MaxLevel)})
	dir, _ = dfs.Root.Join("a")
	below, _ = dir.Join("b")
	f.apply(&fsm.Mkdir{Path: below, Parents: true})
	holder := access.Caller{Session: dfs.Session{Token: f.apply(&fsm.TakeLease{Seconds: 1}).ID}}
	granted, err := f.Propose(t.Context(), &fsm.Delegate{Dir: dir, Write: write}, fsm.RequestInfo{By: holder})
	if err != nil {
		t.Fatal(err)
	}
	return f, dir, below, granted
}

func TestRecallOfAReadDelegation(t *testing.T) {
	for took, want := range map[time.Duration]time.Duration{time.Millisecond: time.Second, 100 * time.Millisecond: 5 * time.Second, 2 * time.Second: time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			f, dir, _, granted := delegated(t, false)
			d := newDelegations(f.group())
			ctx, cancel := context.WithTimeout(t.Context(), took)
			defer cancel()
			if err := d.Recall(ctx, []uint64{granted.ID}); dfs.CodeOf(err) != dfs.Timeout {
				t.Errorf("a recall that nobody answers: %v", err)
			}
			if got := d.cooling[dir].Sub(d.running.Now()); got != want {
				t.Errorf("after a recall of %s the subtree is refused for %s, want %s", took, got, want)
			}
			h := d.holders[granted.ID]
			h.heard = h.recalled.Add(revokeAfter)
			if len(d.overdue(h.heard)) > 0 || len(d.overdue(h.heard.Add(1))) == 0 {
				t.Errorf("a holder that still asks must lose its delegation %s after the recall", revokeAfter)
			}
		})
	}
}

func TestWhenADelegationIsRevoked(t *testing.T) {
	f, dir, below, granted := delegated(t, true)
	var d *Delegations
	revoked := func(when string, now time.Time, want bool) {
		t.Helper()
		if got := len(d.overdue(now)) > 0; got != want {
			t.Errorf("%s: revoked is %t", when, got)
		}
	}
	recall := func() {
		impatient, cancel := context.WithCancel(t.Context())
		cancel()
		if err := d.Recall(impatient, []uint64{granted.ID}); dfs.CodeOf(err) != dfs.Timeout {
			t.Errorf("a recall that nobody answers: %v", err)
		}
	}

	d = newDelegations(f.group())
	revoked("in nobody's way", d.elected.Add(abandonedAfter), false)
	recall()
	revoked("within the time after an election", d.elected.Add(revokeAfter), false)
	revoked("after that", d.elected.Add(revokeAfter+1), true)

	d = newDelegations(f.group())
	notice := d.Renew(granted.ID)
	recall()
	<-notice
	h := d.holders[granted.ID]
	revoked("within the time after a renewal", h.heard.Add(revokeAfter), false)
	h.heard = h.recalled.Add(returnWithin)
	revoked("while the holder stores its queue", h.heard, false)
	revoked("when it takes too long", h.heard.Add(1), true)
	d.Progress(granted.ID)
	h.recalled = h.stored.Add(-longestReturn)
	revoked("while the holder makes progress", h.stored, false)
	revoked("when it does so without end", h.stored.Add(1), true)
	h.recalled = h.stored

	d.lastWait = time.Time{}
	if d.Admit(dir) == nil || d.Admit(dfs.Root) == nil || d.Admit(below) != nil {
		t.Error("after a recall, exactly the subtree and those above it must be refused")
	}
	d.overdue(h.recalled.Add(coolDown + time.Second))
	if err := d.Admit(dir); err != nil {
		t.Error(err)
	}

	d = newDelegations(f.group())
	recall()
	d.holders[granted.ID].heard = d.elected.Add(-2 * revokeAfter)
	f.deposed = notLeader()
	d.round()
	f.deposed = nil
	if len(d.all()) != 1 {
		t.Fatal("a leader that can serve no renewal has revoked a delegation")
	}

	d = newDelegations(f.group())
	revoked("abandoned", d.elected.Add(abandonedAfter+1), true)
	expiry, now := &leases{group: f.group()}, time.Now()
	expiry.expire(func() time.Time { return now })
	expiry.expire(func() time.Time { return now.Add(100 * time.Hour) })
	if len(d.all()) != 1 {
		t.Error("a delegation has expired like another lease, although its holder may rely on it")
	}
}
