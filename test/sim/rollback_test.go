package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/renewal"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/memnet"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// noticeTime is how long the NameNodes may take to notice a rollback, once they reach each other.
const noticeTime = 15 * time.Second

// confirmTime is how long, by the cluster's time, the leader may believe in a replica that a DataNode has acknowledged and
// lost before it could report it: see unconfirmedAfter in namenode/internal/api/nodes.
const confirmTime = time.Minute

// rollback returns some machines to images of their disks, which were taken at one moment of the
// faults. Machine i has the NameNode and the DataNode with that number.
type rollback struct {
	w      *world
	nodes  []dfs.NodeID // of those machines
	images string
	taken  span
}

func (w *world) newRollback() *rollback {
	r := &rollback{w: w, images: w.t.TempDir()}
	machines := max(len(w.nameNodes), len(w.dataNodes))
	for _, i := range w.random.Perm(machines)[:1+w.random.IntN(machines)] {
		if i < len(w.nameNodes) {
			r.nodes = append(r.nodes, w.nameNodes[i])
		}
		if i < len(w.dataNodes) {
			r.nodes = append(r.nodes, w.dataNodes[i])
		}
	}
	return r
}

func (r *rollback) dir(id dfs.NodeID) string {
	if slices.Contains(r.w.nameNodes, id) {
		return r.w.cluster.MetaDir(id)
	}
	return r.w.cluster.DataDir(id)
}

func (r *rollback) image(id dfs.NodeID) string { return filepath.Join(r.images, string(id)) }

// spared returns those of some nodes that are not rolled back.
func (r *rollback) spared(nodes []dfs.NodeID) []dfs.NodeID {
	return slices.DeleteFunc(slices.Clone(nodes), func(id dfs.NodeID) bool { return slices.Contains(r.nodes, id) })
}

func (r *rollback) prepare() error {
	synctest.Wait() // nothing runs from now on until the copies are made
	r.taken = now()
	for _, id := range r.nodes {
		r.w.must(os.CopyFS(r.image(id), os.DirFS(r.dir(id))))
	}
	return nil
}

func (r *rollback) strike() {
	w := r.w
	r.nodes = slices.DeleteFunc(r.nodes, func(id dfs.NodeID) bool { return w.cluster.NameNode(id) == nil && w.cluster.DataNode(id) == nil })
	survivors, before := r.spared(w.nameNodes), now()
	hasMajority := len(survivors) > len(w.nameNodes)/2
	doomed := r.doomedFiles()
	w.record("%v are rolled back, with the only replicas of %v", r.nodes, doomed)
	for _, id := range r.nodes {
		w.must(w.cluster.Crash(id))
		w.must(os.RemoveAll(r.dir(id)))
		w.must(os.Rename(r.image(id), r.dir(id)))
	}
	outvoted := !hasMajority && len(survivors) > 0 && w.random.IntN(4) > 0
	if outvoted {
		for _, id := range survivors {
			pick(w.random, []func(dfs.NodeID){w.isolate, w.isolate, w.crash})(id)
		}
	}
	for _, id := range r.nodes {
		w.cluster.Restore(string(id), memnet.Any)
		w.must(w.cluster.Start(w.t.Context(), id))
	}
	if outvoted {
		r.writeOnThePast()
		for len(w.active) > 0 {
			w.endOldestFault()
		}
	}
	time.Sleep(noticeTime)
	r.stopRefused()

	switch {
	case !hasMajority && len(survivors) > 0:
		r.followTheStatus(survivors)
	case len(w.nameNodes) == 1 && w.cluster.NameNode(w.nameNodes[0]) == nil:
		// A DataNode knows a later term, so the only NameNode has ended, and asks for a recovery.
		w.recoverFrom(w.nameNodes[0])
	case len(survivors) == 0:
		r.followTheWitnesses()
	}
	w.expectWrite()
	rolledBack := len(w.dataNodes) - len(r.spared(w.dataNodes))
	switch {
	case len(survivors) > 0:
		w.expectFilesBut(doomed, before)
	case rolledBack == len(w.dataNodes): // nobody can tell, but the past is whole
		w.expectFilesBut(nil, r.taken)
	case rolledBack < 3:
		w.expectFilesBut(r.collectedFiles(), r.taken)
	default: // repair may have moved all replicas of an old chunk to the machines that have forgotten them
		for _, f := range w.allFiles() {
			doomed = append(doomed, f.path)
		}
		w.expectFilesBut(doomed, r.taken)
	}
}

