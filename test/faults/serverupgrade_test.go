//go:build linux

package faults

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
)

// Each server has 96 MiB for chunks. The moved files take 64 of them at two replicas, and would take
// all at three.
const (
	movedFiles = 96
	movedSize  = 1 << 20
)

// serverRollout is three servers with a load through S3 and a mount. The load repeats no request.
type serverRollout struct {
	t     *testing.T
	b     *faults.Bed
	c     *client.Client
	old   string // the binary of the servers at first
	mount string
	s3    map[string]*gateways.S3

	// Like a load balancer, the load sends nothing to the S3 port of a server that is being restarted.
	balancer sync.RWMutex
	inPool   []string

	s3Rounds, mountRounds atomic.Int64
	// A file over 64 KiB reserves up to four whole chunks: more than the tenth that raising leaves free here.
	onlySmall bool
}

// TestServersAreUpgradedUnderLoad follows the runbook from the release before, back to it, and forward
// again, with a mount of that release.
func TestServersAreUpgradedUnderLoad(t *testing.T) {
	faults.Duration(t)
	t.Parallel()
	r := newServerRollout(t, faults.Earlier(t, previousRelease))
	r.moveWeakFiles() // the load reads them
	stopLoad := r.startLoad(r.old)
	defer stopLoad()
	for _, binary := range []string{"", r.old, ""} {
		for _, id := range r.b.Servers() {
			r.restartWith(id, binary)
		}
		if status, err := admin.New(r.c).Upgrade(t.Context()); err != nil || status.Level != previousLevel {
			t.Fatalf("before finalizing: %+v, %v", status, err)
		}
	}
	r.finalize()
	r.loadGoesOn()
}

func (r *serverRollout) finalize() {
	r.b.WaitUntil("the upgrade is finalized", func() bool {
		status, err := admin.New(r.c).Finalize(r.t.Context())
		return err == nil && status.Level == fsm.MaxLevel
	})
}

// beforeReconciling is 0.6.0, which left files as they were when they were moved under a stronger policy.
const beforeReconciling = "649bd596"

// After the upgrade such files are raised under load, as far as there is room.
func TestServersOf060RaiseMovedFiles(t *testing.T) {
	faults.Duration(t)
	t.Parallel()
	r := newServerRollout(t, faults.Earlier(t, beforeReconciling))
	r.moveWeakFiles()
	r.b.UpgradeAll()
	r.b.WaitReady()
	r.onlySmall = true
	stopLoad := r.startLoad("")
	defer stopLoad()

	r.b.WaitUntil("the files that fit are raised, and the status names the rest", func() bool {
		return r.finds(health.BelowPolicy) && r.raised(movedFiles) > 0 && r.replicated()
	})
	r.loadGoesOn()
	t.Logf("%d of %d files are raised", r.raised(movedFiles), movedFiles)
	if r.finds(health.ClusterFull) {
		t.Error("raising the files has filled the cluster")
	}

	const kept = movedFiles / 2
	for i := kept; i < movedFiles; i++ {
		if err := r.c.Remove(t.Context(), movedPath(i)); err != nil {
			t.Fatal(err)
		}
	}
	r.b.WaitUntil("all files are raised", func() bool { return r.raised(kept) == kept && !r.finds(health.BelowPolicy) && r.replicated() })
	r.loadGoesOn()
	stopLoad()
	for i := range kept {
		if err := r.readMoved(i); err != nil {
			t.Error(err)
		}
	}
	t.Logf("%d rounds through S3, %d through the mount", r.s3Rounds.Load(), r.mountRounds.Load())
}

// newServerRollout gives the first servers config files with these contents.
func newServerRollout(t *testing.T, old string, configs ...string) *serverRollout {
	servers := slices.Repeat([]faults.Server{{
		DataDisks: []faults.Disk{{Kind: faults.Tmpfs, Size: 352 << 20}},
		Env:       []string{"DFS_DATANODE_RESERVE=256MiB", "DFS_NAMENODE_RECLAIM_GRACE=2s"},
	}}, 3)
	for i, config := range configs {
		file := filepath.Join(t.TempDir(), "config.yaml")
		if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
			t.Fatal(err)
		}
		servers[i].Flags = []string{"--config", file}
	}
	b := faults.New(t, faults.Options{Servers: servers, Binary: old})
	return &serverRollout{t: t, b: b, c: b.Client(), old: old, s3: make(map[string]*gateways.S3), inPool: b.Servers()}
}

func movedPath(i int) string { return fmt.Sprintf("/strong/moved/%d", i) }

// numbered returns content that no other number has.
func numbered(number, size int) []byte {
	return bytes.Repeat(fmt.Appendf(nil, "%7d\n", number), size/8)
}

// moveWeakFiles uses the command line of the old release.
func (r *serverRollout) moveWeakFiles() {
	for i := range movedFiles {
		runWith(r.t, r.b, r.old, numbered(i, movedSize), "upload", "--replication", "2", "-", fmt.Sprintf("/weak/%d", i))
	}
	for _, args := range [][]string{{"mkdir", "/strong"}, {"policy", "set", "/strong", "--redundancy", "3"}, {"mv", "/weak", "/strong/moved"}} {
		runWith(r.t, r.b, r.old, nil, args...)
	}
}

