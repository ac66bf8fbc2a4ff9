//go:build linux

package mounter

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/dfs-go/dfs-go/packaging/csi/internal/mounts"
	"github.com/dfs-go/dfs-go/packaging/csi/internal/plugin"
)

const requestTimeout = 10 * time.Second // for the header of a request to arrive

// Config configures a mounter.
type Config struct {
	Socket   string // at which it serves the node plugin
	StateDir string // for the records and spools of mounts
	Program  string // the path of the dfs program, which finds the cluster and the key in the environment
	Log      hclog.Logger

	StopTimeout time.Duration // how long mounts that are in use outlast the end of Run's context
}

type mounter struct {
	Config
	life    context.Context // ends when the mounter stops
	boot    string          // the kernel's boot ID, which tells records from before a reboot
	running sync.WaitGroup  // counts the goroutines and the held locks of staging paths, for shutDown

	mu      sync.Mutex
	volumes map[string]*volume       // by staging path
	locks   map[string]chan struct{} // the held locks, by staging path; each is closed on unlock
}

// Run mounts again what an earlier mounter had, and serves until ctx ends. It returns when its mounts have ended.
func Run(ctx context.Context, config Config) error {
	lock, err := lockStateDir(config.StateDir)
	if err != nil {
		return err
	}
	defer lock.Close() // nothing was written
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return err
	}
	life, end := context.WithCancel(ctx)
	defer end()
	m := &mounter{
		Config: config, life: life, boot: string(boot),
		volumes: make(map[string]*volume), locks: make(map[string]chan struct{}),
	}
	recorded, err := m.load()
	if err != nil {
		return err
	}
	listener, err := plugin.Listen(config.Socket)
	if err != nil {
		return err
	}
	for _, v := range recorded { // adopt mounts each again, and keeps it mounted
		m.adopt(v)
	}
	routes := http.NewServeMux()
	routes.Handle("POST "+stageRoute, handler(m.stage))
	routes.Handle("POST "+resumeRoute, handler(m.resume))
	routes.Handle("POST "+unstageRoute, handler(m.unstage))
	server := &http.Server{Handler: routes, ReadHeaderTimeout: requestTimeout}
	m.running.Go(func() {
		<-life.Done()
		_ = server.Close() // there is nothing to flush
	})
	m.Log.Info("serving", "socket", config.Socket, "volumes", len(recorded))
	err = server.Serve(listener)
	end()
	m.shutDown()
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return err
}

func lockStateDir(dir string) (*os.File, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	lock, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return nil, errors.Join(fmt.Errorf("%s cannot be locked (%w); only one mounter can use it", dir, err), lock.Close())
	}
	return lock, nil
}

// lock locks a staging path. It returns the volume there, or nil, and the function that unlocks the path.
//
// A caller that has hung up does not get the lock, because it may have sent the opposite request since: a late stage
// must not undo an unstage.
func (m *mounter) lock(ctx context.Context, staging string) (v *volume, unlock func(), err error) {
	for {
		m.mu.Lock()
		if ctx.Err() != nil || m.life.Err() != nil {
			m.mu.Unlock()
			return nil, nil, status.Error(codes.Unavailable, "the mounter is stopping, or the call has ended")
		}
		released, taken := m.locks[staging]
		if !taken {
			break // with m.mu held
		}
		m.mu.Unlock()
		select {
		case <-released:
		case <-ctx.Done():
		}
	}
	defer m.mu.Unlock()
	released := make(chan struct{})
	m.locks[staging] = released
	m.running.Add(1)
	return m.volumes[staging], func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.locks, staging)
		close(released)
		m.running.Done()
	}, nil
}

// stage mounts a volume at its staging path. It goes on when the caller gives up, so that the caller's retry finds
// the mount.
func (m *mounter) stage(ctx context.Context, r Request) error {
	if r.Volume == "" || !filepath.IsAbs(r.Staging) || !filepath.IsAbs(r.Root) {
		return plugin.Invalid("staging needs a volume, and absolute paths for its root and the mount")
	}
	r.Staging = mounts.Resolve(r.Staging)
	v, unlock, err := m.lock(ctx, r.Staging)
	if err != nil {
		return err
	}
	defer unlock()
	if v != nil { // staged already: accept only a repetition of the same request
		r.InheritOwner = v.InheritOwner // not compared: it differs from pod to pod, and the first pod's value stays
		if !reflect.DeepEqual(v.Request, r) {
			return status.Errorf(codes.AlreadyExists, "the volume %s is staged at %s with another path, access mode or mount options", v.Volume, r.Staging)
		}
		return m.prepare(v)
	}
	if err := checkFree(r); err != nil {
		return err
	}
	v = m.newVolume(record{Request: r, Boot: m.boot})
	if err := m.prepare(v); err != nil {
		if discardErr := v.discard(); discardErr != nil {
			v.log.Error("a failed mount cannot be cleaned up", "error", discardErr)
		}
		return err
	}
	return nil
}

