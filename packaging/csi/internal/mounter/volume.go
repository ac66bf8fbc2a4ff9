//go:build linux

package mounter

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/dfs-go/dfs-go/packaging/csi/internal/mounts"
)

// idleTimeout is how long an exclusive mount without a target may keep its lease.
const idleTimeout = time.Minute

// volume is a staged volume. The lock of its staging path guards all fields. doc.go explains target, cover and
// fenced.
type volume struct {
	record
	dir     string // in the state directory
	program string // the path of dfs
	log     hclog.Logger
	process *process  // the latest 'dfs mount', which may have ended; nil if there is none
	needed  time.Time // when the volume was last asked for, or found to have a target

	stopSupervising func() // ends the goroutine of adopt; nil until adopt is called
}

// latest describes the last mount of the volume, which may be dead or gone.
func (v *volume) latest() mounts.Mount {
	return mounts.Mount{Path: v.Staging, Root: v.Root, Device: v.Device}
}

// live tells whether the process runs, and its mount is at the staging path.
func (v *volume) live(table mounts.Table) bool {
	m, mounted := table.At(v.Staging)
	return v.process.running() && mounted && m.Device == v.Device
}

// mount makes sure that the volume is mounted, and that its targets show that mount.
//
// It does not replace a fenced mount: another node has asked for the volume, an admin has released it for another
// node, or a restore has reset its files. A fenced mount fails every access, so it is detached from the staging path:
// the kubelet must be able to look at that path before it calls the driver.
func (v *volume) mount(ctx context.Context) error {
	if v.fenced() {
		if err := v.leaveStaging(); err != nil {
			return err
		}
		return status.Errorf(codes.FailedPrecondition, "this node has lost the lease of the volume %s, or the namespace was restored; delete its pods on this node", v.Volume)
	}
	table, err := mounts.Read()
	if err != nil {
		return err
	}
	if !v.live(table) {
		if err := v.clear(); err != nil {
			return err
		}
		if err := v.start(ctx); err != nil {
			return err
		}
	}
	return v.coverTargets()
}

// fenced tells whether the mount is fenced. The first time, it saves that in the record, so that the volume is not
// mounted again after a crash or by the next mounter.
func (v *volume) fenced() bool {
	if v.Fenced {
		return true
	}
	if !v.process.running() || !errors.Is(v.latest().Check(), mounts.ErrFenced) {
		return false
	}
	v.Fenced = true
	v.log.Error("this node has lost the lease of the volume, or the namespace was restored; its pods get EIO until they are deleted")
	if err := v.save(); err != nil {
		v.log.Error("the mounter cannot record that the volume is fenced", "error", err)
	}
	return true
}

// published tells whether any target still shows the volume, even through a dead mount.
func (v *volume) published(table mounts.Table) bool {
	if len(table.Targets(v.latest())) > 0 {
		return true
	}
	// v.Targets has the targets of earlier mounts. Some may have been unpublished since.
	return slices.ContainsFunc(v.Targets, func(target string) bool {
		m, _ := table.At(target)
		return m.Root == v.Root
	})
}

// dropFenced ends a fenced mount once all its pods have gone, so that the next pod can have a new one.
func (v *volume) dropFenced() error {
	if !v.fenced() {
		return nil
	}
	table, err := mounts.Read()
	if err != nil || v.published(table) {
		return err
	}
	v.Fenced = false
	return v.clear()
}

// idle tells whether the volume is exclusive, and no pod has needed it for idleTimeout. If it finds a target, it
// updates v.needed. The mounter has to release an idle volume itself: a kubelet that restarts knows only the volumes
// of pods, so it would never unstage this one, and other nodes would wait for the lease for ever.
func (v *volume) idle() bool {
	if !v.Mount.Exclusive || time.Since(v.needed) < idleTimeout {
		return false
	}
	if table, err := mounts.Read(); err != nil || v.published(table) {
		v.needed = time.Now()
		return false
	}
	return true
}

// release ends the mount, and with it the lease. The volume stays staged.
func (v *volume) release(ctx context.Context) error {
	if err := v.unmount(ctx); err != nil {
		return err
	}
	lostWrites := v.process.await(exitGrace)
	v.log.Info("no pod on this node has the volume, so it is unmounted until one asks for it")
	return errors.Join(lostWrites, v.clear())
}

// clear ends the mount, if it is not dead yet, and frees the staging path.
func (v *volume) clear() error {
	v.process.kill()
	return v.leaveStaging()
}

// leaveStaging detaches the mount from the staging path. It first saves the mount's targets in the record, so that
// they can be covered later. It forgets the device number, which the kernel reuses when the last target has gone.
func (v *volume) leaveStaging() error {
	table, err := mounts.Read()
	if err != nil {
		return err
	}
	v.Targets = append(v.Targets, table.Targets(v.latest())...)
	// The record may not know the mount at the staging path, if a mounter crashed before it saved the device number.
	if old, _ := table.At(v.Staging); old.Root == v.Root {
		v.Targets = append(v.Targets, table.Targets(old)...)
	}
	slices.Sort(v.Targets)
	v.Targets = slices.Compact(v.Targets)
	v.Device = 0
	if err := v.save(); err != nil {
		return fmt.Errorf("the mounter cannot record the volume: %w", err)
	}
	return mounts.Detach(v.Staging)
}

