//go:build linux

package faults

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

const (
	revivalRounds = 1  // in a short run
	mostChanges   = 80 // acknowledged ones, that are lost with the history that is given up
	lateFiles     = 3
)

// replaced is what a NameNode says whose history of the cluster was given up.
var replaced = regexp.MustCompile(`generation|was removed|already runs|another process|(by|with) another meta-dir`)

// revival is a cluster that loses its NameNodes again and again, and is brought
// back.
type revival struct {
	*healing
	l    *ledger
	work *load
	era  *era              // that the cluster is to come back from
	old  map[string]string // copies of meta-dirs that were lost
	late map[string]held   // chunks of files that the new history may not know, by where they lie
}

// held is a chunk on a disk.
type held struct{ node, chunk, sum string }

func newRevival(t *testing.T) *revival {
	t.Helper()
	h := newHealing(t, 3, func(o *faults.Options) {
		o.NameNodeFlags = []string{"-suspect-after", "3s", "-down-after", "8s", "-heartbeat", "500ms", "-reclaim-grace", "1s", "-trim-delay", "2s", "-snapshot-threshold", "200", "-snapshot-interval", "1s"}
		o.DataNodeFlags = []string{"-heartbeat", "500ms", "-trash-keep", "1s"}
		o.Timeout = time.Second
	})
	return &revival{healing: h, l: newLedger(t, h.b)}
}

// begin lets clients work until die.
func (r *revival) begin(name string) {
	r.t.Helper()
	r.old, r.late = make(map[string]string), make(map[string]held)
	r.work = newLoad(r.t, r.c, r.l, r.random, name, 4, 2*chunkSize)
	r.work.start(r.t.Context())
	r.l.goOn(fewChanges)
}

// die ends the clients in the middle of what they do.
func (r *revival) die() {
	r.work.die()
	r.work.quit()
}

// storeLate stores files that the cluster is to come back without, or may.
func (r *revival) storeLate(name string) (chunks []string) {
	r.t.Helper()
	for i := range lateFiles {
		path := fmt.Sprintf("/late/%s-%d", name, i)
		r.store(path, randomData(r.random, 2*chunkSize), chunkSize)
		for _, chunk := range r.file(path).Chunks {
			chunks = append(chunks, chunk.ID)
		}
	}
	return chunks
}

// remember notes where chunks lie, and their bytes.
func (r *revival) remember(chunks []string) {
	r.t.Helper()
	for _, id := range r.b.DataNodes() {
		for _, path := range r.chunkFiles(id) {
			if chunk := filepath.Base(path); slices.Contains(chunks, chunk) {
				r.late[path] = held{id, chunk, sumOf(r.t, path)}
			}
		}
	}
	if len(r.late) < len(chunks) {
		r.t.Fatalf("the run is void: of %d chunks, %d replicas lie on disks", len(chunks), len(r.late))
	}
}

// sumOf is the checksum of a file, "" when there is none.
func sumOf(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if os.IsNotExist(err) {
		return ""
	}
	if err != nil {
		t.Fatal(err)
	}
	return string(contentOf(data))
}

// lose kills a NameNode, and its disk is lost; a copy of it turns up later.
func (r *revival) lose(ids ...string) {
	r.t.Helper()
	r.b.Kill(ids...)
	for _, id := range ids {
		r.old[id] = r.b.CopyDir(id)
		r.b.Wipe(id)
	}
}

// command runs dfs, and returns what it prints.
func (r *revival) command(args ...string) (string, error) {
	r.t.Helper()
	out, err := r.b.Command(args...).CombinedOutput()
	text := strings.TrimSpace(string(out))
	r.t.Logf("dfs %s: %v: %s", strings.Join(args[:2], " "), err, text)
	return text, err
}

// revive starts the NameNode that was brought back, which leads alone, lets the
// old ones return, and new ones in.
func (r *revival) revive(id string) {
	r.t.Helper()
	r.b.Start(id)
	began := time.Now()
	r.b.WaitReady()
	r.t.Logf("%s leads, and all DataNodes are back, after %s", id, time.Since(began).Round(time.Millisecond))
	others := r.b.Others(id)
	for _, other := range others { // at once: they were a majority
		r.b.PutBack(other, r.old[other])
	}
	from := make(map[string]int)
	for _, other := range others {
		from[other] = len(r.b.Log(other))
	}
	silent := r.random.IntN(3) == 0
	if silent { // so that only DataNodes can tell them that they were given up
		r.b.Pause(id)
		r.t.Logf("%s is silent while %v return", id, others)
		r.b.Start(others...)
		r.b.WaitUntil("one that leads the old ones has ended", func() bool {
			return slices.ContainsFunc(others, func(other string) bool { return !r.b.Running(other) })
		})
		r.b.Continue(id)
	}
	if !silent {
		r.b.Start(others...)
	}
	r.denied(from)
	for _, other := range others {
		r.b.StartAnew(other, id)
		letIn(r.t, r.b, other, id)
	}
	r.b.WaitReady()
	impostor := others[r.random.IntN(len(others))]
	if r.old[id] != "" && r.random.IntN(2) == 0 {
		impostor = id
	}
	copied := r.b.AddCopy(impostor, r.old[impostor])
	r.denied(map[string]int{copied: 0})
	r.b.DropCopy(copied)
}

