package fsm

import (
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

func TestAnOpenFileInTheTrashNeedsWriteWhereItWasDeleted(t *testing.T) {
	for _, c := range []struct {
		moved, deleted string
		want           dfs.Code
	}{
		{"/mine/g", "/mine/g", ""},
		{"/theirs/lent/f", "/theirs", ""},
		{"/theirs/f", "/theirs/f", dfs.Conflict},
		{"/theirs/f", "/theirs", dfs.Conflict},
	} {
		r := policyRig(t)
		r.mkdir("/mine")
		r.mkdir("/theirs/lent")
		writer, f := r.key("writer", "write:/mine", "write:/theirs/lent", "read:/theirs"), r.ref("/mine/f")
		f.Inode = r.as(writer, "", &MakeNode{At: f, Session: r.as(writer, "", &TakeLease{Seconds: 30}).ID}).ID
		r.must(&Rename{From: r.path("/mine/f"), To: r.path(c.moved)})
		r.must(&Delete{Path: r.path(c.deleted), Recursive: true, Conditions: &DeleteConditions{Trash: true}})
		file := Target{r.path("/mine/f"), f.Inode}
		if _, err := r.view(writer).File(file); err != nil {
			t.Errorf("%+v: it cannot be read: %v", c, err)
		}
		r.as(writer, c.want, &Write{Target: file, Edits: []dfs.Edit{{Op: dfs.OpGrow, Offset: 9}}})
		r.as(writer, c.want, &LinkName{f, r.ref("/mine/back")})
	}
}

func TestQuotasBoundADeletedOpenFile(t *testing.T) {
	for name, c := range map[string]struct {
		deleted string
		trash   bool
		level   uint64
	}{
		"unlinked": {"/q/d/f", false, MaxLevel}, "not yet purged": {"/q/d", false, MaxLevel},
		"in the trash": {"/q/d/f", true, MaxLevel}, "with its directory": {"/q/d", true, MaxLevel},
		"in a trash that counts": {"/q/d/f", true, dfs.Level011},
	} {
		t.Run(name, func(t *testing.T) {
			r := editRig(t)
			r.raiseTo(c.level)
			r.mkdir("/q/d")
			r.must(&SetQuota{r.path("/q"), dfs.Quota{Raw: 50}})
			inode := r.must(&MakeNode{At: r.ref("/q/d/f"), Session: r.must(&TakeLease{Seconds: 30}).ID, Replication: 2}).ID
			r.must(r.edit("/q/d/f", 0, dfs.Edit{Op: dfs.OpGrow, Offset: 1000}))
			r.must(&Delete{Path: r.path(c.deleted), Recursive: true, Conditions: &DeleteConditions{Trash: c.trash}})
			fill := func(offset int64) *Write {
				write := r.edit("/q/d/f", 20, dfs.Edit{Op: dfs.OpPut, Offset: offset, Length: 20})
				write.Inode = inode
				return write
			}
			r.must(fill(0))
			r.refused(dfs.OverQuota, fill(20))
			r.must(fill(0))
			if kept, recounted := r.m.Freeze().tree.Held(), restored(t, r.m).Freeze().tree.Held(); kept != recounted {
				t.Errorf("the totals are %+v, and %+v after a restart", kept, recounted)
			}
		})
	}
}