// collectedFiles returns the paths that fsck reports as lost. Only some may be: "Files that were changed or deleted
// since may also lack chunks" (docs/runbooks/recovery.md). The shared files change all the time.
func (r *rollback) collectedFiles() (paths []string) {
	time.Sleep(confirmTime) // until a DataNode that was lost since is down again
	report, err := r.w.admin.Fsck(r.w.t.Context())
	r.w.must(err)
	for _, problem := range report.Problems {
		if problem.Kind == admin.ProblemMissing {
			paths = append(paths, problem.Files...)
		}
	}
	for _, f := range r.w.allFiles() {
		changed := len(f.contents(span{r.taken.from, time.Now()})) > 1
		if !changed && slices.Contains(paths, f.path) {
			r.w.t.Fatalf("safety: %s has not changed since the images were taken, and lacks a chunk", f.path)
		}
	}
	return paths
}

// doomedFiles returns the paths of the files with a chunk that only the rolled-back DataNodes have,
// or may have once its excess replicas are trimmed, which goes on while the machines are stopped.
func (r *rollback) doomedFiles() (paths []string) {
	r.w.must(r.w.admin.Locate(r.w.t.Context(), "/", admin.Current, func(chunk admin.Chunk) error {
		var holders []dfs.NodeID
		for _, at := range chunk.Replicas {
			if slices.Contains(r.w.dataNodes, dfs.NodeID(at.Node)) {
				holders = append(holders, dfs.NodeID(at.Node))
			}
		}
		excess := max(0, len(holders)-3)
		if len(r.spared(holders)) <= excess {
			paths = append(paths, chunk.Files[0].Path)
		}
		return nil
	}))
	return paths
}

// writeOnThePast lets the majority use log indexes and chunk IDs a second time. It may have no quorum.
func (r *rollback) writeOnThePast() {
	ctx, cancel := context.WithTimeout(r.w.t.Context(), writeBound)
	defer cancel()
	for i := range pick(r.w.random, []int{1, 10, 40}) {
		data := inproc.Content(pick(r.w.random, []int{4 << 10, 70 << 10}), uint64(i))
		_, err := r.w.client.Upload(ctx, fmt.Sprint("/past/f", i), bytes.NewReader(data), client.UploadOptions{Size: int64(len(data)), ChunkSize: 64 << 10})
		if err != nil {
			r.w.record("write after the rollback: %v", err)
			return
		}
	}
}

// stopRefused ends the NameNodes that the others have refused as old copies, as their processes would end.
func (r *rollback) stopRefused() {
	w := r.w
	for _, id := range w.nameNodes {
		select {
		case <-w.cluster.NameNode(id).Failed():
			cause := w.cluster.NameNode(id).Wait()
			w.record("%s ends: %v", id, cause)
			if !slices.Contains(r.nodes, id) {
				w.t.Fatalf("safety: %s was not rolled back, and ends: %v", id, cause)
			}
			w.must(w.cluster.Stop(id))
		default:
		}
	}
}

