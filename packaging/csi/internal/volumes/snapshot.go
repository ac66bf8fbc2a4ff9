package volumes

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/packaging/csi/internal/plugin"
)

// attrSnapshot is the attribute that holds a reservation, as JSON.
const attrSnapshot = "csi-snapshot"

// Snapshot describes a snapshot that has been taken.
type Snapshot struct {
	ID     string
	Volume string
	Bytes  int64 // the capacity of the volume at that time
	Taken  time.Time
}

// reservation is the record in ROOT/snapshots/ID. It makes the name of a snapshot unique across volumes, and names
// the snapshot's volume. It is created before the snapshot and deleted after it. It is stored, so its fields must
// keep their meaning.
type reservation struct {
	Name   string `json:"name"`
	Volume string `json:"volume"`
	Bytes  int64  `json:"bytes"`
}

func (s *Store) reservationDir(id string) string { return s.snapshots + "/" + id }

// reservationOf decodes the reservation of a directory. It returns nil for an entry that the driver has not made.
func reservationOf(entry client.Entry) *reservation {
	r := new(reservation)
	if !decode(entry, attrSnapshot, r) || idOf(r.Name) != entry.Name || !validID(r.Volume) {
		return nil
	}
	return r
}

// findReservation returns the reservation of a snapshot. It returns nil and no error if there is none.
func (s *Store) findReservation(ctx context.Context, id string) (*reservation, error) {
	if !validID(id) {
		return nil, nil
	}
	entry, exists, err := s.lookup(ctx, s.reservationDir(id))
	if !exists {
		return nil, err
	}
	return reservationOf(entry), nil
}

// findSnapshot returns the snapshot that a reservation is for. It returns nil and no error if it has not been taken.
func (s *Store) findSnapshot(ctx context.Context, r *reservation) (*Snapshot, error) {
	id := idOf(r.Name)
	entry, exists, err := s.lookup(ctx, client.SnapshotPath(s.dirOf(r.Volume), id))
	if !exists {
		return nil, err
	}
	return &Snapshot{ID: id, Volume: r.Volume, Bytes: r.Bytes, Taken: entry.MTime}, nil
}

// GetSnapshot returns a snapshot. One that is only reserved is NOT_FOUND.
func (s *Store) GetSnapshot(ctx context.Context, id string) (Snapshot, error) {
	missing := status.Errorf(codes.NotFound, "there is no snapshot %.128q", id)
	r, err := s.findReservation(ctx, id)
	if r == nil {
		return Snapshot{}, cmp.Or(err, missing)
	}
	snapshot, err := s.findSnapshot(ctx, r)
	if snapshot == nil {
		return Snapshot{}, cmp.Or(err, missing)
	}
	return *snapshot, nil
}

// ListSnapshots returns a page of the snapshots of a volume, or of all volumes if volume is "", and whether more
// follow.
func (s *Store) ListSnapshots(ctx context.Context, volume string, page Page) ([]Snapshot, bool, error) {
	return list(ctx, s.cluster, s.snapshots, page, func(entry client.Entry) (*Snapshot, error) {
		r := reservationOf(entry)
		if r == nil {
			return nil, nil
		}
		if volume != "" && r.Volume != volume {
			return nil, nil
		}
		return s.findSnapshot(ctx, r)
	})
}

// CreateSnapshot takes a snapshot of a volume, or returns the one that has this name.
func (s *Store) CreateSnapshot(ctx context.Context, name, volume string) (snapshot Snapshot, err error) {
	if !validID(volume) {
		return snapshot, noVolume(volume)
	}
	id := idOf(name)
	err = s.locked(ctx, s.reservationDir(id), func(ctx context.Context, _ client.Condition) error {
		return s.locked(ctx, s.dirOf(volume), func(ctx context.Context, held client.Condition) (err error) {
			if err := s.ensureSnapshot(ctx, &reservation{Name: name, Volume: volume}, held); err != nil {
				return err
			}
			snapshot, err = s.GetSnapshot(ctx, id)
			return err
		})
	})
	return snapshot, err
}

