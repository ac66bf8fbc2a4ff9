package namespace

import (
	"testing"
	"testing/synctest"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/fsmtest"
)

// TestLifeOfAFile: it appears with the commit, and only when DataNodes hold what the
// commit says.
func TestLifeOfAFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t)
		var upload protocol.Allocation
		s.Must(protocol.CreateFile, "/files", protocol.CreateRequest{Path: "/d/f", NumChunks: 2}, &upload)
		if len(upload.Chunks) != 2 || len(upload.Chunks[0].Targets) != 3 {
			t.Fatalf("%+v", upload)
		}
		commit := protocol.CommitRequest{Chunks: []protocol.CommittedChunk{s.store(upload.Chunks[0], "some"), s.store(upload.Chunks[1], "data")}}
		wrong := protocol.CommitRequest{Chunks: []protocol.CommittedChunk{commit.Chunks[0], commit.Chunks[1]}}
		wrong.Chunks[1].Size = 5
		at := "/uploads/" + upload.UploadID.String()
		if rejection := s.Call(protocol.CommitUpload, at+"/commit", wrong, nil); rejection.Code != dfs.Invalid {
			t.Errorf("a commit of what nobody holds: %+v", rejection)
		}
		if rejection := s.Call(protocol.Stat, "/stat?path=/d/f", nil, nil); rejection.Code != dfs.NotFound {
			t.Errorf("before the commit: %+v", rejection)
		}
		s.Must(protocol.CommitUpload, at+"/commit", commit, nil)
		var file protocol.File
		s.Must(protocol.GetFile, "/files?path=/d/f", nil, &file)
		if file.Size != 8 || len(file.Chunks) != 2 || len(file.Chunks[1].Locations) != 3 {
			t.Errorf("%+v", file)
		}
		s.Must(protocol.Rename, "/rename", protocol.RenameRequest{From: "/d/f", To: "/d/g"}, nil)
		s.Must(protocol.DeleteFile, "/files?path=/d/g", nil, nil)
		var left protocol.Listing
		if s.Must(protocol.List, "/list?path=/d", nil, &left); len(left.Entries) != 0 {
			t.Errorf("left are %+v", left.Entries)
		}
	})
}

// TestFsckAndReplication: what is asked for is what there can be, and what is missing is
// told.
func TestFsckAndReplication(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t)
		path := fsmtest.Path(t, "/f")
		pool := s.Apply(&fsm.ReserveChunks{Count: 1})
		s.Apply(&fsm.PutFile{
			Path: path, Replication: 1, ChunkSize: dfs.MinChunkSize, Pool: pool.Upload,
			Chunk: fsm.StoredChunk{ID: pool.First, Size: 1, Nodes: []fsm.NodeNum{1}},
		})
		var report protocol.FsckReply
		if s.Must(protocol.Fsck, "/fsck", nil, &report); !report.Healthy || report.Chunks != 1 {
			t.Errorf("%+v", report)
		}
		if rejection := s.Call(protocol.SetReplication, "/replication", protocol.ReplicationRequest{Path: "/f", Replication: 4}, nil); rejection.Code != dfs.Invalid {
			t.Errorf("4 replicas on 3 DataNodes: %+v", rejection)
		}
		s.Must(protocol.SetReplication, "/replication", protocol.ReplicationRequest{Path: "/f", Replication: 2}, nil)
		if s.Must(protocol.Fsck, "/fsck", nil, &report); report.Healthy || report.UnderReplicated != 1 || report.Problems[0].Chunk != pool.First {
			t.Errorf("%+v", report)
		}
		if rejection := s.Call(protocol.DropKept, "/cluster/kept", protocol.DropKeptRequest{Lose: 1}, nil); rejection.Code != dfs.Conflict {
			t.Errorf("nothing is kept aside: %+v", rejection)
		}
	})
}

// TestOnlyTheLeaderPlacesChunks: others answer what may be stale, and send callers on.
func TestOnlyTheLeaderPlacesChunks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t)
		s.Must(protocol.Mkdir, "/mkdir", protocol.MkdirRequest{Path: "/d"}, nil)
		s.Depose()
		if rejection := s.Call(protocol.CreateFile, "/files", protocol.CreateRequest{Path: "/f", NumChunks: 1}, nil); rejection.Code != dfs.NotLeader {
			t.Errorf("%+v", rejection)
		}
		s.Must(protocol.Stat, "/stat?path=/d&consistency=stale", nil, nil)
		s.Must(protocol.Fsck, "/fsck?consistency=stale", nil, nil)
	})
}
