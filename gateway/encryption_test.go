package gateway

import (
	"net/http"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// The NameNode that the gateway asks first is a follower, which has not applied the requirement yet.
func TestAFollowerIsNotBelievedThatEncryptionIsOptional(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		leader := protocol.Target{ID: "nn2"}
		nameNode := func(id dfs.NodeID) string {
			return port.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				w.Header().Set(protocol.HeaderNodeID, string(id))
				w.Header().Set(protocol.HeaderAppliedIndex, "1")
				if id != leader.ID && r.URL.Path != "/leader" {
					w.Header().Set(protocol.HeaderLeader, leader.URL)
					protocol.WriteError(w, dfs.Errorf(dfs.NotLeader, "this NameNode is not the leader"))
					return
				}
				protocol.WriteJSON(w, http.StatusOK, protocol.LeaderReply{NodeID: id, Leader: &leader, EncryptionRequired: id == leader.ID})
			})).URL
		}
		leader.URL = nameNode(leader.ID)
		g := &Gateway{Own: User{Client: inproc.NewClient(t, client.Config{NameNodes: []string{nameNode("nn1")}})}}
		if required, err := g.EncryptionRequired(t.Context(), true); err != nil || !required {
			t.Errorf("required: %t, %v", required, err)
		}
	})
}
