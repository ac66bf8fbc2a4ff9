package volumes

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/packaging/csi/internal/plugin"
)

// defaultBytes is the capacity of a volume that has neither a requested size nor a source.
const defaultBytes = 1 << 30

// Request is a volume to be made.
type Request struct {
	Name               string
	MinBytes, MaxBytes int64 // 0 is no bound
	Source             Source
	Parameters         Parameters
	Claim              string // namespace/name of its PersistentVolumeClaim, if known
}

// Equal tells whether p and other have the same policy and quota of files.
func (p Parameters) Equal(other Parameters) bool {
	return p.MaxFiles == other.MaxFiles && maps.Equal(p.Policy, other.Policy)
}

// check refuses a volume of the same name that is not what the request asks for.
func (r Request) check(v Volume) error {
	tooLarge := r.MaxBytes > 0 && v.Bytes > r.MaxBytes
	switch {
	case v.Bytes < r.MinBytes || tooLarge:
		return status.Errorf(codes.AlreadyExists, "the volume %q exists with another capacity, %d bytes", r.Name, v.Bytes)
	case v.Source != r.Source:
		return status.Errorf(codes.AlreadyExists, "the volume %q exists with another source", r.Name)
	case !v.Parameters.Equal(r.Parameters):
		return status.Errorf(codes.AlreadyExists, "the volume %q exists with other parameters", r.Name)
	}
	return nil
}

// Create makes a volume, finishes one that was begun, or returns the one that is ready.
func (s *Store) Create(ctx context.Context, r Request) (volume Volume, err error) {
	err = s.locked(ctx, s.dirOf(idOf(r.Name)), func(ctx context.Context, held client.Condition) error {
		v, err := s.findOrBegin(ctx, r, held)
		if err != nil {
			return err
		}
		if v.state == stateReady {
			volume, _, err = s.describe(ctx, v)
			return cmp.Or(err, r.check(volume))
		}
		// The volume is being created, perhaps by an earlier request that asked for something else.
		volume = Volume{ID: v.id, Bytes: v.Bytes, Source: v.Source, Parameters: v.Parameters}
		if err := r.check(volume); err != nil {
			return err
		}
		err = s.provision(ctx, v, held)
		if err == nil || plugin.Transient(err) {
			return err
		}
		// After a permanent error nobody comes back to delete the volume, so it is removed here. If the removal
		// fails, its error is returned instead, because the caller must repeat the request.
		_, removeErr := s.remove(ctx, v, held)
		return cmp.Or(removeErr, err)
	})
	return volume, err
}

// findOrBegin returns the volume of the requested name if it is ready or being created, and otherwise begins a new one.
func (s *Store) findOrBegin(ctx context.Context, r Request, held client.Condition) (*volumeDir, error) {
	id := idOf(r.Name)
	entry, exists, err := s.lookup(ctx, s.dirOf(id))
	if err != nil {
		return nil, err
	}
	if !exists {
		return s.begin(ctx, r, held)
	}
	v := volumeDirOf(entry)
	switch {
	case v == nil:
		return nil, status.Errorf(codes.AlreadyExists, "%s exists, and the driver has not made it; move it away", entry.Path)
	case v.state == stateCreating || v.state == stateReady:
		return v, nil
	case v.state != stateDeleted:
		return nil, status.Errorf(codes.AlreadyExists, "%s has the unknown state %.40q", entry.Path, v.state)
	}
	gone, err := s.remove(ctx, v, held) // a deleted volume of this name: finish its removal first
	if err != nil {
		return nil, err
	}
	if !gone {
		return nil, status.Errorf(codes.AlreadyExists, "the volume %q is deleted, but its name is taken while %s has snapshots or files", r.Name, entry.Path)
	}
	return s.begin(ctx, r, held)
}

// begin chooses the capacity, and creates the directory of the volume in the state "creating".
func (s *Store) begin(ctx context.Context, r Request, held client.Condition) (*volumeDir, error) {
	_, sourceBytes, err := s.locateSource(ctx, r.Source)
	if err != nil {
		return nil, err
	}
	bytes := cmp.Or(r.MinBytes, sourceBytes, defaultBytes)
	if r.MaxBytes > 0 {
		bytes = min(bytes, r.MaxBytes)
	}
	if bytes < sourceBytes {
		return nil, status.Errorf(codes.OutOfRange, "a volume of %d bytes is smaller than its source, which has %d", bytes, sourceBytes)
	}
	v := &volumeDir{id: idOf(r.Name), state: stateCreating}
	v.volumeRecord = volumeRecord{Name: r.Name, Bytes: bytes, Source: r.Source, Parameters: r.Parameters}
	record, err := json.Marshal(v.volumeRecord)
	if err != nil {
		return nil, err
	}
	attributes := map[string]string{attrVolume: string(record), attrState: v.state}
	if r.Claim != "" {
		attributes[attrClaim] = r.Claim
	}
	return v, s.mkdirWithParent(ctx, s.dirOf(v.id), attributes, held)
}

// locateSource returns the directory that holds the data of a source, and the source's capacity. For an empty Source,
// it returns "" and 0.
func (s *Store) locateSource(ctx context.Context, source Source) (dir string, bytes int64, err error) {
	switch {
	case source.Volume != "":
		volume, err := s.Get(ctx, source.Volume)
		return s.dataOf(volume.ID), volume.Bytes, err
	case source.Snapshot != "":
		snapshot, err := s.GetSnapshot(ctx, source.Snapshot)
		return client.SnapshotPath(s.dirOf(snapshot.Volume), snapshot.ID) + "/data", snapshot.Bytes, err
	}
	return "", 0, nil
}

// provision fills a volume, sets its quota, and marks it as ready. It can be repeated after a crash at any step.
func (s *Store) provision(ctx context.Context, v *volumeDir, held client.Condition) error {
	_, filled, err := s.lookup(ctx, s.dataOf(v.id))
	if err != nil {
		return err
	}
	if !filled {
		if err := s.fill(ctx, v, held); err != nil {
			return err
		}
	}
	if err := s.setQuota(ctx, v.id, client.Quota{Bytes: v.Bytes, Files: v.MaxFiles}); err != nil {
		return err
	}
	return s.setAttribute(ctx, s.dirOf(v.id), attrState, stateReady, held)
}

// fill sets the policy, and then makes the data directory, which appears whole or not at all.
func (s *Store) fill(ctx context.Context, v *volumeDir, held client.Condition) error {
	if len(v.Policy) > 0 {
		if _, err := s.cluster.SetPolicy(ctx, s.dirOf(v.id), client.PolicyChange{Set: v.Policy}); err != nil {
			return err
		}
	}
	from, _, err := s.locateSource(ctx, v.Source)
	if err != nil {
		return err
	}
	if from == "" {
		return s.mkdir(ctx, s.dataOf(v.id), map[string]string{dfs.AttrMode: dfs.FormatMode(0o777)}, held)
	}
	err = s.cluster.CopyAll(client.InOneStep(ctx), from, s.dataOf(v.id), client.Placing{If: held})
	if errors.Is(err, client.ErrNotFound) {
		return status.Errorf(codes.NotFound, "the source has been deleted: %v", err)
	}
	return err
}