// denied waits until NameNodes of a history that was given up have ended. They
// may not acknowledge anything until then. From is how long their logs were.
func (r *revival) denied(from map[string]int) {
	r.t.Helper()
	ctx, cancel := context.WithCancel(r.t.Context())
	var asking sync.WaitGroup
	a := newAsker(r.b, isolatedTimeout)
	for name := range from {
		address := r.b.URL(name) + protocol.Mkdir.Pattern
		asking.Go(func() {
			for ctx.Err() == nil {
				if status, response := a.ask(http.MethodPost, address, `{"path":"/forked","parents":true}`); status/100 == 2 {
					r.t.Errorf("%s, of a history that was given up, has acknowledged: %s", name, response)
					return
				}
				time.Sleep(50 * time.Millisecond)
			}
		})
	}
	for name := range from {
		r.b.WaitEnded(name)
		said := strings.TrimSpace(r.b.Log(name)[from[name]:])
		r.t.Logf("%s of before: %s", name, lastLine(said))
		if !replaced.MatchString(said) {
			r.t.Errorf("%s, of a history that was given up, does not say why it ended: %s", name, tail([]byte(said)))
		}
	}
	cancel()
	asking.Wait()
}

// check compares what is there with what may be, and makes sure that nothing that
// only DataNodes know was deleted.
func (r *revival) check() {
	r.t.Helper()
	touched := r.era.touched
	r.l.revert(r.era)
	found, lost := r.readTouched(touched)
	r.l.check(r.t, found)
	r.removeLost(lost)
	r.reclaims()
	gone := 0
	for path, was := range r.late {
		switch sum := sumOf(r.t, path); {
		case sum == "":
			gone++
			r.t.Errorf("chunk %s, which the new history may not know, was deleted from %s", was.chunk, was.node)
		case sum != was.sum:
			r.t.Errorf("chunk %s on %s was overwritten", was.chunk, was.node)
		}
	}
	r.t.Logf("%d replicas of chunks that the new history may not know, %d of them gone", len(r.late), gone)
	leaders := 0
	group := roles(r.t, r.c)
	for _, role := range group {
		if role == protocol.RoleLeader {
			leaders++
		}
	}
	if leaders != 1 || len(group) != len(r.b.NameNodes()) {
		r.t.Errorf("the group is %v", group)
	}
	r.b.SameState(r.c)
}

// readTouched reads all files. Those that were to change in the history that was
// given up may have lost their chunks.
func (r *revival) readTouched(touched map[string]bool) (found map[string]content, lost []string) {
	r.t.Helper()
	found, files := listAll(r.t, r.c, loadDir)
	found[loadDir] = directory
	settled := slices.DeleteFunc(slices.Clone(files), func(path string) bool { return touched[path] })
	readFiles(r.t, r.c, settled, found)
	var mu sync.Mutex
	var group errgroup.Group
	group.SetLimit(readers)
	for _, path := range files {
		if !touched[path] {
			continue
		}
		group.Go(func() error {
			got, err := download(r.t, r.c, path)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				found[path], lost = r.l.fileAt(path), append(lost, path)
			} else {
				found[path] = got
			}
			return nil
		})
	}
	_ = group.Wait() // the failures are in lost
	r.t.Logf("%d files that nobody has changed since, and %d others, of which %d have lost chunks", len(settled), len(files)-len(settled), len(lost))
	return found, lost
}

// removeLost removes files that have lost chunks.
func (r *revival) removeLost(lost []string) {
	r.t.Helper()
	for _, path := range lost {
		result := r.l.try(change{path: nothing}, nil)
		err := r.c.Remove(r.t.Context(), path)
		result(r.t.Context(), err)
		if err != nil {
			r.t.Errorf("remove %s, which has lost chunks: %v", path, err)
		}
	}
}