// followTheStatus does what the runbook says after the rollback of a majority. If a survivor has
// won the election and the others follow it, there is nothing to do.
func (r *rollback) followTheStatus(survivors []dfs.NodeID) {
	w := r.w
	status, err := w.admin.Status(w.t.Context())
	w.must(err)
	w.record("the status says %s: %s", status.State, status.Reason)
	source := survivors[0]
	found := slices.IndexFunc(status.Findings, func(f health.Finding) bool { return f.Cause == health.RolledBack })
	switch {
	case found >= 0:
		if named := status.Findings[found].Subject; named != "" {
			source = dfs.NodeID(named)
		} else if !slices.ContainsFunc(status.NameNodes, func(n health.NameNode) bool { return !n.Reachable }) {
			w.t.Fatal("liveness: all NameNodes respond, and the status names none to recover from")
		}
		if !slices.Contains(survivors, source) {
			w.t.Fatalf("safety: the status advises to recover from %s, which was rolled back", source)
		}
		if status.Leader != "" && w.random.IntN(3) == 0 { // not even this may delete the chunks that only the survivors know
			_, err := w.admin.ReleaseGarbage(w.t.Context())
			w.record("release the garbage: %v", err)
			time.Sleep(collectionTime)
		}
	case status.Leader != "":
		if _, err := w.client.Stat(w.t.Context(), "/now"); err != nil {
			w.t.Fatalf("safety: the cluster serves its past, and the status reports no rollback: %v", err)
		}
		return
	}
	w.recoverFrom(source)
}

// followTheWitnesses recovers if DataNodes know of an election that all NameNodes have forgotten.
func (r *rollback) followTheWitnesses() {
	w := r.w
	status, err := w.admin.Status(w.t.Context())
	w.must(err)
	for _, finding := range status.Findings {
		if finding.Cause == health.RolledBack {
			w.record("the status says: %s", finding.Reason)
			w.recoverFrom(dfs.NodeID(finding.Subject))
		}
	}
}

func (w *world) recoverFrom(source dfs.NodeID) {
	w.record("recover from %s", source)
	w.stopNameNodes()
	_, err := renewal.Recover(w.contextOf(string(source)), renewal.RecoverConfig{ID: source, MetaDir: w.cluster.MetaDir(source)})
	w.must(err)
	w.goOnAlone(source)
}

// expectFilesBut is expectFiles and expectRepair, except that some files may be lost if fsck names them.
func (w *world) expectFilesBut(doomed []string, as span) {
	w.expectFiles(slices.DeleteFunc(w.allFiles(), func(f *file) bool {
		return slices.Contains(doomed, f.path) && w.isReportedLost(f.path)
	}), as)
	if len(doomed) > 0 {
		for entry, err := range w.client.List(w.t.Context(), "/") { // the harness reads all that is left
			w.must(err)
			w.must(w.client.Delete(w.t.Context(), entry.Path, client.DeleteOptions{Recursive: true}))
		}
		return
	}
	time.Sleep(confirmTime)
	if w.timeMayBeAhead {
		time.Sleep(confirmTime)
	}
	w.expectRepair()
	w.record("two DataNodes stop, as three true replicas allow")
	for _, i := range w.random.Perm(len(w.dataNodes))[:2] {
		w.must(w.cluster.Stop(w.dataNodes[i]))
	}
	w.expectFiles(w.allFiles(), as)
}

// isReportedLost waits until a file can be read, or until fsck says that it cannot.
func (w *world) isReportedLost(path string) (lost bool) {
	virtual.Eventually(w.t, path+" can be read, or fsck names it", func() bool {
		report, err := w.admin.Fsck(w.t.Context())
		w.must(err)
		lost = slices.ContainsFunc(report.Problems, func(p admin.Problem) bool {
			return p.Kind == admin.ProblemMissing && slices.Contains(p.Files, path)
		})
		if lost {
			return true
		}
		ctx, cancel := context.WithTimeout(w.t.Context(), 3*time.Second)
		defer cancel()
		_, err = w.client.Download(ctx, path, io.Discard, client.DownloadOptions{})
		return err == nil || errors.Is(err, client.ErrNotFound)
	})
	return lost
}
