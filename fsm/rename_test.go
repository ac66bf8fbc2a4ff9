package fsm

import (
	"slices"
	"testing"

	"github.com/dfs-go/dfs-go/fsm/event"
	"github.com/dfs-go/dfs-go/fsm/lease"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func (r *rig) swap(from, to string) *RenameWithTrash {
	return &RenameWithTrash{r.path(from), r.path(to), dfs.Placing{ReplaceAll: true}}
}

func TestRenameWithTrashKeepsWhatItReplaces(t *testing.T) {
	r, k := detourRig(t, GrantsLevel)
	r.must(r.empty("/shared/f", false))
	r.must(r.empty("/shared/new", false))
	r.must(&TakeSnapshot{r.path("/scratch/d"), "s"})
	r.refused(dfs.Conflict, &Rename{r.path("/shared/new"), r.path("/scratch/d"), &dfs.Placing{ReplaceAll: true}})
	pinned := Target{r.path("/shared/f"), r.as(k, "", &Pin{r.as(k, "", &TakeLease{Seconds: 60}).ID, r.path("/shared/f")}).ID}

	for _, test := range []struct {
		from, to string
		events   []event.Type
	}{
		{"/shared/new", "/shared/f", []event.Type{event.Rename}},
		{"/shared/f", "/scratch/d", []event.Type{event.Delete, event.Rename}},
	} {
		moved, old, since := r.stat(test.from).Inode, r.stat(test.to).Inode, r.m.Freeze().Events().Last()
		r.as(k, "", r.swap(test.from, test.to))
		r.absent(test.from)
		s := r.m.Freeze()
		item, kept := s.tree.InTrash(r.lastTrashed())
		if r.stat(test.to).Inode != moved || item == nil || kept.ID != old || item.Path != r.path(test.to) || item.Key != k.Key {
			t.Fatalf("%s is %+v, and the trash has %+v", test.to, r.stat(test.to), item)
		}
		events, err := s.Events().Since(since, 9)
		if err != nil || !slices.EqualFunc(events, test.events, func(e event.Event, want event.Type) bool { return e.Type == want }) {
			t.Errorf("the events are %+v, %v; want %v", events, err, test.events)
		}
	}
	if _, err := r.view(k).File(pinned); err != nil {
		t.Errorf("the pinned file that was replaced: %v", err)
	}
	last := r.lastTrashed()
	r.must(r.swap("/scratch/d", "/scratch/free"))
	r.must(r.swap("/scratch/free", "/scratch/free"))
	if r.lastTrashed() != last {
		t.Error("a rename that replaced nothing has used the trash")
	}
	r.as(k, "", &Restore{last, r.path("/scratch/d")})
	r.stat("/scratch/d/.snapshot/s/sub/deep/file")
}

func TestRenameWithTrashRefusals(t *testing.T) {
	r, k := detourRig(t, ProtocolsLevel)
	for _, name := range []string{"/shared/f", "/shared/q/f", "/shared/q/new", "/backup/f", "/locked"} {
		r.must(r.empty(name, false))
	}
	r.refused(dfs.Conflict, r.swap("/shared/q/new", "/shared/q/f"))
	r.raiseTo(GrantsLevel)
	r.must(&SetQuota{r.path("/shared/q"), dfs.Quota{Files: 2}})
	r.must(&TakeLease{lease.Lock{Path: r.path("/locked")}, 60})

	with := func(to string, how dfs.Placing) Command {
		return &RenameWithTrash{r.path("/shared/f"), r.path(to), how}
	}
	r.refused(dfs.Exists, with("/locked", dfs.Placing{}))
	r.refused(dfs.IsDirectory, with("/scratch/d", dfs.Placing{Replace: true}))
	r.refused(dfs.Locked, with("/locked", dfs.Placing{Replace: true, If: dfs.Condition{Unlocked: true}}))
	r.refused(dfs.Conflict, with("/locked", dfs.Placing{Replace: true, If: dfs.Condition{Version: 1 << 40}}))
	r.refused(dfs.NotFound, r.swap("/nothing", "/shared/f"))
	r.refused(dfs.Invalid, r.swap("/shared/f", "/shared"))
	r.refused(dfs.Invalid, r.swap("/shared", "/shared/f"))
	r.refused(dfs.Invalid, r.swap("/shared/f", "/"))
	for _, c := range []Command{r.swap("/shared/f", "/backup/f"), r.swap("/backup/f", "/shared/f"), r.swap("/shared/f", "/shared/q")} {
		r.as(k, dfs.Forbidden, c)
	}

	// The quota is full, and the replaced file goes on counting.
	r.refused(dfs.OverQuota, r.swap("/shared/f", "/shared/q/f"))
	r.as(k, "", r.swap("/shared/q/new", "/shared/q/f"))
	r.refused(dfs.OverQuota, r.empty("/shared/q/more", false))
	r.must(&EmptyTrash{[]string{r.lastTrashed()}})
	r.must(r.swap("/shared/f", "/shared/q/f"))
}
