package sim

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/network"
	"github.com/dfs-go/dfs-go/namenode/renewal"
)

// collectionTime is how long garbage that is not held back takes to go, with the default grace period.
const collectionTime = 65 * time.Second

// restore loses all NameNodes, and goes on from a namespace backup that was taken during the
// faults. Every file must be back as it was then, whatever was done to it since.
type restore struct {
	w     *world
	file  string
	taken span
}

func (r *restore) prepare() error {
	ctx, cancel := context.WithTimeout(r.w.t.Context(), 5*time.Second)
	defer cancel()
	r.file = filepath.Join(r.w.t.TempDir(), "backup")
	r.taken.from = time.Now()
	err := r.w.admin.Backup(ctx, "", func(backup io.Reader) error {
		data, err := io.ReadAll(backup)
		if err != nil {
			return err
		}
		return os.WriteFile(r.file, data, 0o600)
	})
	r.taken.until = time.Now()
	return err
}

func (r *restore) strike() {
	w := r.w
	if w.seed%2 == 1 {
		time.Sleep(collectionTime)
	}
	id := pick(w.random, w.nameNodes)
	w.record("all NameNodes are lost, and %s is restored", id)
	w.stopNameNodes()
	w.cluster.MoveMetaDirs(w.t.TempDir())
	_, err := renewal.Restore(w.contextOf(string(id)), renewal.RestoreConfig{ID: id, MetaDir: w.cluster.MetaDir(id), File: r.file})
	w.must(err)
	w.goOnAlone(id)
	w.expectFiles(w.allFiles(), r.taken)
	w.expectRepair()
}

// contextOf returns the context of a command that runs on a host.
func (w *world) contextOf(host string) context.Context {
	return network.NewContext(w.t.Context(), w.cluster.Network(host))
}

func (w *world) stopNameNodes() {
	for _, id := range w.nameNodes {
		if w.cluster.NameNode(id) != nil {
			w.must(w.cluster.Stop(id))
		}
	}
}

// goOnAlone starts a NameNode that was restored or recovered, while a DataNode has a fault.
func (w *world) goOnAlone(id dfs.NodeID) {
	w.nameNodes = []dfs.NodeID{id}
	pick(w.random, []func(dfs.NodeID){w.crash, w.isolate, w.slowDisk})(pick(w.random, w.dataNodes))
	w.must(w.cluster.Start(w.t.Context(), id))
	w.expectWrite()
	time.Sleep(pick(w.random, []time.Duration{0, 3 * time.Second}))
	w.endOldestFault()
}
