package fsm

import (
	"fmt"
	"slices"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

func serversRig(t *testing.T) *rig {
	r := securedRig(t)
	r.raiseTo(GrantsLevel)
	return r
}

func TestTokens(t *testing.T) {
	r := serversRig(t)
	later := r.now.UnixMilli() + 1e6
	r.must(&AddToken{"expired", r.now.UnixMilli()})
	r.refused(dfs.Exists, &AddToken{"expired", later})
	for i := range 64 { // the last one takes the place of the expired one
		r.must(&AddToken{dfs.Fingerprint(fmt.Sprint(i)), later})
	}
	r.refused(dfs.TooLarge, &AddToken{"more", later})
	r.refused(dfs.NotFound, &RemoveToken{"expired"})
	r.must(&RemoveToken{"7"})
	r.as(r.key("owner", "own:/"), dfs.Forbidden, &AddToken{"mine", later})

	r.must(new(MarkServers))
	read := restored(t, r.m).Freeze()
	if !read.Servers() || len(read.policy.Tokens) != 63 || !slices.Equal(read.policy.Tokens, r.m.Policy().Tokens) {
		t.Fatal("the snapshot has lost something")
	}

	// A token yields the secret, so none that was made with an earlier one outlives a rotation.
	for _, step := range []Command{&UseSecret{Fingerprint: "f2", Previous: "f1", Certificate: "c2"}, &DropSecret{"f1"}} {
		r.must(&AddToken{"stolen", later})
		if r.must(step); len(r.m.Policy().Tokens) > 0 {
			t.Errorf("tokens outlive %T", step)
		}
	}
}

func TestOnlyServersTakeASingleReplica(t *testing.T) {
	r := serversRig(t)
	r.nodes(1)
	u := opened(r.must(&BeginUpload{Path: r.path("/f"), Replication: 3, ChunkSize: testChunkSize, Targets: [][]NodeNum{{1}}}))
	commit := u.commit()
	commit.Chunks[0].Nodes = []NodeNum{1}
	r.refused(dfs.Invalid, commit)
	if r.m.Freeze().Solitary() {
		t.Error("a cluster of separate daemons is solitary")
	}
	if r.must(new(MarkServers)); !r.m.Freeze().Solitary() {
		t.Error("one server is not solitary")
	}
	if r.must(registration(2)); r.m.Freeze().Solitary() {
		t.Error("two servers are solitary")
	}
	none := u.commit()
	none.Chunks[0].Nodes = nil
	r.refused(dfs.Invalid, none)
	if r.must(commit); r.file("/f").Replication != 3 {
		t.Errorf("the file has replication %d", r.file("/f").Replication)
	}
}

func TestOnlyOneServerEditsWithASingleReplica(t *testing.T) {
	r := serversRig(t)
	r.nodes(1)
	r.must(new(MarkServers))
	r.must(&PutFile{Path: r.path("/f"), Replication: 3, ChunkSize: testChunkSize})
	write := func(nodes ...NodeNum) *Write {
		c := r.edit("/f", 10, dfs.Edit{Op: dfs.OpAppend, Length: 10})
		c.Chunks[0].Nodes = nodes
		return c
	}
	r.must(write(1))
	r.must(registration(2))
	r.must(registration(3))
	r.refused(dfs.Invalid, write(1))
	r.must(write(1, 2))
}
