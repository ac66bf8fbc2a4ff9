package leader

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

type assembling struct {
	noDataNodes
	with func(context.Context, protocol.Target, protocol.AssembleRequest) (protocol.ChunkInfo, error)
}

func (a assembling) Assemble(ctx context.Context, node protocol.Target, request protocol.AssembleRequest) (protocol.ChunkInfo, error) {
	return a.with(ctx, node, request)
}

// A client before 0.6.0 opens a file while a DataNode assembles a chunk for its compaction.
func TestCompactionYieldsToAPlainCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var begun atomic.Bool
		opened := make(chan struct{})
		l := leadWith(t, nil, assembling{with: func(ctx context.Context, _ protocol.Target, _ protocol.AssembleRequest) (protocol.ChunkInfo, error) {
			if !begun.Swap(true) {
				select {
				case <-opened:
				case <-ctx.Done():
				}
			}
			return protocol.ChunkInfo{}, nil
		}})
		node, path := l.start("dn1")[0], pathOf("/f")
		l.put("/f", node)
		pool := l.apply(&fsm.ReserveChunks{Count: 1})
		node.hold(pool.First)
		l.apply(&fsm.Write{
			Path: path, Edits: []dfs.Edit{{Offset: 1, Length: 5}, {Offset: 100, Length: 5, From: 5}},
			Pool: pool.Upload, Chunks: []fsm.StoredChunk{{ID: pool.First, Size: 10, Nodes: []fsm.NodeNum{l.node("dn1").Num}}},
		})
		read := func() (file fsm.File, err error) {
			l.fakeGroup.Read(func(s *fsm.State) { file, err = s.File(path) })
			return file, err
		}
		l.until("compaction has begun", time.Hour, begun.Load)
		plain, err := l.PlainCopies.File(t.Context(), read)
		if err != nil {
			t.Fatal(err)
		}
		compacted := func() bool {
			now, err := read()
			if err != nil {
				t.Fatal(err)
			}
			return layoutOf(&now.Entry) != layoutOf(&plain.Entry)
		}
		close(opened)
		if time.Sleep(time.Minute); compacted() {
			t.Fatal("the layout has changed under its plain copy")
		}
		l.until("the file is compacted after the copy has expired", time.Hour, compacted)
	})
}