// reclaims waits until a file that is deleted now is gone from the disks: what
// could be deleted without it has been by then.
func (r *revival) reclaims() {
	r.t.Helper()
	const path = "/reclaimed"
	r.store(path, randomData(r.random, 2*chunkSize), chunkSize)
	gone := make(map[string]bool)
	for _, chunk := range r.file(path).Chunks {
		gone[chunk.ID] = true
	}
	if err := r.c.Remove(r.t.Context(), path); err != nil {
		r.t.Fatal(err)
	}
	r.b.WaitUntil("a file that was deleted is gone from the disks", func() bool {
		for _, id := range r.b.DataNodes() {
			if slices.ContainsFunc(r.chunkFiles(id), func(path string) bool { return gone[filepath.Base(path)] }) {
				return false
			}
		}
		return true
	})
}

// applied is the index that a NameNode has applied.
func (r *revival) applied(id string) uint64 {
	ctx, cancel := context.WithTimeout(r.t.Context(), askTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, r.b.URL(id)+protocol.Health.Pattern, nil)
	if err != nil {
		r.t.Fatal(err)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return 0
	}
	_ = response.Body.Close() // only the header counts
	index, err := strconv.ParseUint(response.Header.Get(protocol.HeaderAppliedIndex), 10, 64)
	if err != nil {
		return 0
	}
	return index
}

// TestRestore: all meta-dirs are lost, or all that matter, and the cluster is
// brought back from a backup. What was acknowledged before the backup is there;
// what only DataNodes know is kept; nobody of before takes part again.
func TestRestore(t *testing.T) {
	r := newRevival(t)
	for round := range faults.Rounds(revivalRounds) {
		name := fmt.Sprintf("restore-%d", round)
		r.begin(name)
		file := r.b.Path(name + ".dfsbackup")
		r.era = r.l.begin()
		if _, err := r.command("admin", "backup", file); err != nil {
			t.Fatal(err)
		}
		r.l.end(r.era)
		r.l.goOn(1 + r.random.IntN(mostChanges))
		late := r.storeLate(name)
		ids := r.b.NameNodes()
		r.random.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
		id := ids[0]
		if r.random.IntN(2) == 0 { // one of them survives
			r.lose(ids[:2]...)
			out, err := r.command("namenode", "restore", "-id", id, "-meta-dir", r.b.Dir(id), file)
			if err == nil || !strings.Contains(out, ids[2]) {
				t.Fatalf("restored although %s still runs: %s", ids[2], out)
			}
			r.lose(ids[2])
		} else {
			r.lose(ids...)
		}
		r.die()
		r.remember(late)
		if _, err := r.command("namenode", "restore", "-id", id, "-meta-dir", r.b.Dir(id), file); err != nil {
			t.Fatal(err)
		}
		r.revive(id)
		r.check()
		if t.Failed() {
			return
		}
	}
}

// TestRecover: two of three meta-dirs are lost, and the third NameNode goes on
// alone with what it has.
func TestRecover(t *testing.T) {
	r := newRevival(t)
	for round := range faults.Rounds(revivalRounds) {
		name := fmt.Sprintf("recover-%d", round)
		r.begin(name)
		ids := r.b.NameNodes()
		r.random.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
		id := ids[0]
		// All that was acknowledged until now is what the survivor has.
		r.era = r.l.begin()
		known := r.applied(r.b.LeaderAmong(ids...))
		r.b.WaitUntil(id+" has what was acknowledged", func() bool { return known > 0 && r.applied(id) >= known })
		r.l.goOn(1 + r.random.IntN(mostChanges))
		late := r.storeLate(name)
		behind := r.random.IntN(2) == 0
		if behind { // the survivor dies first
			r.b.Kill(id)
			r.l.end(r.era)
			r.l.goOn(fewChanges)
			late = append(late, r.storeLate(name+"-later")...)
		}
		r.lose(ids[1:]...)
		r.b.Kill(id)
		r.die()
		r.l.end(r.era)
		r.remember(late)
		if behind {
			out, err := r.command("namenode", "recover", "-id", id, "-meta-dir", r.b.Dir(id), "-others", r.old[ids[1]])
			if err == nil || !strings.Contains(out, "has a newer log") {
				t.Fatalf("recovered although %s knows more: %s", ids[1], out)
			}
		}
		if _, err := r.command("namenode", "recover", "-id", id, "-meta-dir", r.b.Dir(id)); err != nil {
			t.Fatal(err)
		}
		r.revive(id)
		r.check()
		if t.Failed() {
			return
		}
	}
}
