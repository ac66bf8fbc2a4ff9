package reclaim

import (
	"bytes"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/storage"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func (w *world) backUp() { w.apply(&fsm.NoteBackups{Begun: w.index, Complete: w.index}) }

func (w *world) compact(path string) {
	entry, err := w.state().Stat(w.path(path))
	if err != nil {
		w.t.Fatal(err)
	}
	pool := w.apply(&fsm.ReserveChunks{Count: 1})
	w.apply(&fsm.Compact{
		Inode: entry.Inode, Moves: w.state().Fragments(entry.Inode), Pool: pool.Upload,
		Chunk: fsm.StoredChunk{ID: pool.First, Size: entry.Size, Nodes: []fsm.NodeNum{1, 2}},
	})
}

func TestReplacedChunksStayForTheNewestBackup(t *testing.T) {
	for name, then := range map[string]func(*world, []dfs.ChunkID) orders{
		"nothing happens": func(*world, []dfs.ChunkID) orders { return nil },
		"a newer backup is only begun": func(w *world, _ []dfs.ChunkID) orders {
			w.apply(&fsm.NoteBackups{Begun: w.index})
			return nil
		},
		"a newer backup is complete": func(w *world, ids []dfs.ChunkID) orders {
			w.backUp()
			return orders{1: ids, 2: ids}
		},
		"a file that is newer than the backup is compacted": func(w *world, _ []dfs.ChunkID) orders {
			ids := w.write("/new", 20)
			w.compact("/new")
			return orders{1: ids, 2: ids}
		},
		"a node drains": func(w *world, ids []dfs.ChunkID) orders {
			w.apply(&fsm.SetService{Node: 1, Service: fsm.Draining})
			return orders{1: ids}
		},
		"a node is nearly full": func(w *world, ids []dfs.ChunkID) orders {
			w.disks[2].used = 5 << 39
			w.report(2, nil, nil)
			return orders{2: ids}
		},
		"the protection expires": func(w *world, ids []dfs.ChunkID) orders {
			for range storage.BackupProtection/time.Hour + 1 {
				w.clock = w.clock.Add(time.Hour)
				w.report(1, nil, nil)
			}
			return orders{1: ids, 2: ids}
		},
		"the last replica goes": func(w *world, ids []dfs.ChunkID) orders {
			w.report(1, nil, ids)
			w.report(2, nil, ids[:3])
			lost := w.state().NamespaceBackups().Lost
			w.backUp()
			if after := w.state().NamespaceBackups().Lost; lost != 3 || after != 0 {
				w.t.Errorf("%d chunks count as lost, and %d after a new backup", lost, after)
			}
			return orders{2: ids[3:]}
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 3)
			w.apply(&fsm.RaiseLevel{Level: fsm.MaxLevel, Needs: "x"})
			ids := w.write("/log", 20)
			w.apply(&fsm.Copy{From: w.path("/log"), To: w.path("/copy")})
			w.backUp()
			w.compact("/log")
			w.remove("/copy")

			var snapshot bytes.Buffer
			if err := w.state().WriteSnapshot(&snapshot); err != nil {
				t.Fatal(err)
			}
			restarted, err := fsm.ReadSnapshot(&snapshot)
			if err != nil {
				t.Fatal(err)
			}
			w.m.Replace(restarted)
			want := then(w, ids)
			wantPlan(t, w.plan(), want)
		})
	}
}
