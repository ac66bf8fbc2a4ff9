//go:build linux

package node

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"strings"
	"sync"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/singleflight"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/packaging/csi/internal/mounter"
	"github.com/dfs-go/dfs-go/packaging/csi/internal/mounts"
	"github.com/dfs-go/dfs-go/packaging/csi/internal/options"
	"github.com/dfs-go/dfs-go/packaging/csi/internal/plugin"
	"github.com/dfs-go/dfs-go/packaging/csi/internal/volumes"
)

// maxVolumes is how many volumes the scheduler may put on a node. Each takes one 'dfs mount' process.
const maxVolumes = 100

// Config configures a Service.
type Config struct {
	ID      string // the node's name in Kubernetes
	Cluster *client.Client
	Store   *volumes.Store
	Mounter *mounter.Client
	Log     hclog.Logger

	ApplyFSGroup bool // the driver gives a volume's files to the pod's fsGroup; otherwise the kubelet does
}

// Service implements csi.NodeServer.
type Service struct {
	csi.UnimplementedNodeServer
	Config

	binding sync.Mutex         // makes reading the mount table and changing a target one step
	walks   singleflight.Group // of applyGroup, by mount and group
	walking sync.Map           // the target paths at which applyGroup runs; deleting one stops its walk
}

// New returns the service of a node.
func New(config Config) *Service { return &Service{Config: config} }

// NodeGetInfo implements csi.NodeServer.
func (s *Service) NodeGetInfo(context.Context, *csi.NodeGetInfoRequest) (*csi.NodeGetInfoResponse, error) {
	return &csi.NodeGetInfoResponse{NodeId: s.ID, MaxVolumesPerNode: maxVolumes}, nil
}

// NodeGetCapabilities implements csi.NodeServer.
func (s *Service) NodeGetCapabilities(context.Context, *csi.NodeGetCapabilitiesRequest) (*csi.NodeGetCapabilitiesResponse, error) {
	kinds := []csi.NodeServiceCapability_RPC_Type{
		csi.NodeServiceCapability_RPC_STAGE_UNSTAGE_VOLUME,
		csi.NodeServiceCapability_RPC_GET_VOLUME_STATS,
		csi.NodeServiceCapability_RPC_SINGLE_NODE_MULTI_WRITER,
	}
	if s.ApplyFSGroup {
		kinds = append(kinds, csi.NodeServiceCapability_RPC_VOLUME_MOUNT_GROUP)
	}
	response := new(csi.NodeGetCapabilitiesResponse)
	for _, kind := range kinds {
		rpc := &csi.NodeServiceCapability_Rpc{Rpc: &csi.NodeServiceCapability_RPC{Type: kind}}
		response.Capabilities = append(response.Capabilities, &csi.NodeServiceCapability{Type: rpc})
	}
	return response, nil
}

// checkPath refuses a field of a request that is empty, or is no absolute path.
func checkPath(field, path string) error {
	if path != "" && (!filepath.IsAbs(path) || strings.ContainsRune(path, 0)) {
		return plugin.Invalid("%s is %.200q, which is no absolute path", field, path)
	}
	return plugin.Required(field, path)
}

// rootOf returns the directory of the cluster that a volume shows. A static volume is an existing directory that
// its attributes name; any other was made by the controller.
func (s *Service) rootOf(id string, attributes map[string]string) (root string, static bool, err error) {
	root, err = options.StaticPath(attributes)
	if err != nil || root != "" {
		return root, true, err
	}
	root, err = s.Store.DataDir(id)
	return root, false, err
}