// start runs 'dfs mount' at the staging path, and records the device number of the new mount.
func (v *volume) start(ctx context.Context) error {
	flags, err := v.Mount.Flags()
	if err != nil {
		return err
	}
	if v.InheritOwner {
		flags = append(flags, "--inherit-owner")
	}
	args := []string{"mount", "--foreground", "--allow-other", "--root=" + v.Root, "--spool-dir=" + filepath.Join(v.dir, spoolDir)}
	v.process, err = startMount(ctx, v.program, slices.Concat(args, flags, []string{v.Staging}), v.log)
	if err != nil {
		return err
	}
	table, err := mounts.Read()
	if err != nil {
		return err
	}
	m, _ := table.At(v.Staging)
	if m.Root != v.Root {
		return fmt.Errorf("dfs mount is ready, but %s is not mounted at %s", v.Root, v.Staging)
	}
	v.Device = m.Device
	return v.save()
}

// coverTargets covers all of v.Targets. Those for which that fails stay in v.Targets, for the next attempt.
func (v *volume) coverTargets() error {
	if len(v.Targets) == 0 {
		return nil
	}
	var failures []error
	var left []string
	for _, target := range v.Targets {
		if err := v.cover(target); err != nil {
			failures = append(failures, err)
			left = append(left, target)
		}
	}
	v.Targets = left
	failures = append(failures, v.save())
	return errors.Join(failures...)
}

// cover binds the latest mount over a target, with the target's flags, if the target still shows a dead mount.
func (v *volume) cover(target string) error {
	table, err := mounts.Read()
	if err != nil {
		return err
	}
	old, _ := table.At(target)
	if old.Root != v.Root {
		return nil // the node plugin has unpublished it
	}
	if err := old.Check(); !errors.Is(err, mounts.ErrDead) {
		return err // nil if it works: the node plugin has covered it
	}
	if err := table.Cover(v.latest(), target, old.Flags); err != nil {
		return err
	}
	v.log.Info("a target works again; restart its containers", "target", target)
	return nil
}

// checkUnpublished returns an error if the mount is running and still bound at a pod's target.
func (v *volume) checkUnpublished() error {
	table, err := mounts.Read()
	if err != nil {
		return err
	}
	if targets := table.Targets(v.latest()); v.process.running() && len(targets) > 0 {
		return status.Errorf(codes.FailedPrecondition, "the volume is still published at %s", targets[0])
	}
	return nil
}

// unmount waits for all commits, and unmounts the staging path. If a commit has failed, it returns that error once,
// and the volume stays mounted.
func (v *volume) unmount(ctx context.Context) error {
	table, err := mounts.Read()
	if err != nil {
		return err
	}
	if !v.live(table) { // nothing is left to commit or unmount
		v.process.kill()
		v.process = nil // its failure has been logged, and await must not report it again
		return nil
	}
	return v.runUmount(ctx)
}

// runUmount runs 'dfs umount', which waits for all commits before it unmounts the staging path.
func (v *volume) runUmount(ctx context.Context) error {
	command := exec.CommandContext(ctx, v.program, "umount", v.Staging)
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	output, err := command.CombinedOutput()
	if ctx.Err() != nil && err != nil {
		return status.Errorf(codes.Unavailable, "the writes to %s are not all committed yet", v.Staging)
	}
	if err != nil {
		return fmt.Errorf("%s (%w)", strings.TrimSpace(string(output)), err)
	}
	return nil
}

// stop ends the mount when the mounter shuts down. It commits what pods have written, and unmounts the staging path.
// The process goes on serving the pods, and exits by itself when the last target is unmounted and the last container
// has exited. If ctx ends before that, stop terminates the process.
//
// A failed unmount is only logged. When the machine shuts down, systemd signals every process at once, so the mount
// may have left the staging path by itself while it still serves its targets.
func (v *volume) stop(ctx context.Context) error {
	defer v.process.kill()
	if !v.process.running() || v.Fenced {
		return nil
	}
	if err := v.runUmount(ctx); err != nil {
		v.log.Warn("the staging path was not unmounted in order", "error", err)
		_ = mounts.Detach(v.Staging) // if that fails too, the mount ends at the timeout
	}
	select {
	case <-v.process.ended:
	case <-ctx.Done():
		v.log.Warn("the volume is still in use; its pods lose it now")
	}
	return v.process.terminate() // if the process has ended, this only returns its error
}

// discard kills the mount, frees the staging path, and removes the record. Only the uncommitted writes that the mount
// has saved stay on this node.
func (v *volume) discard() error {
	v.process.kill()
	if err := mounts.Detach(v.Staging); err != nil {
		return err
	}
	return removeVolumeDir(v.dir)
}
