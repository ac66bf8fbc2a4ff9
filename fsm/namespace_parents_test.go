package fsm

import (
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

func TestTheParentsOfARestoredFileWeighTheSameAfterARestart(t *testing.T) {
	r := newRig(t)
	r.raiseTo(MaxLevel)
	r.nodes(2)
	r.mkdir("/home")
	r.write("/home/letter", 1)
	r.must(&Delete{Path: r.path("/home/letter"), Terms: &DeleteTerms{Trash: true}})
	r.must(&Delete{Path: r.path("/home")})
	for id := range trashOf(r.m.Freeze()) {
		r.must(&Restore{ID: id, To: r.path("/home/letter")})
	}

	home, err := r.m.Freeze().tree.Lookup(r.path("/home"))
	if err != nil || home.Attributes() == dfs.Attributes("") {
		t.Fatalf("the directory that the restore has made is %+v: %v", home, err)
	}
	compare(t, r.m.Freeze(), restored(t, r.m).Freeze())
}