// ensureSnapshot takes the wanted snapshot unless it exists, and refuses a name that is in use for something else.
func (s *Store) ensureSnapshot(ctx context.Context, wanted *reservation, held client.Condition) error {
	dir := s.reservationDir(idOf(wanted.Name))
	entry, reserved, err := s.lookup(ctx, dir)
	if err != nil {
		return err
	}
	if reserved {
		r := reservationOf(entry)
		if r == nil {
			return status.Errorf(codes.AlreadyExists, "%s exists, and the driver has not made it; move it away", dir)
		}
		if r.Volume != wanted.Volume {
			return status.Errorf(codes.AlreadyExists, "the snapshot %q exists, and is of the volume %s", wanted.Name, r.Volume)
		}
	}
	snapshot, err := s.findSnapshot(ctx, wanted)
	switch {
	case err != nil:
		return err
	case snapshot != nil && reserved: // an earlier call has done it
		return nil
	case snapshot != nil:
		return status.Errorf(codes.AlreadyExists, "%s has a snapshot %q that the driver has not taken", s.dirOf(wanted.Volume), snapshot.ID)
	case reserved:
		// An interrupted call has left only the reservation. Start anew, since the volume may have grown or gone.
		if err := s.release(ctx, dir, held); err != nil {
			return err
		}
	}
	return s.take(ctx, wanted, held)
}

// take writes the reservation, and then takes the snapshot. After a permanent failure it removes the reservation.
func (s *Store) take(ctx context.Context, r *reservation, held client.Condition) error {
	volume, err := s.Get(ctx, r.Volume)
	if err != nil {
		return err
	}
	r.Bytes = volume.Bytes
	record, err := json.Marshal(r)
	if err != nil {
		return err
	}
	id := idOf(r.Name)
	attributes := map[string]string{attrSnapshot: string(record)}
	if err := s.mkdirWithParent(ctx, s.reservationDir(id), attributes, held); err != nil {
		return err
	}
	err = s.cluster.TakeSnapshot(ctx, s.dirOf(r.Volume), id)
	if errors.Is(err, client.ErrExists) { // the request of a call that was cut off has arrived late
		return nil
	}
	if err == nil || plugin.Transient(err) {
		return err
	}
	// If the reservation cannot be removed, that error is returned instead, so that the caller repeats the request.
	releaseErr := s.release(ctx, s.reservationDir(id), held)
	return cmp.Or(releaseErr, err)
}

// release deletes the reservation in dir.
func (s *Store) release(ctx context.Context, dir string, held client.Condition) error {
	return s.cluster.Delete(ctx, dir, client.DeleteOptions{Permanent: true, If: held})
}

// DeleteSnapshot deletes a snapshot. With the last snapshot of a deleted volume, it also removes that volume's
// directory. A snapshot that is gone, or was not made by the driver, is left alone without an error.
func (s *Store) DeleteSnapshot(ctx context.Context, id string) error {
	if !validID(id) {
		return nil
	}
	return s.locked(ctx, s.reservationDir(id), func(ctx context.Context, _ client.Condition) error {
		r, err := s.findReservation(ctx, id)
		if r == nil {
			return err
		}
		return s.locked(ctx, s.dirOf(r.Volume), func(ctx context.Context, held client.Condition) error {
			if err := s.drop(ctx, r.Volume, id, held); err != nil {
				return err
			}
			return s.release(ctx, s.reservationDir(id), held)
		})
	})
}

// drop deletes a snapshot of a volume, and tries again to remove the volume if that is deleted.
func (s *Store) drop(ctx context.Context, volume, id string, held client.Condition) error {
	v, err := s.find(ctx, volume)
	if v == nil {
		return err
	}
	err = s.cluster.DeleteSnapshot(ctx, s.dirOf(volume), id)
	if err != nil && !errors.Is(err, client.ErrNotFound) {
		return err
	}
	if v.state != stateDeleted {
		return nil
	}
	_, err = s.remove(ctx, v, held)
	return err
}
