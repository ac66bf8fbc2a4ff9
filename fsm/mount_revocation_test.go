package fsm

import (
	"testing"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// queueRig is a mount with a write delegation of /v/data, which has the file f.
type queueRig struct {
	*rig
	holder     access.Caller
	token, top uint64
	file       dfs.Ref
}

func newQueueRig(t *testing.T, level uint64) queueRig {
	r := exclusiveRig(t)
	r.raiseTo(level)
	r.must(r.empty("/v/data/f", false))
	q := queueRig{rig: r, holder: r.mounting(r.key("k", "write:/v")), top: r.stat("/v/data").Inode}
	q.file = dfs.Ref{Dir: q.top, Name: "f", Inode: r.stat("/v/data/f").Inode}
	q.token = r.as(q.holder, "", &Delegate{Dir: r.path("/v/data"), Write: true, Inodes: 8}).ID
	return q
}

func (q queueRig) mkdirOperation(name string, nth uint64) Operation {
	return Operation{Kind: OperationMkdir, At: dfs.Ref{Dir: q.top, Name: name, Inode: q.token + nth}}
}

// batch gives all operations the same terms.
func (q queueRig) batch(after uint64, conditions OperationConditions, operations ...Operation) *ApplyOperations {
	all := make([]OperationConditions, len(operations))
	for i := range all {
		all[i] = conditions
	}
	return &ApplyOperations{Delegation: q.token, After: after, Operations: operations, Conditions: &all}
}

func (q queueRig) grow(session uint64) *Write {
	return &Write{Target: Target{q.path("/v/data/f"), q.file.Inode}, Session: session, Base: q.file.Inode, Edits: []dfs.Edit{{Op: dfs.OpGrow, Offset: 9}}}
}

func TestReplayUndoesNoChangeOfAnotherClient(t *testing.T) {
	ours := map[string]func(queueRig) Command{
		"mkdir": func(q queueRig) Command { return q.batch(0, OperationConditions{}, q.mkdirOperation("d", 1)) },
		"unlink": func(q queueRig) Command {
			return q.batch(0, OperationConditions{Version: q.file.Inode}, Operation{Kind: OperationUnlink, At: q.file})
		},
		"chmod": func(q queueRig) Command {
			return q.batch(0, OperationConditions{Version: q.file.Inode}, Operation{Kind: OperationSetattr, At: q.file, Attributes: attributes(q.t, "mode", "600")})
		},
		"close": func(q queueRig) Command { return q.grow(q.token) },
	}
	for theirs, test := range map[string]struct {
		change  func(queueRig) Command
		refuses map[string]dfs.Code
	}{
		"snapshot": {change: func(q queueRig) Command { return &TakeSnapshot{q.path("/v"), "s"} }},
		"mkdir":    {func(q queueRig) Command { return &Mkdir{Path: q.path("/v/data/d")} }, map[string]dfs.Code{"mkdir": dfs.Exists}},
		"write":    {func(q queueRig) Command { return q.grow(0) }, map[string]dfs.Code{"unlink": dfs.Conflict, "chmod": dfs.Conflict, "close": dfs.Conflict}},
		"chmod": {
			func(q queueRig) Command { return &ChangeNode{At: q.file, Set: attributes(q.t, "mode", "640")} },
			map[string]dfs.Code{"chmod": dfs.Conflict},
		},
		"delete": {
			func(q queueRig) Command { return &RemoveName{At: q.file} },
			map[string]dfs.Code{"unlink": dfs.Conflict, "chmod": dfs.Conflict, "close": dfs.Conflict},
		},
		"move-above": {change: func(q queueRig) Command { return q.move("/v/data", "/v/moved") }},
	} {
		for name, queued := range ours {
			t.Run(name+"-after-"+theirs, func(t *testing.T) {
				q := newQueueRig(t, dfs.ReplayLevel)
				q.as(q.holder, "", &KeepOpen{Session: q.holder.Session.Token, Pin: []dfs.Ref{q.file}})
				q.must(&ExpireLease{Token: q.token})
				q.m = restored(t, q.m)
				q.must(test.change(q))
				q.as(q.holder, test.refuses[name], queued(q))
			})
		}
	}
}

func TestReplayAppliesEachOperationOnce(t *testing.T) {
	q := newQueueRig(t, dfs.ReplayLevel)
	queue := []Operation{q.mkdirOperation("before", 1), q.mkdirOperation("taken", 2), q.mkdirOperation("after", 3)}
	send := func(want dfs.Code, after uint64) uint64 {
		t.Helper()
		return q.as(q.holder, want, q.batch(after, OperationConditions{}, queue[after:]...)).ID
	}
	q.must(&ExpireLease{Token: q.token})
	q.must(&ExpireLease{Token: q.token})
	if _, err := q.view(q.holder).OperationsApplied(q.token); err == nil {
		t.Error("a revoked delegation can be renewed")
	}
	q.as(q.holder, dfs.Conflict, &ApplyOperations{Delegation: q.token, Operations: queue}) // of a mount that knows no terms
	q.as(q.holder, dfs.Invalid, &ApplyOperations{Delegation: q.token, Operations: queue, Conditions: &[]OperationConditions{{}}})
	q.mkdir("/v/data/taken")

	other := q.mounting(q.key("other", "write:/v"))
	reading := q.as(other, "", &Delegate{Dir: q.path("/v/data")}).ID
	q.recalls(q.holder, q.batch(0, OperationConditions{}, queue...), reading)
	q.as(other, "", &EndLease{reading})
	q.as(other, dfs.Conflict, q.batch(0, OperationConditions{}, queue...))

	if first, again := send("", 0), send("", 0); first != 1 || again != 1 {
		t.Errorf("%d and then %d operations count as applied", first, again)
	}
	send(dfs.Exists, 1)
	send("", 2)
	q.must(&Delete{Path: q.path("/v/data/taken")})
	if applied := send("", 0); applied != 3 || q.stat("/v/data/after").Inode != queue[2].At.Inode {
		t.Errorf("after a request that came late, %d operations count as applied", applied)
	}
	q.absent("/v/data/taken")

	q.renewed(7)
	send(dfs.Conflict, 2)
}

func TestRevokedDelegationsAreBounded(t *testing.T) {
	q := newQueueRig(t, dfs.ReplayLevel)
	q.must(&ExpireLease{Token: q.token})
	for i := range maxRevokedOfKey {
		if _, kept := q.m.Freeze().leases.Get(q.token); !kept {
			t.Fatalf("the oldest was ended after %d others", i)
		}
		q.must(&ExpireLease{Token: q.as(q.holder, "", &Delegate{Dir: q.path("/v/data"), Write: true}).ID})
	}
	q.as(q.holder, dfs.Conflict, q.batch(0, OperationConditions{}, q.mkdirOperation("d", 1)))

	old := newQueueRig(t, dfs.DelegationLevel)
	old.must(&ExpireLease{Token: old.token})
	old.as(old.holder, dfs.Conflict, old.grow(old.token))
}

func TestQueuedOperationsKeepTheirTimes(t *testing.T) {
	q := newQueueRig(t, dfs.ReplayLevel)
	inode := func(path string) Inode {
		found, err := q.view(q.holder).Inode(RefOf(q.path(path)))
		if err != nil {
			t.Fatal(err)
		}
		return found
	}
	now := q.m.Freeze().clock
	shown := now - 500
	q.as(q.holder, "", q.batch(0, OperationConditions{Time: shown}, q.mkdirOperation("d", 1)))
	if made, above := inode("/v/data/d"), inode("/v/data"); made.Changed != shown || made.MTime.UnixMilli() != shown || above.Modified != shown {
		t.Errorf("want %d in %+v and %+v", shown, made, above)
	}
	for i, wrong := range []int64{now - 2*maxBackdating, now + maxBackdating} {
		q.as(q.holder, "", q.batch(uint64(1+i), OperationConditions{Time: wrong}, q.mkdirOperation(string(rune('x'+i)), uint64(2+i))))
		if got := inode("/v/data").Modified; got < now || got > q.m.Freeze().clock {
			t.Errorf("an operation that claims %d has stamped %d at %d", wrong, got, now)
		}
	}
	if q.m.Freeze().clock < now {
		t.Error("the clock has gone back")
	}
}
