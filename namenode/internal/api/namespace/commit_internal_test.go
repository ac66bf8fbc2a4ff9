package namespace

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/auth/accesstoken"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
)

// commitRoute is one way to make a chunk the content of the empty file /f.
type commitRoute struct {
	name   string
	pool   bool
	commit func(s *served, a protocol.Allocation, chunk protocol.CommittedChunk) protocol.ErrorBody
}

func commitRoutes() []commitRoute {
	write := func(s *served, a protocol.Allocation, chunk protocol.CommittedChunk) protocol.ErrorBody {
		return s.Call(protocol.WriteFile, protocol.WriteFile.Pattern, protocol.WriteRequest{
			Path: "/f", Edits: []dfs.Edit{{Op: dfs.OpAppend, Length: chunk.Size}},
			Upload: a.UploadID, Pool: a.Pool, Claim: a.Claim, Chunks: []protocol.CommittedChunk{chunk},
		}, nil)
	}
	return []commitRoute{
		{"put", true, func(s *served, a protocol.Allocation, chunk protocol.CommittedChunk) protocol.ErrorBody {
			return s.Call(protocol.PutFile, "/files", protocol.PutRequest{Path: "/f", Overwrite: true, Pool: a.Pool, Base: a.Base, Claim: a.Claim, Chunk: &chunk}, nil)
		}},
		{"commit", false, func(s *served, a protocol.Allocation, chunk protocol.CommittedChunk) protocol.ErrorBody {
			return s.Call(protocol.CommitUpload, protocol.CommitUpload.Path(a.UploadID.String()), protocol.CommitRequest{Chunks: []protocol.CommittedChunk{chunk}}, nil)
		}},
		{"write from a pool", true, write},
		{"write of an upload", false, write},
	}
}

// commitCase spoils a chunk that three DataNodes hold.
type commitCase struct {
	name     string
	spoil    func(s *served, chunk *protocol.CommittedChunk)
	code     dfs.Code
	replicas int
}

func commitCases() []commitCase {
	lose := func(count int) func(*served, *protocol.CommittedChunk) {
		return func(s *served, chunk *protocol.CommittedChunk) {
			s.mu.Lock()
			defer s.mu.Unlock()
			for _, id := range chunk.Nodes[:count] {
				delete(s.held[id], chunk.ID)
			}
		}
	}
	drain := func(s *served, chunk *protocol.CommittedChunk) {
		var node fsm.Node
		s.State.Read(func(state *fsm.State) { node, _ = state.Node(chunk.Nodes[0]) })
		s.Apply(&fsm.SetService{Node: node.Num, Service: fsm.Draining})
		s.Apply(&fsm.SetService{Node: node.Num, Service: fsm.Drained})
		chunk.Nodes = chunk.Nodes[:2]
	}
	return []commitCase{
		{"all replicas", lose(0), "", 3},
		{"one replica is missing", lose(1), "", 2},
		{"two are missing", lose(2), dfs.Invalid, 0},
		{"one of two is on a drained node", drain, dfs.Invalid, 0},
		{"another checksum", func(_ *served, c *protocol.CommittedChunk) { c.CRC32C++ }, dfs.Invalid, 0},
		{"another size", func(_ *served, c *protocol.CommittedChunk) { c.Size++ }, dfs.Invalid, 0},
		{"an unknown node", func(_ *served, c *protocol.CommittedChunk) { c.Nodes[0] = "dn9" }, dfs.Invalid, 0},
		{"a node twice", func(_ *served, c *protocol.CommittedChunk) { c.Nodes = slices.Repeat(c.Nodes[:1], 3) }, dfs.Invalid, 0},
	}
}

// commitBed has the empty file /f, and is called by the key ann, or by a gateway on her behalf.
func commitBed(t *testing.T, onBehalf bool) (*served, *api.Caller) {
	t.Helper()
	s := serve(t)
	s.Apply(&fsm.UseSecret{Fingerprint: "fingerprint", Certificate: "certificate"})
	s.Apply(&fsm.AddKey{ID: "ann", Secret: access.Sealed{Text: "sealed", By: "fingerprint"}, Root: dfs.Root, Grants: []dfs.Grant{{Right: dfs.RightWrite, Path: dfs.Root}}})
	caller := &api.Caller{By: access.Caller{Key: "ann"}, AccessTokens: accesstoken.NewMint([][32]byte{{1}}, 1, nil, false)}
	s.State.Read(func(state *fsm.State) { caller.By.Generation = state.Key("ann").Generation })
	if onBehalf {
		caller.Delegated, caller.Gateway = true, "gateway"
	}
	s.serveWith(t, func(c *api.Request) { c.Caller = *caller })
	s.Must(protocol.PutFile, "/files", protocol.PutRequest{Path: "/f"}, nil)
	return s, caller
}

// allocate returns one chunk for /f, and its pool or upload.
func (s *served) allocate(t *testing.T, pool bool) (a protocol.Allocation) {
	t.Helper()
	request := protocol.CreateRequest{Path: "/f", Overwrite: true, NumChunks: 1, Single: pool}
	if pool { // the first request has the leader reserve chunks
		s.Must(protocol.CreateFile, "/files", request, nil)
		synctest.Wait()
	}
	s.Must(protocol.CreateFile, "/files", request, &a)
	if pool != (a.Pool != 0) {
		t.Fatalf("the allocation is %+v", a)
	}
	return a
}

func (s *served) appliedIndex() (index uint64) {
	s.State.Read(func(state *fsm.State) { index = state.AppliedIndex() })
	return index
}

func (s *served) sizeOfF() int64 {
	var entry protocol.Entry
	s.Must(protocol.Stat, protocol.Stat.Pattern+"?path=/f", nil, &entry)
	return entry.Size
}

func TestAllRoutesVerifyChunksAlike(t *testing.T) {
	for _, route := range commitRoutes() {
		for _, c := range commitCases() {
			for who, onBehalf := range map[string]bool{"by a user": false, "on behalf of a user": true} {
				t.Run(route.name+"/"+c.name+"/"+who, func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						s, _ := commitBed(t, onBehalf)
						a := s.allocate(t, route.pool)
						chunk := s.store(a.Chunks[0], "data")
						c.spoil(s, &chunk)
						synctest.Wait()
						before := s.appliedIndex()
						if got := route.commit(s, a, chunk); got.Code != c.code {
							t.Fatalf("the result is %+v, want %q", got, c.code)
						}
						if route.pool && s.appliedIndex() == before {
							t.Error("the refusal is not in the log, so another try of the request could succeed")
						}
						var stored fsm.Chunk
						s.State.Read(func(state *fsm.State) { stored, _ = state.Chunk(chunk.ID) })
						if size := s.sizeOfF(); (size == 4) != (c.code == "") || len(stored.Replicas) != c.replicas {
							t.Errorf("the file has %d bytes, and the chunk is %+v; want %d replicas", size, stored, c.replicas)
						}
					})
				})
			}
		}
	}
}

func TestChunkOfAnotherGatewayIsRefused(t *testing.T) {
	for _, route := range commitRoutes() {
		if !route.pool {
			continue
		}
		synctest.Test(t, func(t *testing.T) {
			s, caller := commitBed(t, true)
			a := s.allocate(t, true)
			caller.Gateway = "another"
			if got := route.commit(s, a, s.store(a.Chunks[0], "data")); got.Code != dfs.Forbidden || s.sizeOfF() != 0 {
				t.Errorf("%s: the result is %+v", route.name, got)
			}
		})
	}
}
