package volumes

import (
	"context"
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/dfs-go/dfs-go/client"
)

// Attributes of the directory of a volume.
const (
	attrVolume = "csi-volume" // a volumeRecord
	attrState  = "csi-state"
	attrClaim  = "csi-claim" // namespace/name of its PersistentVolumeClaim; only for people
)

// States of a volume. A volume only moves down this list.
const (
	stateCreating = "creating"
	stateReady    = "ready"
	stateDeleted  = "deleted"
)

// Source is what a volume was filled from: a snapshot, a volume or nothing.
type Source struct {
	Snapshot string `json:"snapshot,omitempty"`
	Volume   string `json:"volume,omitempty"`
}

// Parameters are those of a StorageClass.
type Parameters struct {
	Policy   map[string]string `json:"policy,omitempty"`    // in canonical form
	MaxFiles int64             `json:"max_files,omitempty"` // the quota of files; 0 for none
}

// Volume describes a volume that is ready.
type Volume struct {
	ID         string
	Bytes      int64 // its quota
	Source     Source
	Parameters Parameters
}

// volumeRecord is the request that made a volume. It is stored, so its fields keep their meaning.
type volumeRecord struct {
	Name   string `json:"name"`
	Bytes  int64  `json:"bytes"` // the initial capacity; Expand changes only the quota
	Source Source `json:"source,omitzero"`
	Parameters
}

// volumeDir is the directory of a volume in any state.
type volumeDir struct {
	volumeRecord
	id, state string
}

func (s *Store) dirOf(id string) string { return s.volumes + "/" + id }

func (s *Store) dataOf(id string) string { return s.dirOf(id) + "/data" }

func noVolume(id string) error {
	return status.Errorf(codes.NotFound, "there is no volume %.128q, or the key has no grant on it", id)
}

// volumeDirOf decodes the directory of a volume. It returns nil for an entry that the driver has not made, including
// a copy of a volume under another name.
func volumeDirOf(entry client.Entry) *volumeDir {
	v := &volumeDir{id: entry.Name}
	if !decode(entry, attrVolume, &v.volumeRecord) || idOf(v.Name) != v.id {
		return nil
	}
	v.state, _ = entry.Attributes.Get(attrState)
	return v
}

// find returns the directory of a volume in any state. It returns nil and no error if the driver has not made one.
func (s *Store) find(ctx context.Context, id string) (*volumeDir, error) {
	if !validID(id) {
		return nil, nil
	}
	entry, exists, err := s.lookup(ctx, s.dirOf(id))
	if !exists {
		return nil, err
	}
	return volumeDirOf(entry), nil
}

// describe returns a ready volume with its quota as it is now.
func (s *Store) describe(ctx context.Context, v *volumeDir) (Volume, client.Quota, error) {
	usage, err := s.cluster.Usage(ctx, s.dataOf(v.id))
	if errors.Is(err, client.ErrNotFound) {
		err = noVolume(v.id)
	}
	return Volume{ID: v.id, Bytes: usage.Quota.Bytes, Source: v.Source, Parameters: v.Parameters}, usage.Quota, err
}

// getWithQuota is Get that also returns the volume's whole quota.
func (s *Store) getWithQuota(ctx context.Context, id string) (Volume, client.Quota, error) {
	v, err := s.find(ctx, id)
	if err != nil {
		return Volume{}, client.Quota{}, err
	}
	if v == nil || v.state != stateReady {
		return Volume{}, client.Quota{}, noVolume(id)
	}
	return s.describe(ctx, v)
}

// Get returns a volume. One that is not ready is NOT_FOUND.
func (s *Store) Get(ctx context.Context, id string) (Volume, error) {
	volume, _, err := s.getWithQuota(ctx, id)
	return volume, err
}

// DataDir returns the directory that pods see of a volume, without asking whether it exists.
func (s *Store) DataDir(id string) (string, error) {
	if !validID(id) {
		return "", noVolume(id)
	}
	return s.dataOf(id), nil
}

// List returns the volumes that are ready, and whether more follow.
func (s *Store) List(ctx context.Context, page Page) ([]Volume, bool, error) {
	return list(ctx, s.cluster, s.volumes, page, func(entry client.Entry) (*Volume, error) {
		v := volumeDirOf(entry)
		if v == nil || v.state != stateReady {
			return nil, nil
		}
		volume, _, err := s.describe(ctx, v)
		if status.Code(err) == codes.NotFound { // it has just been deleted
			return nil, nil
		}
		return &volume, err
	})
}

// Expand raises the quota of a volume to bytes, unless it is larger already, and returns the resulting capacity.
func (s *Store) Expand(ctx context.Context, id string, bytes int64) (capacity int64, err error) {
	if !validID(id) {
		return 0, noVolume(id)
	}
	err = s.locked(ctx, s.dirOf(id), func(ctx context.Context, _ client.Condition) error {
		_, quota, err := s.getWithQuota(ctx, id)
		if err != nil {
			return err
		}
		capacity = max(quota.Bytes, bytes)
		if capacity == quota.Bytes {
			return nil
		}
		quota.Bytes = capacity
		return s.setQuota(ctx, id, quota)
	})
	return capacity, err
}

func (s *Store) setQuota(ctx context.Context, id string, quota client.Quota) error {
	err := s.cluster.SetQuota(ctx, s.dataOf(id), quota)
	if errors.Is(err, client.ErrInvalid) {
		return status.Errorf(codes.OutOfRange, "the volume is too small for its content: %v", err)
	}
	return err
}

// Delete moves the data of a volume into the trash. Its snapshots stay. What is gone, or was not made by
// the driver, is left alone without an error.
func (s *Store) Delete(ctx context.Context, id string) error {
	if !validID(id) {
		return nil
	}
	return s.locked(ctx, s.dirOf(id), func(ctx context.Context, held client.Condition) error {
		v, err := s.find(ctx, id)
		if v == nil {
			return err
		}
		_, err = s.remove(ctx, v, held)
		return err
	})
}

// remove marks a volume as deleted, and moves its data to the trash. It also deletes the volume's directory, unless
// snapshots or other files are left in it. The result gone tells whether the directory was deleted.
func (s *Store) remove(ctx context.Context, v *volumeDir, held client.Condition) (gone bool, err error) {
	dir := s.dirOf(v.id)
	if v.state != stateDeleted {
		if err := s.setAttribute(ctx, dir, attrState, stateDeleted, held); err != nil {
			return false, err
		}
	}
	err = s.cluster.Delete(ctx, s.dataOf(v.id), client.DeleteOptions{Recursive: true, If: held})
	if err != nil && !errors.Is(err, client.ErrNotFound) {
		return false, err
	}
	left, err := s.cluster.Usage(ctx, dir)
	if err != nil || left.Amount != (client.Amount{}) { // snapshots, or what somebody else has put there
		return false, err
	}
	err = s.cluster.Delete(ctx, dir, client.DeleteOptions{Permanent: true, If: held})
	if err != nil {
		return false, err
	}
	return true, nil
}
