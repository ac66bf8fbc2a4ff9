package namespace

import (
	"testing"
	"testing/synctest"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

func TestStopCheckCountsTheLastReplicasOfASuspectNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t)
		var upload protocol.Allocation
		s.Must(protocol.CreateFile, "/files", protocol.CreateRequest{Path: "/f", NumChunks: 1}, &upload)
		commit := protocol.CommitRequest{Chunks: []protocol.CommittedChunk{s.store(upload.Chunks[0], "data")}}
		s.Must(protocol.CommitUpload, "/uploads/"+upload.UploadID.String()+"/commit", commit, nil)
		s.Apply(&fsm.SetLiveness{Nodes: []fsm.NodeLiveness{{Node: 1, Liveness: fsm.Suspect}, {Node: 2, Liveness: fsm.Suspect}}})
		for query, want := range map[string]int64{"dn1": 0, "dn3": 1, "dn1&down=dn3": 1, "dn1,dn2,dn3": 1} {
			var reply protocol.StopCheckReply
			if s.Must(protocol.CheckStop, "/cluster/stop-check?nodes="+query, nil, &reply); reply.Unreadable != want {
				t.Errorf("%s: %d chunks would be unreadable, not %d", query, reply.Unreadable, want)
			}
		}
	})
}
