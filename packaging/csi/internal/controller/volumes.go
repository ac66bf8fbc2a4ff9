package controller

import (
	"cmp"
	"context"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"github.com/dfs-go/dfs-go/packaging/csi/internal/options"
	"github.com/dfs-go/dfs-go/packaging/csi/internal/plugin"
	"github.com/dfs-go/dfs-go/packaging/csi/internal/volumes"
)

// CreateVolume implements csi.ControllerServer.
func (s *Service) CreateVolume(ctx context.Context, r *csi.CreateVolumeRequest) (*csi.CreateVolumeResponse, error) {
	request, err := parseCreate(r)
	if err != nil {
		return nil, err
	}
	var volume volumes.Volume
	err = s.change(ctx, func(ctx context.Context) (err error) {
		volume, err = s.store.Create(ctx, request)
		return err
	})
	if err != nil {
		return nil, err
	}
	return &csi.CreateVolumeResponse{Volume: volumeMessage(volume)}, nil
}

func parseCreate(r *csi.CreateVolumeRequest) (request volumes.Request, err error) {
	err = cmp.Or(checkName(r.Name), checkCapabilities(r.VolumeCapabilities), checkRange(r.CapacityRange), options.None("mutable parameters", r.MutableParameters))
	if err != nil {
		return request, err
	}
	if r.AccessibilityRequirements != nil {
		return request, plugin.Invalid("accessibility_requirements are not supported: every node reaches every volume")
	}
	source := r.VolumeContentSource
	request = volumes.Request{
		Name:     r.Name,
		MinBytes: r.CapacityRange.GetRequiredBytes(),
		MaxBytes: r.CapacityRange.GetLimitBytes(),
		Source:   volumes.Source{Snapshot: source.GetSnapshot().GetSnapshotId(), Volume: source.GetVolume().GetVolumeId()},
		Claim:    options.Claim(r.Parameters),
	}
	if source != nil && request.Source == (volumes.Source{}) {
		return request, plugin.Invalid("volume_content_source names neither a snapshot nor a volume")
	}
	request.Parameters, err = options.Parameters(r.Parameters)
	return request, err
}

func checkCapabilities(capabilities []*csi.VolumeCapability) error {
	if len(capabilities) == 0 {
		return plugin.Invalid("volume_capabilities are missing")
	}
	for _, capability := range capabilities {
		if _, err := options.ParseCapability(capability); err != nil {
			return err
		}
	}
	return nil
}

// checkRange refuses an impossible capacity range. As in CSI, 0 means that a bound is not given.
func checkRange(r *csi.CapacityRange) error {
	required, limit := r.GetRequiredBytes(), r.GetLimitBytes()
	inverted := limit > 0 && limit < required
	if required < 0 || limit < 0 || inverted {
		return plugin.Invalid("capacity_range from %d to %d bytes is impossible", required, limit)
	}
	return nil
}

func volumeMessage(v volumes.Volume) *csi.Volume {
	message := &csi.Volume{VolumeId: v.ID, CapacityBytes: v.Bytes}
	switch {
	case v.Source.Snapshot != "":
		snapshot := &csi.VolumeContentSource_SnapshotSource{SnapshotId: v.Source.Snapshot}
		message.ContentSource = &csi.VolumeContentSource{Type: &csi.VolumeContentSource_Snapshot{Snapshot: snapshot}}
	case v.Source.Volume != "":
		volume := &csi.VolumeContentSource_VolumeSource{VolumeId: v.Source.Volume}
		message.ContentSource = &csi.VolumeContentSource{Type: &csi.VolumeContentSource_Volume{Volume: volume}}
	}
	return message
}

// DeleteVolume implements csi.ControllerServer.
func (s *Service) DeleteVolume(ctx context.Context, r *csi.DeleteVolumeRequest) (*csi.DeleteVolumeResponse, error) {
	if err := plugin.Required("volume_id", r.VolumeId); err != nil {
		return nil, err
	}
	err := s.change(ctx, func(ctx context.Context) error { return s.store.Delete(ctx, r.VolumeId) })
	return &csi.DeleteVolumeResponse{}, err
}

// ControllerExpandVolume implements csi.ControllerServer.
func (s *Service) ControllerExpandVolume(ctx context.Context, r *csi.ControllerExpandVolumeRequest) (*csi.ControllerExpandVolumeResponse, error) {
	if err := cmp.Or(plugin.Required("volume_id", r.VolumeId), checkRange(r.CapacityRange)); err != nil {
		return nil, err
	}
	bytes := cmp.Or(r.CapacityRange.GetRequiredBytes(), r.CapacityRange.GetLimitBytes())
	if bytes == 0 {
		return nil, plugin.Invalid("capacity_range is missing")
	}
	if r.VolumeCapability != nil {
		if _, err := options.ParseCapability(r.VolumeCapability); err != nil {
			return nil, err
		}
	}
	var capacity int64
	err := s.change(ctx, func(ctx context.Context) (err error) {
		capacity, err = s.store.Expand(ctx, r.VolumeId, bytes)
		return err
	})
	if err != nil {
		return nil, err
	}
	return &csi.ControllerExpandVolumeResponse{CapacityBytes: capacity}, nil
}

// ValidateVolumeCapabilities implements csi.ControllerServer. It does not check that a static volume exists. That is a
// directory which a PersistentVolume names, and only the nodes' key has a grant on it, not the controller's.
func (s *Service) ValidateVolumeCapabilities(ctx context.Context, r *csi.ValidateVolumeCapabilitiesRequest) (*csi.ValidateVolumeCapabilitiesResponse, error) {
	if err := plugin.Required("volume_id", r.VolumeId); err != nil {
		return nil, err
	}
	if len(r.VolumeCapabilities) == 0 {
		return nil, plugin.Invalid("volume_capabilities are missing")
	}
	staticPath, err := options.StaticPath(r.VolumeContext)
	if err != nil {
		return nil, err
	}
	var volume volumes.Volume
	if staticPath == "" {
		if volume, err = s.store.Get(ctx, r.VolumeId); err != nil {
			return nil, err
		}
	}
	parameters, err := options.Parameters(r.Parameters)
	if err == nil && len(r.Parameters) > 0 && !parameters.Equal(volume.Parameters) {
		err = plugin.Invalid("the volume was made with other parameters")
	}
	err = cmp.Or(err, checkCapabilities(r.VolumeCapabilities), options.None("mutable parameters", r.MutableParameters))
	if err != nil { // CSI reports what is unsupported as a response without Confirmed, not as an error
		return &csi.ValidateVolumeCapabilitiesResponse{Message: plugin.Status(err).Message()}, nil
	}
	return &csi.ValidateVolumeCapabilitiesResponse{Confirmed: &csi.ValidateVolumeCapabilitiesResponse_Confirmed{
		VolumeContext: r.VolumeContext, VolumeCapabilities: r.VolumeCapabilities, Parameters: r.Parameters,
	}}, nil
}

// ListVolumes implements csi.ControllerServer.
func (s *Service) ListVolumes(ctx context.Context, r *csi.ListVolumesRequest) (*csi.ListVolumesResponse, error) {
	page, err := parsePage(r.StartingToken, r.MaxEntries)
	if err != nil {
		return nil, err
	}
	found, more, err := s.store.List(ctx, page)
	if err != nil {
		return nil, err
	}
	response := new(csi.ListVolumesResponse)
	for _, volume := range found {
		response.Entries = append(response.Entries, &csi.ListVolumesResponse_Entry{Volume: volumeMessage(volume)})
	}
	if more {
		response.NextToken = tokenPrefix + found[len(found)-1].ID
	}
	return response, nil
}