// NodeStageVolume implements csi.NodeServer. It checks that the volume exists, and has the mounter mount it.
func (s *Service) NodeStageVolume(ctx context.Context, r *csi.NodeStageVolumeRequest) (*csi.NodeStageVolumeResponse, error) {
	capability, err := options.ParseCapability(r.VolumeCapability)
	err = cmp.Or(plugin.Required("volume_id", r.VolumeId), checkPath("staging_target_path", r.StagingTargetPath), err)
	if err != nil {
		return nil, err
	}
	root, static, err := s.rootOf(r.VolumeId, r.VolumeContext)
	if err != nil {
		return nil, err
	}
	if static {
		err = s.checkDir(ctx, root)
	} else {
		_, err = s.Store.Get(ctx, r.VolumeId)
	}
	// An exclusive mount needs the right to write. Check that here, because the exit code of 'dfs mount' would not
	// tell that a grant is missing.
	if err == nil && capability.Exclusive {
		err = s.Cluster.Preflight(ctx).Edit(root)
	}
	if err != nil {
		return nil, err
	}
	err = s.Mounter.Stage(ctx, mounter.Request{
		Volume: r.VolumeId, Staging: r.StagingTargetPath, Root: root, Mount: capability.Mount,
		InheritOwner: capability.Group != nil && !capability.ReadOnly,
	})
	return &csi.NodeStageVolumeResponse{}, err
}

// checkDir returns NOT_FOUND unless root is a directory of the cluster.
func (s *Service) checkDir(ctx context.Context, root string) error {
	entry, err := s.Cluster.Stat(ctx, root)
	missing := errors.Is(err, client.ErrNotFound) || errors.Is(err, client.ErrNotDirectory)
	isFile := err == nil && !entry.IsDir()
	if missing || isFile {
		return status.Errorf(codes.NotFound, "there is no directory %s, or the key of the nodes has no grant on it", root)
	}
	return err
}

// NodeUnstageVolume implements csi.NodeServer.
func (s *Service) NodeUnstageVolume(ctx context.Context, r *csi.NodeUnstageVolumeRequest) (*csi.NodeUnstageVolumeResponse, error) {
	if err := cmp.Or(plugin.Required("volume_id", r.VolumeId), checkPath("staging_target_path", r.StagingTargetPath)); err != nil {
		return nil, err
	}
	return &csi.NodeUnstageVolumeResponse{}, s.Mounter.Unstage(ctx, r.VolumeId, r.StagingTargetPath)
}

// NodeGetVolumeStats implements csi.NodeServer.
func (s *Service) NodeGetVolumeStats(ctx context.Context, r *csi.NodeGetVolumeStatsRequest) (*csi.NodeGetVolumeStatsResponse, error) {
	if err := cmp.Or(plugin.Required("volume_id", r.VolumeId), plugin.Required("volume_path", r.VolumePath)); err != nil {
		return nil, err
	}
	table, err := mounts.Read()
	if err != nil {
		return nil, err
	}
	m, _ := table.At(mounts.Resolve(r.VolumePath))
	if !m.IsDFS() {
		return nil, status.Errorf(codes.NotFound, "no volume is mounted at %.200q", r.VolumePath)
	}
	stats, err := m.Statfs()
	if err != nil {
		return nil, unavailable(m, err)
	}
	// Statfs shows a deleted directory as empty, so ask the cluster whether an empty volume still exists. Do not ask
	// for other volumes: the request would recall the mount's delegations, its rights to answer from its cache.
	looksEmpty := stats.Ffree == stats.Files
	if looksEmpty {
		if err := s.checkDir(ctx, m.Root); err != nil {
			return nil, err
		}
	}
	block := int64(stats.Frsize)
	return &csi.NodeGetVolumeStatsResponse{Usage: []*csi.VolumeUsage{
		{Unit: csi.VolumeUsage_BYTES, Total: int64(stats.Blocks) * block, Used: int64(stats.Blocks-stats.Bfree) * block, Available: int64(stats.Bavail) * block},
		{Unit: csi.VolumeUsage_INODES, Total: int64(stats.Files), Used: int64(stats.Files - stats.Ffree), Available: int64(stats.Ffree)},
	}}, nil
}

func unavailable(m mounts.Mount, err error) error {
	return status.Errorf(codes.Unavailable, "%s: %v; the log of the mounter says why", m.Path, err)
}
