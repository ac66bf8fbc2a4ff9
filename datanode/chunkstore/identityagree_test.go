package chunkstore

import (
	"reflect"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// What directories of one life say together is the latest that any of them knows;
// those of different nodes, clusters or lives say nothing together.
func TestAgree(t *testing.T) {
	first := FoundIdentity{Dir: "/a", Volume: "a", Volumes: []VolumeRecord{{ID: "a", Dir: "/a"}}}
	first.Identity = Identity{NodeID: "dn1", Instance: "i", ClusterID: "c", Incarnation: 3, Generation: 1, Term: 9}
	records := []VolumeRecord{{ID: "a", Dir: "/a"}, {ID: "b", Dir: "/b"}}
	for name, test := range map[string]struct {
		change func(second *FoundIdentity)
		want   Identity
		knows  int // volumes
		code   dfs.Code
	}{
		"as new":                     {func(*FoundIdentity) {}, first.Identity, 1, ""},
		"a later start":              {func(f *FoundIdentity) { f.Incarnation = 4 }, Identity{NodeID: "dn1", Instance: "i", ClusterID: "c", Incarnation: 4, Generation: 1, Term: 9}, 2, ""},
		"a later leader":             {func(f *FoundIdentity) { f.Generation, f.Term = 2, 1 }, Identity{NodeID: "dn1", Instance: "i", ClusterID: "c", Incarnation: 3, Generation: 2, Term: 1}, 1, ""},
		"it missed the first answer": {func(f *FoundIdentity) { f.ClusterID, f.Term = "", 0 }, first.Identity, 1, ""},
		"another node":               {func(f *FoundIdentity) { f.NodeID = "dn2" }, Identity{}, 0, dfs.Conflict},
		"a copy":                     {func(f *FoundIdentity) { f.Volume = "a" }, Identity{}, 0, dfs.Conflict},
		"another life":               {func(f *FoundIdentity) { f.Instance = "j" }, Identity{}, 0, dfs.Conflict},
		"another cluster":            {func(f *FoundIdentity) { f.ClusterID = "d" }, Identity{}, 0, dfs.Conflict},
	} {
		t.Run(name, func(t *testing.T) {
			second := first
			second.Dir, second.Volume, second.Volumes = "/b", "b", records
			test.change(&second)
			got, known, err := AgreeOnIdentity("dn1", []FoundIdentity{first, second})
			if dfs.CodeOf(err) != test.code {
				t.Fatal(err)
			}
			if err == nil && (!reflect.DeepEqual(got, test.want) || len(known) != test.knows) {
				t.Errorf("%+v, %d volumes", got, len(known))
			}
		})
	}
}
