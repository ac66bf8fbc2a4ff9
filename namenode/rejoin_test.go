package namenode_test

import (
	"net/http"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/metadir"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// TestWaitingToRejoin: a NameNode that was removed and waits with an empty
// meta-dir to be let in again is not told that it was removed, which would end
// it: the meta-dir of before was.
func TestWaitingToRejoin(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes, leader := group(t)
		member := others(nodes, leader)[0]
		leader.waitAnnounced(member.ID())
		identity, err := metadir.ReadIdentity(member.MetaDir())
		if err != nil {
			t.Fatal(err)
		}
		request := protocol.AnnounceRequest{ID: member.ID(), URL: member.URL(), RaftAddr: member.RaftAddr(), Instance: identity.Instance}
		if _, failure := leader.call(http.MethodPost, "/cluster/announce", request, nil); failure.Code != dfs.Invalid {
			t.Errorf("without a nonce: %+v", failure)
		}
		request.Nonce = member.Incarnation().Nonce
		member.stop()
		leader.must(http.MethodPost, "/cluster/remove", protocol.MemberRequest{ID: request.ID}, nil)
		_, failure := leader.call(http.MethodPost, "/cluster/announce", request, nil)
		if failure.Code != dfs.Forbidden {
			t.Errorf("the meta-dir that was removed: %+v", failure)
		}
		request.Instance = dfs.RandomHex()
		_, failure = leader.call(http.MethodPost, "/cluster/announce", request, nil)
		if failure.Code != dfs.Unavailable {
			t.Errorf("a new meta-dir: %+v", failure)
		}
	})
}