// raised counts those of the first moved files that have a replication of three.
func (r *serverRollout) raised(first int) (count int) {
	for i := range first {
		file, err := r.c.Stat(r.t.Context(), movedPath(i))
		if err != nil {
			r.t.Fatal(err)
		}
		if file.Replication == 3 {
			count++
		}
	}
	return count
}

// replicated tells whether every chunk has the replicas that its file asks for.
func (r *serverRollout) replicated() bool { return r.b.Command("fsck").Run() == nil }

func (r *serverRollout) finds(cause health.Cause) bool {
	status, err := admin.New(r.c).Status(r.t.Context())
	if err != nil {
		r.t.Fatal(err)
	}
	return slices.ContainsFunc(status.Findings, func(f health.Finding) bool { return f.Cause == cause })
}

// restartWith restarts a server with a binary; "" means the product.
func (r *serverRollout) restartWith(id, binary string) {
	r.loadGoesOn()
	r.b.WaitUntil(id+" may be stopped", func() bool { return r.b.CommandWith(binary, "admin", "reboot-check", id).Run() == nil })
	r.setPool(slices.DeleteFunc(r.b.Servers(), func(other string) bool { return other == id }))
	r.b.Stop(id)
	r.loadGoesOn()
	r.b.SetBinary(id, binary)
	r.b.Start(id)
	r.b.WaitReady()
	r.setPool(r.b.Servers())
	r.loadGoesOn()
}

func (r *serverRollout) setPool(ids []string) {
	r.balancer.Lock()
	defer r.balancer.Unlock()
	r.inPool = ids
}

// loadGoesOn waits until both loads have used every size and every gateway again.
func (r *serverRollout) loadGoesOn() {
	s3, mount := r.s3Rounds.Load()+4, r.mountRounds.Load()+4
	r.b.WaitUntil("the load goes on", func() bool {
		if r.t.Failed() {
			r.t.FailNow()
		}
		return r.s3Rounds.Load() > s3 && r.mountRounds.Load() > mount
	})
}

// startLoad mounts with a binary; "" means the product.
func (r *serverRollout) startLoad(binary string) (stop func()) {
	key := r.b.Key("load", "write:/")
	for _, id := range r.b.Servers() {
		r.s3[id] = gateways.NewS3(r.b.S3URL(id), "load", key).Over(r.b.GatewayClient())
	}
	r.mount, _ = r.b.MountWith(r.b.CommandWith(binary).Path, key)
	ctx, cancel := context.WithCancel(r.t.Context())
	var both sync.WaitGroup
	repeat := func(name string, rounds *atomic.Int64, round func(number int, content []byte) error) {
		for ctx.Err() == nil {
			number := int(rounds.Load())
			size := [...]int{104, 4 << 10, 80 << 10, 1 << 10}[number%4]
			if r.onlySmall {
				size = min(size, 1<<10)
			}
			if err := round(number, numbered(number, size)); err != nil {
				r.t.Errorf("round %d through %s: %v", number, name, err)
				return
			}
			rounds.Add(1)
			time.Sleep(50 * time.Millisecond)
		}
	}
	both.Go(func() { repeat("S3", &r.s3Rounds, r.s3Round) })
	both.Go(func() { repeat("the mount", &r.mountRounds, r.mountRound) })
	return func() {
		cancel()
		both.Wait()
	}
}

// request sends one to the server whose turn it is.
func (r *serverRollout) request(turn int, method, target string, body []byte) ([]byte, error) {
	r.balancer.RLock()
	defer r.balancer.RUnlock()
	id := r.inPool[turn%len(r.inPool)]
	response := r.s3[id].Do(r.t.Context(), method, target, body)
	if response.Status != http.StatusOK {
		return nil, fmt.Errorf("%s %s at %s: %v", method, target, id, response)
	}
	return response.Body, nil
}

func (r *serverRollout) expectObject(turn int, target string, want []byte) error {
	got, err := r.request(turn, http.MethodGet, target, nil)
	if err == nil && !bytes.Equal(got, want) {
		return fmt.Errorf("the %d bytes of %s are not the %d that were written", len(got), target, len(want))
	}
	return err
}

// s3Round replaces an object at one server, and reads it at the next.
func (r *serverRollout) s3Round(number int, content []byte) error {
	target := fmt.Sprintf("/data/s3-%d", number%8)
	if _, err := r.request(number, http.MethodPut, target, content); err != nil {
		return err
	}
	return r.expectObject(number+1, target, content)
}

// mountRound replaces a file as an editor does, and reads it through S3.
func (r *serverRollout) mountRound(number int, content []byte) error {
	name := fmt.Sprintf("mount-%d", number%8)
	path := filepath.Join(r.mount, "s3/data", name)
	file, err := os.Create(path + ".new")
	if err != nil {
		return err
	}
	_, err = file.Write(content)
	if err := errors.Join(err, file.Sync(), file.Close()); err != nil {
		return err
	}
	if err := os.Rename(path+".new", path); err != nil {
		return err
	}
	return cmp.Or(r.expectObject(number, "/data/"+name, content), r.readMoved(number%(movedFiles/2)))
}

func (r *serverRollout) readMoved(i int) error {
	got, err := os.ReadFile(filepath.Join(r.mount, movedPath(i)))
	if err == nil && !bytes.Equal(got, numbered(i, movedSize)) {
		return fmt.Errorf("%s is not as it was written", movedPath(i))
	}
	return err
}
