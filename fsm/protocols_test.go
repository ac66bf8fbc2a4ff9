package fsm

import (
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// protocolsRig is richRig at level 5, with the directory /bucket.
func protocolsRig(t testing.TB) *rig {
	r := richRig(t)
	r.raiseTo(ProtocolsLevel)
	r.mkdir("/bucket")
	return r
}

func (r *rig) exists(text string) bool {
	_, err := r.m.Freeze().Stat(r.path(text))
	return err == nil
}

func TestAnchors(t *testing.T) {
	for name, write := range map[string]func(r *rig, path string, anchor uint8) Command{
		"put": func(r *rig, path string, anchor uint8) Command { return r.small(path, dfs.Conditions{Anchor: anchor}) },
		"commit": func(r *rig, path string, anchor uint8) Command {
			return &Commit{Upload: r.late(path), Final: true, Conditions: &dfs.Conditions{Anchor: anchor}}
		},
		"mkdir": func(r *rig, path string, anchor uint8) Command {
			return &Mkdir{r.path(path), true, &MkdirConditions{Anchor: &anchor}}
		},
	} {
		for _, test := range []struct {
			path   string
			anchor uint8
			want   dfs.Code
		}{
			{"/bucket/k", 1, ""}, {"/bucket/a/k", 1, dfs.NotFound}, {"/bucket/a/b/k", 3, ""}, {"/bucket/a/b/k", 2, dfs.NotFound},
			{"/gone/k", 1, dfs.NotFound}, {"/gone/k", 2, ""}, {"/gone/k", 255, ""},
		} {
			r := protocolsRig(t)
			_, err := r.apply(write(r, test.path, test.anchor))
			if made := test.want == ""; dfs.CodeOf(err) != test.want || r.exists(test.path) != made || !made && (r.exists("/gone") || r.exists("/bucket/a")) {
				t.Errorf("%s, %+v: %v", name, test, err)
			}
		}
		r := richRig(t)
		if _, err := r.apply(write(r, "/k", 1)); err == nil {
			t.Errorf("%s takes an anchor at level 4", name)
		}
	}
}

func TestDirectoryIsPrunedOnceItIsEmpty(t *testing.T) {
	for level, r := range map[uint64]*rig{NamespaceLevel: richRig(t), ProtocolsLevel: protocolsRig(t)} {
		r.write("/d/f", 1)
		r.must(&SetAttributes{Path: r.path("/d"), Set: attributes(t, "etag", "0")})
		_, err := r.apply(&Delete{r.path("/d"), false, &DeleteConditions{Prune: true}})
		later := level == ProtocolsLevel
		if dir := r.stat("/d"); (err == nil) != later || dir.Implicit != later || (dir.Attributes == "") != later || !r.exists("/d/f") {
			t.Errorf("level %d: %+v, %v", level, dir, err)
		}
		if r.must(&Delete{r.path("/d/f"), false, &DeleteConditions{Prune: true}}); r.exists("/d") == later {
			t.Errorf("level %d: the directory is there: %t", level, r.exists("/d"))
		}
	}
}

// TestLifecycleNeedsWrite: a key that may only add must not have the leader delete for it.
func TestLifecycleNeedsWrite(t *testing.T) {
	r := protocolsRig(t)
	adder := r.key("adder", "add:/bucket")
	for attribute, want := range map[string]dfs.Code{"other": "", dfs.AttrLifecycle: dfs.Forbidden} {
		command := &Mkdir{r.path("/bucket/" + attribute), false, &MkdirConditions{Attributes: attributes(t, attribute, "{}")}}
		r.as(adder, want, command)
	}
}
