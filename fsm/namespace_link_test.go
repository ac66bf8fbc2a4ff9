package fsm

import (
	"slices"
	"testing"

	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func TestLinkOfAnOpenFileThatWasEmptiedFromTheTrash(t *testing.T) {
	r := objectRig(t)
	session, f := r.must(&TakeLease{Seconds: 30}).ID, r.ref("/f")
	f.Inode = r.must(&MakeNode{At: f, Session: session}).ID
	r.must(&Delete{Path: r.path("/f"), Conditions: &DeleteConditions{Trash: true}})
	r.must(&EmptyTrash{[]string{r.lastTrashed()}})
	r.must(&LinkName{f, r.ref("/g")})
	r.m = restored(t, r.m)
	if got := r.file("/g"); got.Inode != f.Inode || got.Links > 1 {
		t.Errorf("the file is %+v", got)
	}
}

func TestEachLinkKeepsItsKey(t *testing.T) {
	r := objectRig(t)
	r.mkdir("/b")
	r.must(r.putKey("/b", "x", "1"))
	r.must(r.link("/b/x", "/b/y"))
	r.must(r.link("/b/x", "/b/z"))
	r.must(r.putKey("/b", "x/1", "2")) // x and y move to aliases
	r.must(r.putKey("/b", "y/1", "3"))
	r.must(&Rename{From: r.path("/b/z"), To: r.path("/b/w")})
	r.must(r.set("/b/w", "color", "red"))
	r.m = restored(t, r.m)
	var keys []string
	for _, o := range r.objects("/b", tree.ObjectQuery{}, 100) {
		keys = append(keys, o.Name)
	}
	if want := []string{"w", "x", "x/1", "y", "y/1"}; !slices.Equal(keys, want) {
		t.Errorf("the keys are %q, not %q", keys, want)
	}
}

func TestTheACLOfADeletedFileIsJudged(t *testing.T) {
	r := policyRig(t)
	writer := r.key("writer", "write:/s3")
	session := r.as(writer, "", &TakeLease{Seconds: 30}).ID
	inode := r.as(writer, "", &MakeNode{At: dfs.Ref{Dir: r.ref("/s3/b/f").Dir}, Session: session}).ID
	r.as(writer, dfs.ACLsDisabled, &Write{Target: Target{r.path("/s3/b/f"), inode}, Attributes: attributes(t, dfs.AttrACL, ":public-read")})
}
