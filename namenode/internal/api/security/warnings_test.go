package security

import (
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/fsmtest"
)

func TestWhyUseless(t *testing.T) {
	m := fsmtest.New(t)
	m.Apply(&fsm.RaiseLevel{Level: fsm.MaxLevel})
	m.Apply(&fsm.PutFile{Path: fsmtest.Path(t, "/home/alice/file"), Replication: 1, ChunkSize: dfs.DefaultChunkSize})
	m.Apply(&fsm.Symlink{Path: fsmtest.Path(t, "/link"), To: "/home"})
	for _, test := range []struct{ root, grant, want string }{
		{"/", "write:/not/yet", ""}, {"/", "read:/home/alice/file", ""}, {"/", "read:/home/.snapshot/monday", ""},
		{"/home/alice", "write:/home", ""}, {"/home/alice", "add:/home/alice/in", ""}, {"/home/alice", "metrics", ""}, {"/home/alice", "own:/team", ""},
		{"/home/alice", "write:/docs", "like write:/home/alice/docs"}, {"/home/alice", "read:/home/alice2", "outside /home/alice"},
		{"/", "write:/home/.snapshot", "read-only"}, {"/", "read:/link", "symbolic link"}, {"/", "read:/link/alice", "symbolic link"},
		{"/", "add:/home/alice/file/below", "a file"}, {"/", "read:/home/*", "wildcards"},
	} {
		g, err := dfs.ParseGrant(test.grant)
		if err != nil {
			t.Fatal(err)
		}
		if got := whyUseless(m.Freeze(), fsmtest.Path(t, test.root), g); (got == "") != (test.want == "") || !strings.Contains(got, test.want) {
			t.Errorf("%s with the root %s: %q; want %q", test.grant, test.root, got, test.want)
		}
	}
}
