package controller

import (
	"cmp"
	"context"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/dfs-go/dfs-go/packaging/csi/internal/options"
	"github.com/dfs-go/dfs-go/packaging/csi/internal/plugin"
	"github.com/dfs-go/dfs-go/packaging/csi/internal/volumes"
)

// CreateSnapshot implements csi.ControllerServer.
func (s *Service) CreateSnapshot(ctx context.Context, r *csi.CreateSnapshotRequest) (*csi.CreateSnapshotResponse, error) {
	err := cmp.Or(checkName(r.Name), plugin.Required("source_volume_id", r.SourceVolumeId), options.None("parameters for snapshots", r.Parameters))
	if err != nil {
		return nil, err
	}
	var snapshot volumes.Snapshot
	err = s.change(ctx, func(ctx context.Context) (err error) {
		snapshot, err = s.store.CreateSnapshot(ctx, r.Name, r.SourceVolumeId)
		return err
	})
	if err != nil {
		return nil, err
	}
	return &csi.CreateSnapshotResponse{Snapshot: snapshotMessage(snapshot)}, nil
}

func snapshotMessage(s volumes.Snapshot) *csi.Snapshot {
	return &csi.Snapshot{SnapshotId: s.ID, SourceVolumeId: s.Volume, SizeBytes: s.Bytes, CreationTime: timestamppb.New(s.Taken), ReadyToUse: true}
}

// DeleteSnapshot implements csi.ControllerServer.
func (s *Service) DeleteSnapshot(ctx context.Context, r *csi.DeleteSnapshotRequest) (*csi.DeleteSnapshotResponse, error) {
	if err := plugin.Required("snapshot_id", r.SnapshotId); err != nil {
		return nil, err
	}
	err := s.change(ctx, func(ctx context.Context) error { return s.store.DeleteSnapshot(ctx, r.SnapshotId) })
	return &csi.DeleteSnapshotResponse{}, err
}

// ListSnapshots implements csi.ControllerServer.
func (s *Service) ListSnapshots(ctx context.Context, r *csi.ListSnapshotsRequest) (*csi.ListSnapshotsResponse, error) {
	page, err := parsePage(r.StartingToken, r.MaxEntries)
	if err != nil {
		return nil, err
	}
	found, more, err := s.matchingSnapshots(ctx, r, page)
	if err != nil {
		return nil, err
	}
	response := new(csi.ListSnapshotsResponse)
	for _, snapshot := range found {
		response.Entries = append(response.Entries, &csi.ListSnapshotsResponse_Entry{Snapshot: snapshotMessage(snapshot)})
	}
	if more {
		response.NextToken = tokenPrefix + found[len(found)-1].ID
	}
	return response, nil
}

// matchingSnapshots applies the request's optional filters, the snapshot ID and the source volume. In CSI, a filter
// that matches nothing gives an empty list and no error.
func (s *Service) matchingSnapshots(ctx context.Context, r *csi.ListSnapshotsRequest, page volumes.Page) (found []volumes.Snapshot, more bool, err error) {
	if r.SnapshotId == "" {
		return s.store.ListSnapshots(ctx, r.SourceVolumeId, page)
	}
	snapshot, err := s.store.GetSnapshot(ctx, r.SnapshotId)
	if status.Code(err) == codes.NotFound {
		return nil, false, nil
	}
	if err != nil {
		return nil, false, err
	}
	if r.SourceVolumeId != "" && r.SourceVolumeId != snapshot.Volume {
		return nil, false, nil
	}
	return []volumes.Snapshot{snapshot}, false, nil
}