// resume mounts a staged volume again if necessary. The node plugin calls it before each new target, because the
// kubelet stages a volume only once for a series of pods, and meanwhile the mount may have been fenced or released.
func (m *mounter) resume(ctx context.Context, r Request) error {
	v, unlock, err := m.lock(ctx, mounts.Resolve(r.Staging))
	if err != nil {
		return err
	}
	defer unlock()
	if v == nil || v.Volume != r.Volume {
		return nil // the node plugin finds that it is not staged
	}
	return m.prepare(v)
}

// prepare mounts a volume for a pod that is about to start, and keeps it mounted.
func (m *mounter) prepare(v *volume) error {
	if err := v.dropFenced(); err != nil {
		return err
	}
	if err := v.mount(m.life); err != nil {
		return err
	}
	v.needed = time.Now()
	m.adopt(v)
	return nil
}

// checkFree refuses a staging path with a mount, unless that is a dead one of the same directory.
func checkFree(r Request) error {
	table, err := mounts.Read()
	if err != nil {
		return err
	}
	old, mounted := table.At(r.Staging)
	if !mounted {
		return nil
	}
	if old.Root == r.Root && errors.Is(old.Check(), mounts.ErrDead) {
		return nil
	}
	return status.Errorf(codes.AlreadyExists, "something that the mounter has not made is mounted at %s", r.Staging)
}

// unstage waits for the commits of a volume, unmounts it, and removes its record.
func (m *mounter) unstage(ctx context.Context, r Request) error {
	staging := mounts.Resolve(r.Staging)
	v, unlock, err := m.lock(ctx, staging)
	if err != nil {
		return err
	}
	defer unlock()
	if v == nil {
		return detachDead(staging)
	}
	if v.Volume != r.Volume {
		return nil // that volume is not staged here
	}
	if err := v.checkUnpublished(); err != nil {
		return err
	}
	if err := v.unmount(ctx); err != nil {
		return err
	}
	lostWrites := v.process.await(exitGrace) // reported at the end, because the volume is unstaged all the same
	if err := v.discard(); err != nil {
		return err
	}
	v.stopSupervising()
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.volumes, staging)
	return lostWrites
}

// detachDead cleans up a staging path for which the mounter has no record. It detaches a dead mount of the cluster,
// and refuses a mount that still works.
func detachDead(staging string) error {
	table, err := mounts.Read()
	if err != nil {
		return err
	}
	old, _ := table.At(staging)
	if !old.IsDFS() {
		return nil
	}
	if !errors.Is(old.Check(), mounts.ErrDead) {
		return status.Errorf(codes.FailedPrecondition, "the mounter has not made the mount at %s; end it with 'dfs umount'", staging)
	}
	return mounts.Detach(staging)
}

// shutDown ends all mounts, and keeps their records for the next mounter. m.life must have ended.
func (m *mounter) shutDown() {
	// Taking m.mu also waits for a call of m.lock that saw m.life before it ended. All later calls fail, so once
	// m.running is done, nothing else touches the volumes, and they can be used without locks.
	m.mu.Lock()
	count := len(m.volumes)
	m.mu.Unlock()
	m.Log.Info("stopping; mounts that are in use go on until the timeout", "volumes", count, "timeout", m.StopTimeout)
	ctx, cancel := context.WithTimeout(context.Background(), m.StopTimeout)
	defer cancel()
	m.running.Wait()
	var all sync.WaitGroup
	for _, v := range m.volumes {
		all.Go(func() {
			if err := v.stop(ctx); err != nil {
				v.log.Error("writes may be lost", "error", plugin.Status(err).Message())
			}
		})
	}
	all.Wait()
}
