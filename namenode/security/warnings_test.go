package security

import (
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func TestWhyUseless(t *testing.T) {
	path := func(text string) dfs.Path {
		p, err := dfs.ParsePath(text)
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	m := fsm.New(nil)
	for i, c := range []fsm.Command{
		&fsm.RaiseLevel{Level: fsm.MaxLevel},
		&fsm.PutFile{Path: path("/home/alice/file"), Replication: 1, ChunkSize: dfs.DefaultChunkSize},
		&fsm.Symlink{Path: path("/link"), To: "/home"},
	} {
		if _, err := m.Apply(uint64(i+1), fsm.Encode(c, "", time.Unix(1, 0))); err != nil {
			t.Fatal(err)
		}
	}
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
		if got := whyUseless(m.Freeze(), path(test.root), g); (got == "") != (test.want == "") || !strings.Contains(got, test.want) {
			t.Errorf("%s with the root %s: %q; want %q", test.grant, test.root, got, test.want)
		}
	}
}
