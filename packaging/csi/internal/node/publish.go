//go:build linux

package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"syscall"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/dfs-go/dfs-go/packaging/csi/internal/mounts"
	"github.com/dfs-go/dfs-go/packaging/csi/internal/options"
	"github.com/dfs-go/dfs-go/packaging/csi/internal/plugin"
)

// NodePublishVolume implements csi.NodeServer. It bind-mounts a staged volume at the target path of one pod.
func (s *Service) NodePublishVolume(ctx context.Context, r *csi.NodePublishVolumeRequest) (*csi.NodePublishVolumeResponse, error) {
	capability, err := options.ParseCapability(r.VolumeCapability)
	err = cmp.Or(plugin.Required("volume_id", r.VolumeId), checkPath("target_path", r.TargetPath), err)
	if err != nil {
		return nil, err
	}
	if r.StagingTargetPath == "" {
		return nil, status.Error(codes.FailedPrecondition, "staging_target_path is missing; stage the volume first")
	}
	root, _, err := s.rootOf(r.VolumeId, r.VolumeContext)
	if err := cmp.Or(checkPath("staging_target_path", r.StagingTargetPath), err); err != nil {
		return nil, err
	}
	// Have the mounter mount the volume again if necessary. If the mounter does not respond, go on: the mount table
	// shows whether there is a working mount.
	err = s.Mounter.Resume(ctx, r.VolumeId, r.StagingTargetPath)
	if err != nil && status.Code(err) != codes.Unavailable {
		return nil, err
	}
	source, err := staged(root, mounts.Resolve(r.StagingTargetPath))
	if err != nil {
		return nil, err
	}
	flags := mounts.Flags{
		ReadOnly: r.Readonly || capability.ReadOnly || source.ReadOnly,
		NoExec:   capability.NoExec || source.NoExec,
	}
	target := mounts.Resolve(r.TargetPath)
	err = s.bind(source, target, flags, capability.OneTarget)
	if errors.Is(err, mounts.ErrDead) {
		return nil, unavailable(source, err)
	}
	if err != nil {
		return nil, err
	}
	published := source
	published.Path = target
	// If the mount died just before the bind, the mounter may not know that this target needs its new mount. Fail
	// then, so that the kubelet's retry binds the new mount.
	if err := published.Check(); err != nil {
		return nil, unavailable(published, err)
	}
	if capability.Group != nil && !flags.ReadOnly {
		err = s.applyGroup(ctx, published, *capability.Group)
	}
	return &csi.NodePublishVolumeResponse{}, err
}

// staged returns the live mount of root at a staging path.
func staged(root, staging string) (mounts.Mount, error) {
	table, err := mounts.Read()
	if err != nil {
		return mounts.Mount{}, err
	}
	m, _ := table.At(staging)
	if m.Root != root {
		return m, status.Errorf(codes.FailedPrecondition, "%s is not mounted at %s: the volume is not staged, or the mounter is mounting it again", root, staging)
	}
	if err := m.Check(); err != nil {
		return m, unavailable(m, err)
	}
	return m, nil
}

// bind creates target, and binds source there. With oneTarget it refuses if source is bound elsewhere already.
func (s *Service) bind(source mounts.Mount, target string, flags mounts.Flags, oneTarget bool) error {
	s.binding.Lock()
	defer s.binding.Unlock()
	table, err := mounts.Read()
	if err != nil {
		return err
	}
	if old, mounted := table.At(target); mounted {
		return rebind(source, old, flags)
	}
	if others := table.Targets(source); oneTarget && len(others) > 0 {
		return status.Errorf(codes.FailedPrecondition, "the access mode allows one target, and the volume is published at %s", slices.Min(others))
	}
	if err := os.Mkdir(target, 0o750); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	err = mounts.Bind(source, target, flags)
	if err != nil {
		_ = syscall.Rmdir(target) // if this fails, NodeUnpublishVolume removes the directory
	}
	return err
}

// rebind handles a target that has a mount already. It succeeds if that is the wanted mount, and binds source over
// a dead mount of the same directory with the same flags. Anything else is ALREADY_EXISTS.
func rebind(source, old mounts.Mount, flags mounts.Flags) error {
	switch {
	case old.Root != source.Root:
		return status.Errorf(codes.AlreadyExists, "something else is mounted at %s", old.Path)
	case old.Flags != flags:
		return status.Errorf(codes.AlreadyExists, "the volume is published at %s with another readonly or noexec", old.Path)
	case old.Device == source.Device:
		return nil
	case !errors.Is(old.Check(), mounts.ErrDead):
		return status.Errorf(codes.AlreadyExists, "another mount of %s is published at %s", old.Root, old.Path)
	}
	return mounts.Bind(source, old.Path, flags)
}

// NodeUnpublishVolume implements csi.NodeServer.
func (s *Service) NodeUnpublishVolume(_ context.Context, r *csi.NodeUnpublishVolumeRequest) (*csi.NodeUnpublishVolumeResponse, error) {
	if err := cmp.Or(plugin.Required("volume_id", r.VolumeId), checkPath("target_path", r.TargetPath)); err != nil {
		return nil, err
	}
	target := mounts.Resolve(r.TargetPath)
	s.walking.Delete(target) // stops applyGroup
	s.binding.Lock()
	defer s.binding.Unlock()
	if err := mounts.Detach(target); err != nil {
		return nil, err
	}
	if err := syscall.Rmdir(target); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s is unmounted, but cannot be removed: %w", target, err)
	}
	return &csi.NodeUnpublishVolumeResponse{}, nil
}
